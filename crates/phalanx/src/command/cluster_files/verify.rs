//! `phalanx cluster verify`: checks that a cluster definition or cluster lock file is valid, including its hashes, signatures, threshold
//! and addresses.

use std::process::ExitCode;

use cluster::{Check, ClusterFile, Definition, DefinitionCheck, Error, Lock};
use store::cluster_files;

use super::wallets::WalletVerifier;
use crate::arguments::{ClusterVerify, Wallets};
use crate::terminal;

/// The exit code if the file cannot be read.
const UNREADABLE: u8 = 2;

/// The name of a check and its result.
type Finding = (String, Result<(), String>);

/// Validates a cluster definition or cluster lock file, and prints OK or FAIL for each check, such as of the hashes or signatures. The exit
/// code is 1 if a check fails, and 2 if the file cannot be read.
pub(crate) fn verify(arguments: &ClusterVerify) -> anyhow::Result<ExitCode> {
    let runtime = crate::environment::runtime()?;
    let file = match runtime.block_on(cluster_files::load_cluster_file(&super::source(
        arguments.source.as_ref(),
        &arguments.node,
    ))) {
        Ok(file) => file,
        Err(error) => {
            crate::errors::print(&error.into());
            return Ok(ExitCode::from(UNREADABLE));
        }
    };
    let mut findings = match &file {
        ClusterFile::Definition(definition) => of_definition(definition),
        ClusterFile::Lock(lock) => of_lock(lock),
    };
    findings.extend(runtime.block_on(of_wallets(file.definition(), &arguments.wallets)));
    let wrong = findings.iter().filter(|(_, found)| found.is_err()).count();
    let lines = findings.into_iter().map(|(check, found)| match found {
        Ok(()) => format!("OK    {check}"),
        Err(why) => format!("FAIL  {check}: {why}"),
    });
    terminal::say(&lines.chain([verdict(&file, wrong)]).collect::<Vec<_>>().join("\n"))?;
    terminal::warn(super::address_warnings(&file, arguments.source.as_ref(), &arguments.node));
    Ok(if wrong == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn verdict(file: &ClusterFile, wrong: usize) -> String {
    let (kind, hash) = match file {
        ClusterFile::Definition(definition) => ("definition", definition.definition_hash),
        ClusterFile::Lock(lock) => ("lock", lock.lock_hash),
    };
    let verdict = match wrong {
        0 => "all checks passed".to_owned(),
        1 => "1 check failed".to_owned(),
        many => format!("{many} checks failed"),
    };
    format!("cluster {kind} {} {hash}: {verdict}", file.definition().version)
}

fn of_definition(definition: &Definition) -> Vec<Finding> {
    DefinitionCheck::ALL.into_iter().map(|check| definition_check(definition, check)).collect()
}

/// Runs all checks on a cluster lock. Also checks the operators, threshold and addresses of the definition inside the lock.
fn of_lock(lock: &Lock) -> Vec<Finding> {
    let checks = [
        ("hashes", Check::Hashes),
        ("key shares", Check::Shares),
        ("aggregate signature", Check::SignatureAggregate),
        ("node signatures", Check::NodeSignatures),
        ("builder registrations", Check::Registrations),
    ];
    let definition = [DefinitionCheck::Operators, DefinitionCheck::Threshold, DefinitionCheck::Addresses];
    let deposits = finding("deposits", lock.check_deposits());
    let made = checks.into_iter().map(|(name, check)| finding(name, lock.check(check))).chain([deposits]);
    made.chain(definition.into_iter().map(|check| definition_check(&lock.definition, check))).collect()
}

fn definition_check(definition: &Definition, check: DefinitionCheck) -> Finding {
    let name = match check {
        DefinitionCheck::Hashes => "hashes",
        DefinitionCheck::Operators => "operator ENRs",
        DefinitionCheck::Threshold => "threshold",
        DefinitionCheck::Addresses => "addresses",
        DefinitionCheck::Deposits => "deposit amounts",
        DefinitionCheck::Algorithms => "algorithms",
    };
    finding(name, definition.check(check))
}

fn finding(name: &str, found: Result<(), Error>) -> Finding {
    (name.to_owned(), found.map_err(|error| error.to_string()))
}

/// Verifies the signatures with which the Ethereum wallets of the operators and the creator approve `definition`. Returns one result per
/// required signature, so that the output shows who has not signed yet.
async fn of_wallets(definition: &Definition, wallets: &Wallets) -> Vec<Finding> {
    let claims = definition.wallet_claims();
    if claims.is_empty() {
        return vec![("wallet signatures: none required".to_owned(), Ok(()))];
    }
    let verifier = match WalletVerifier::new(definition, wallets).await {
        Ok(verifier) => verifier,
        Err(error) => return vec![("wallet signatures".to_owned(), Err(crate::errors::in_full(&error)))],
    };
    let mut findings = Vec::with_capacity(claims.len());
    for claim in &claims {
        let found = match verifier.accepts(claim).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(verifier.advice(claim)),
            Err(error) => Err(crate::errors::in_full(&error)),
        };
        findings.push((claim.what.to_string(), found));
    }
    findings
}
