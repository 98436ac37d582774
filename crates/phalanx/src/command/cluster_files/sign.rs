//! `phalanx cluster sign|typed-data|merge`: collects the wallets' signatures in a cluster definition.

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, bail};
use cluster::{Definition, DefinitionCheck, NodeKey, WalletClaim, WalletSignature};
use error_help::Explanation;
use staking::burn;
use store::{cluster_files, directory};

use super::summary;
use super::wallets::{self, WalletVerifier};
use crate::arguments::{ClusterMerge, ClusterSign, ClusterTypedData};
use crate::terminal;

/// Implements `phalanx cluster sign`: adds signatures from an operator's or the creator's Ethereum wallet to a cluster definition file.
/// They are either made with a wallet key file or passed as arguments.
pub(crate) fn sign(arguments: &ClusterSign) -> anyhow::Result<ExitCode> {
    let mut definition = read(&arguments.file)?;
    let runtime = crate::environment::runtime()?;
    let verifier = runtime.block_on(WalletVerifier::new(&definition, &arguments.wallets))?;
    eprintln!("{}", summary::of_definition(&definition));
    terminal::warn(burn::check_cluster(&definition)?);
    let signed = match &arguments.wallet_key_file {
        Some(path) => sign_with(&mut definition, &verifier, &wallet(path)?)?,
        None => runtime.block_on(put_in(&mut definition, &verifier, &arguments.signature))?,
    };
    write(&arguments.file, definition, &signed, &verifier)
}

/// Prints the EIP-712 typed data that the creator and the operators of a cluster sign with their Ethereum wallets, to approve its cluster
/// definition.
pub(crate) fn typed_data(arguments: &ClusterTypedData) -> anyhow::Result<ExitCode> {
    let definition = read(&arguments.file)?;
    let network = wallets::network(&definition, &arguments.testnet)?;
    let claims = definition.wallet_claims();
    let mut documents: Vec<String> = Vec::new();
    for claim in &claims {
        let document = claim.message.typed_data(network.chain_id);
        let is_wanted = arguments.address.is_none() || claim.wallet == arguments.address;
        // All operators sign the same configuration.
        if is_wanted && !documents.contains(&document) {
            documents.push(document);
        }
    }
    if documents.is_empty() {
        bail!("{}", nothing_to_sign(&claims));
    }
    // A wallet shows only a hash of what it signs.
    eprintln!("{}", summary::of_definition(&definition));
    terminal::warn(burn::check_cluster(&definition)?);
    terminal::say(&documents.join("\n"))?;
    Ok(ExitCode::SUCCESS)
}

/// Merges the signatures from other copies of a cluster definition into the definition file `arguments.file`.
pub(crate) fn merge(arguments: &ClusterMerge) -> anyhow::Result<ExitCode> {
    let mut definition = read(&arguments.file)?;
    let network = wallets::network(&definition, &arguments.testnet)?;
    let mut taken = Vec::new();
    for path in &arguments.copies {
        let explain = || format!("cannot merge signatures from {}", path.display());
        taken.extend(definition.merge(&read(path)?, &network).with_context(explain)?);
    }
    write(&arguments.file, definition, &taken, &WalletVerifier::of_keys(network))
}

/// Reads a definition and checks everything except its signatures.
fn read(path: &Path) -> anyhow::Result<Definition> {
    let definition = cluster_files::read_definition(path)?;
    DefinitionCheck::ALL
        .into_iter()
        .try_for_each(|check| definition.check(check))
        .with_context(|| format!("{} cannot be signed", path.display()))?;
    Ok(definition)
}

/// Writes the cluster definition to `path`. Prints which wallet signatures were just added (`signed`), and which of the creator's and
/// operators' wallets still have to sign the definition.
fn write(
    path: &Path,
    definition: Definition,
    signed: &[WalletSignature],
    verifier: &WalletVerifier,
) -> anyhow::Result<ExitCode> {
    let definition = definition.with_hashes()?;
    directory::replace_file(path, &definition.to_json(), 0o644)?;
    let names: Vec<String> = signed.iter().map(ToString::to_string).collect();
    let added = if names.is_empty() { "no new signatures".to_owned() } else { names.join(", ") };
    let claims = definition.wallet_claims();
    let missing = claims.iter().filter(|claim| claim.signature.is_empty());
    let mut wallets: Vec<String> = missing.filter_map(|claim| Some(claim.wallet?.to_string())).collect();
    wallets.sort();
    wallets.dedup();
    let rest = match wallets.as_slice() {
        [] => "all wallets have signed; verify the file with `phalanx cluster verify`".to_owned(),
        wallets => format!("still to sign: {}", wallets.join(", ")),
    };
    terminal::say(&format!("{}: {added} on {}\n{rest}", path.display(), verifier.network.name))?;
    Ok(ExitCode::SUCCESS)
}

fn wallet(path: &Path) -> anyhow::Result<NodeKey> {
    Ok(cluster_files::load_secret_key("wallet key", path, "Set the file with --wallet-key-file")?)
}

fn sign_with(
    definition: &mut Definition,
    verifier: &WalletVerifier,
    wallet: &NodeKey,
) -> anyhow::Result<Vec<WalletSignature>> {
    let signed = definition.sign(&verifier.network, wallet);
    if signed.is_empty() {
        let address = wallet.public_key().address();
        bail!("the key belongs to {address}, but {}", nothing_to_sign(&definition.wallet_claims()));
    }
    Ok(signed)
}

/// Adds hex-encoded wallet signatures to the cluster definition, and returns the signature fields that were filled.
///
/// The signatures are unlabelled, so each goes into every field for which it verifies. Fails if a signature verifies for no field. The
/// signatures before it then remain in `definition`.
async fn put_in(
    definition: &mut Definition,
    verifier: &WalletVerifier,
    signatures: &[String],
) -> anyhow::Result<Vec<WalletSignature>> {
    let mut placed = Vec::new();
    for text in signatures {
        let signature =
            const_hex::decode(text).with_context(|| format!("{text} is not a hex-encoded signature"))?;
        let places = places_of(definition, verifier, &signature).await?;
        if places.is_empty() {
            bail!(
                Explanation::new(format!(
                    "signature {}… does not match any message that this definition's wallets need to sign. `phalanx cluster \
                     typed-data` prints those messages",
                    text.chars().take(12).collect::<String>()
                ))
                .help("For a smart-contract wallet, add --execution-client-rpc-endpoint")
            );
        }
        places.iter().for_each(|what| definition.put_signature(*what, signature.clone()));
        placed.extend(places);
    }
    Ok(placed)
}

async fn places_of(
    definition: &Definition,
    verifier: &WalletVerifier,
    signature: &[u8],
) -> anyhow::Result<Vec<WalletSignature>> {
    let mut places = Vec::new();
    for claim in definition.wallet_claims() {
        if verifier.accepts(&WalletClaim { signature, ..claim }).await? {
            places.push(claim.what);
        }
    }
    Ok(places)
}

fn nothing_to_sign(claims: &[WalletClaim<'_>]) -> String {
    let mut wallets: Vec<String> =
        claims.iter().filter_map(|claim| Some(claim.wallet?.to_string())).collect();
    wallets.dedup();
    match wallets.as_slice() {
        [] => {
            "this definition needs no wallet signatures. To create one that does, run `phalanx create dkg --creator-address`"
                .to_owned()
        }
        wallets => format!("the definition must be signed by {}", wallets.join(", ")),
    }
}
