//! Puts the advice of `cluster::funding` into words, and provides the deposit files that it names.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use cluster::funding::{Advice, NodeState, Obstacle};
use cluster::{GroupKey, Lock, Network, OperatorName};
use eth::Hash32;
use serde_json::Value;
use staking::burn::{self, Money};
use store::{directory, names};

use crate::command::cluster_files::{eth, withdrawal_addresses};
use crate::terminal;

/// What a command that writes deposit files says about them.
pub(in crate::command) const NOT_YET: &str = "Make no deposit yet. When the nodes run, `phalanx deposit check` looks at the chain and says what to pay.";

/// Whoever pays past a pool's contract may never get the money back.
pub(super) const POOLS: &str =
    "If a pool or a contract makes the deposits, pay nothing yourself: see docs/operate/pools.md.\n";

/// Who reads the advice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) enum Reader {
    /// The operator who makes the deposits of a cluster that runs with `phalanx up`.
    FirstOperator,
    /// One of its other operators, who must not pay too.
    OtherOperator,
    /// Somebody who has asked.
    Asker,
}

/// Removes the files of earlier advice, which may have been paid since.
pub(in crate::command) fn remove_remaining(data: &Path) {
    // Mostly there are none.
    let _ = fs::remove_dir_all(data.join(names::REMAINING_DEPOSITS));
}

/// The advice in words. `problems` are those of the beacon nodes, and `data` is the directory of the lock.
pub(in crate::command) fn advice_text(
    advice: &Advice,
    lock: &Lock,
    nodes: &[NodeState],
    problems: &[String],
    reader: Reader,
    data: &Path,
) -> anyhow::Result<String> {
    remove_remaining(data);
    let mut lines = vec![nodes_text(nodes)];
    if advice.queued > 0 {
        lines.push(format!(
            "The deposits of {} of {} wait in the chain's queue, which can take weeks. Do not make them again.",
            advice.queued,
            cluster::words::count(lock.validators.len(), "validator")
        ));
    }
    lines.extend(advice.dropped.iter().map(|key| {
        format!("A queued deposit for validator {key} does not count: the chain will drop it for its invalid signature.")
    }));
    lines.extend(other_credentials(advice));
    if !advice.asks_for_payment() {
        if nodes.iter().all(|node| matches!(node, NodeState::Able | NodeState::Untold)) {
            lines.push("All deposits are made: nobody has anything to do.".to_owned());
        } else {
            lines.push("All deposits are made. Have the nodes that cannot sign repaired now.".to_owned());
        }
        return Ok(lines.join("\n"));
    }
    lines.extend(burned_stakes(advice, lock)?.iter().map(|warning| format!("WARNING: {warning}.")));
    if reader == Reader::OtherOperator {
        lines.push("Operator 0 makes the deposits. You have nothing to do: let this node run.".to_owned());
        return Ok(lines.join("\n"));
    }
    lines.extend(untold_nodes(nodes));
    lines.extend(problems_text(problems));
    lines.push(withdrawal_addresses(&lock.definition));
    lines.extend(top_ups(advice));
    if !advice.unpaid.is_empty() {
        lines.extend(first_deposits(advice, lock, reader, data)?);
    }
    lines.push("The other operators have nothing to do.".to_owned());
    Ok(lines.join("\n"))
}

fn allows_payment(advised: &Result<Advice, Obstacle>) -> bool {
    advised.as_ref().is_ok_and(Advice::asks_for_payment) || matches!(advised, Err(Obstacle::NoDeposit(_)))
}

/// What stands in place of any text that allows a payment, while the nodes of these operators report that they have no backup.
pub(in crate::command) fn backups_first(
    advised: &Result<Advice, Obstacle>,
    nodes: &[NodeState],
    lacking: &[OperatorName],
) -> Option<String> {
    if !allows_payment(advised) || lacking.is_empty() {
        return None;
    }
    Some(format!(
        "{}\nBACKUPS FIRST: pay nothing until every operator has a backup of its key shares, or failed disks can lose the validators' keys.\n\
         None is known of {}. `phalanx backup` makes one, and `phalanx deposit check` sees it within a minute.\n\
         If the key shares are backed up in another way, as in a remote signer, ask `phalanx deposit check --without-backups`.",
        nodes_text(nodes),
        setup::joining::listed(lacking)
    ))
}

/// What comes before any text that allows a payment, if the nodes of these operators tell nothing of backups, as other programs do.
pub(in crate::command) fn untold_backups(
    advised: &Result<Advice, Obstacle>,
    untold: &[OperatorName],
) -> String {
    if allows_payment(advised) && !untold.is_empty() {
        format!(
            "Before anybody pays, have {} confirm a backup of the key shares.\n",
            setup::joining::listed(untold)
        )
    } else {
        String::new()
    }
}

/// Checks the withdrawal addresses of the validators that are to be paid. Another program or an earlier release may have made the lock.
fn burned_stakes(advice: &Advice, lock: &Lock) -> anyhow::Result<Vec<String>> {
    let paid: BTreeSet<_> =
        advice.unpaid.iter().chain(advice.top_ups.iter().map(|top_up| &top_up.key)).collect();
    let positions =
        lock.validators.iter().enumerate().filter(|(_, validator)| paid.contains(&validator.group_key));
    let addresses =
        positions.filter_map(|(position, _)| lock.definition.addresses_of(position)?.withdrawal.address());
    burn::check(lock.definition.fork_version, addresses.map(|address| (Money::Stake, address)))
        .context("pay nothing, and make new validators")
}

fn other_credentials(advice: &Advice) -> Vec<String> {
    let line = |(key, to): (&GroupKey, &Hash32)| {
        format!(
            "Validator {key} needs no payment. Its stake goes to {}, and not to the address in the cluster lock.",
            recipient(to)
        )
    };
    advice.other_credentials.iter().map(line).collect()
}

fn untold_nodes(nodes: &[NodeState]) -> Vec<String> {
    let line = |(operator, _): (usize, &NodeState)| {
        format!(
            "The program of operator {operator} does not tell whether it is ready to sign. Pay only when that operator has \
             confirmed that its /readyz answers \"ok\", and that the validator client runs and has loaded all keystores."
        )
    };
    nodes.iter().enumerate().filter(|(_, node)| **node == NodeState::Untold).map(line).collect()
}

/// Keeps the reader from believing that all beacon nodes have confirmed what perhaps only one has told.
fn problems_text(problems: &[String]) -> Option<String> {
    if problems.is_empty() {
        return None;
    }
    Some(format!(
        "Not all beacon nodes have confirmed this ({}). Unless you trust the others, fix that and ask again.",
        terminal::one_line(&problems.join("; "))
    ))
}

/// What to do if all is in order except for the deposits of the lock.
fn no_deposit_text(advice: &Advice, nodes: &[NodeState], problems: &[String]) -> String {
    let mut lines = vec![
        "Pay none of the cluster lock's deposits: it lacks a valid one. The chain and the nodes allow a payment.".to_owned(),
        nodes_text(nodes),
    ];
    lines.extend(other_credentials(advice));
    lines.extend(untold_nodes(nodes));
    lines.extend(problems_text(problems));
    lines.extend(top_ups(advice));
    let amounts: Vec<String> = advice.amounts.iter().map(|gwei| format!("{} ETH", eth(*gwei))).collect();
    let pools = if advice.top_ups.is_empty() { POOLS } else { "" };
    lines.push(format!("{pools}Each of these validators needs {}:", amounts.join(", then ")));
    lines.extend(advice.unpaid.iter().map(|key| format!("  {key}")));
    lines.push(
        "`phalanx deposit sign` and `phalanx deposit combine` make such deposits. Unless somebody has just done so, one \
         operator may pay them now, once, from combined files with exactly these validators and amounts, and with the right \
         withdrawal address."
            .to_owned(),
    );
    lines.join("\n")
}

fn top_ups(advice: &Advice) -> Vec<String> {
    let mut lines = Vec::new();
    for top_up in &advice.top_ups {
        let when = if top_up.is_registered {
            "Unless somebody has just done so"
        } else {
            "When its first deposit has left the queue"
        };
        lines.push(format!(
            "Validator {} has {} ETH with what is queued, which is not sure to activate it. {when}, add {} ETH in one deposit.",
            top_up.key,
            eth(top_up.paid),
            eth(top_up.missing)
        ));
    }
    if advice.top_ups.iter().any(|top_up| top_up.paid.saturating_add(top_up.missing) > cluster::FULL_DEPOSIT)
    {
        lines.push(
            "Less may not do: the chain raises an effective balance only when the balance is well above it."
                .to_owned(),
        );
    }
    if !lines.is_empty() {
        lines.push(format!(
            "{POOLS}Add funds on the launchpad's page \"Validator actions\". That needs no file and no signature."
        ));
    }
    lines
}

fn first_deposits(advice: &Advice, lock: &Lock, reader: Reader, data: &Path) -> anyhow::Result<Vec<String>> {
    let place = provide_files(advice, lock, data)?;
    let count = advice.unpaid.len();
    let file = |gwei: u64| place.join(cluster::deposit_file_name(gwei)).display().to_string();
    let network = lock.definition.network().map_or_else(|| "the chain".into(), |network| network.name);
    let launchpad = lock.definition.network().and_then(|network| network.launchpad());
    let launchpad = launchpad.map(|site| format!(" ({site})")).unwrap_or_default();
    let who = match reader {
        Reader::FirstOperator => {
            "Unless you have just sent them, you, operator 0, make the deposits now, once"
        }
        _ => "Unless somebody has just sent them, one operator can make the deposits now, once",
    };
    let (first, further) = advice.amounts.split_first().context("no deposit activates a validator")?;
    let (pools, how) = if network == cluster::network::REHEARSAL.name {
        ("", format!("run `{}`", crate::command::rehearsal::payment(&file(*first), data)))
    } else {
        (POOLS, format!("give {} to the launchpad of {network}{launchpad}", file(*first)))
    };
    let whom = if count == 1 { "1 validator".to_owned() } else { format!("each of {count} validators") };
    let mut lines = vec![format!("\n{pools}{who}:\n{how}.\nIt pays {} ETH for {whom}.", eth(*first))];
    if further.is_empty() {
        lines.push("Pay no other deposit file.".to_owned());
        return Ok(lines);
    }
    lines.push(
        "Then each needs these deposits, in this order, because a small last one may not activate it:"
            .to_owned(),
    );
    lines.extend(further.iter().map(|gwei| format!("  {} ETH: {}", eth(*gwei), file(*gwei))));
    lines.push(
        "The launchpad takes only one file for a validator. Send the further ones to the deposit contract with another \
         tool, or add these amounts on its page \"Validator actions\" when the validators are on the chain."
            .to_owned(),
    );
    Ok(lines)
}

/// The directory whose files have exactly the deposits of the advice. Whoever pays a file pays all that is in it, so the
/// files beside the lock are named only if they are equal to those that follow from the lock.
fn provide_files(advice: &Advice, lock: &Lock, data: &Path) -> anyhow::Result<PathBuf> {
    // Of a network without a known name, the files need only the fork version.
    let network = lock.definition.network().unwrap_or_else(|| Network {
        name: "custom".into(),
        genesis_fork_version: lock.definition.fork_version,
        capella_fork_version: Default::default(),
        chain_id: 0,
        genesis_time: 0,
    });
    let files = cluster::deposit_files(&advice.deposits, &network);
    let is_there = |file: &cluster::Artefact| {
        let found = fs::read(data.join(&file.path)).ok();
        found.is_some_and(|found| payments_in(&found) == payments_in(&file.bytes))
    };
    if files.iter().all(is_there) {
        return Ok(data.to_owned());
    }
    let remaining = data.join(names::REMAINING_DEPOSITS);
    fs::create_dir_all(&remaining)
        .with_context(|| format!("cannot make the directory {}", remaining.display()))?;
    for file in files {
        directory::replace_file(&remaining.join(&file.path), &file.bytes, 0o644)?;
    }
    Ok(remaining)
}

/// The fields of a deposit file that go to the deposit contract.
fn payments_in(json: &[u8]) -> Option<Vec<[Value; 5]>> {
    let entries: Vec<Value> = serde_json::from_slice(json).ok()?;
    let fields = ["pubkey", "withdrawal_credentials", "amount", "signature", "deposit_data_root"];
    Some(entries.iter().map(|entry| fields.map(|field| entry[field].clone())).collect())
}

/// Which nodes run the lock and can do their duties.
pub(in crate::command) fn nodes_text(nodes: &[NodeState]) -> String {
    let trouble = |(operator, node): (usize, &NodeState)| {
        let what = match node {
            NodeState::Absent => "is not connected",
            NodeState::OtherLock => "runs another cluster lock",
            NodeState::Unable => "is not ready, or lacks key shares (`phalanx check` there says why)",
            NodeState::Untold | NodeState::Able => return None,
        };
        Some(format!("the node of operator {operator} {what}"))
    };
    let troubles: Vec<String> = nodes.iter().enumerate().filter_map(trouble).collect();
    if troubles.is_empty() {
        return format!("All {} nodes run and are connected, with the same cluster lock.", nodes.len());
    }
    format!(
        "Only {} of {} nodes can sign: {}.",
        nodes.len() - troubles.len(),
        nodes.len(),
        troubles.join("; ")
    )
}

/// Why nobody should pay, and what to do. `problems` are those of the beacon nodes.
pub(in crate::command) fn obstacle_text(
    obstacle: &Obstacle,
    nodes: &[NodeState],
    problems: &[String],
) -> String {
    let listed = terminal::one_line(&problems.join("; "));
    match obstacle {
        Obstacle::ForeignCredentials(validators) => {
            let named = validators.iter().map(|(key, to)| format!("  validator {key}: {}\n", recipient(to)));
            format!(
                "WARNING: pay nothing. The stake of these validators does not go to the address in the cluster lock:\n{}The \
                 chain keeps the withdrawal credentials of a validator's first valid deposit, whatever later ones say. Unless \
                 you chose them, somebody else can sign with the cluster's keys: make a new cluster.{}",
                named.collect::<String>(),
                problems_text(problems).map(|text| format!("\n{text}")).unwrap_or_default()
            )
        }
        Obstacle::NoFreshHead => format!(
            "Make no deposit yet: no beacon node is at the head of the chain ({listed}). Wait until one is, and check this \
             machine's clock."
        ),
        Obstacle::Disagreement => {
            "Make no deposit yet: the beacon nodes tell different things about the validators or their \
             deposits. If that lasts, one of them is wrong: remove it."
                .to_owned()
        }
        Obstacle::UnknownQueue => format!(
            "Make no deposit yet: no beacon node tells which deposits are queued ({listed}). Name one that does, or look in a \
             block explorer whether a validator has a deposit, and with which withdrawal address."
        ),
        Obstacle::TooFewNodes => {
            format!("Make no deposit yet. {} That is not enough for a duty.", nodes_text(nodes))
        }
        Obstacle::Amounts(error) => {
            format!("Pay none of the cluster lock's deposits: {error}. `phalanx deposit sign` makes others.")
        }
        Obstacle::NoDeposit(advice) => no_deposit_text(advice, nodes, problems),
    }
}

fn recipient(credentials: &Hash32) -> String {
    let address = cluster::withdrawal_address(credentials);
    address.map_or_else(
        || format!("the credentials {credentials}, which name no address"),
        |address| address.to_string(),
    )
}

#[cfg(test)]
mod tests {
    use cluster::funding::TopUp;
    use cluster::{Options, Secrets};
    use eth::Address;

    use super::*;

    const GWEI: u64 = 1_000_000_000;

    const READY: [NodeState; 4] = [NodeState::Able; 4];

    /// A lock of two validators with these deposit amounts in ETH, and a directory with its files.
    fn cluster(amounts: &[u64]) -> (Lock, tempfile::TempDir) {
        let hoodi = Network::from_name("hoodi").expect("a known network");
        let options = Options {
            deposit_amounts: amounts.iter().map(|eth| eth * GWEI).collect(),
            ..Options::new(hoodi.clone(), 4, Address([1; 20]), Address([2; 20]))
        };
        let mut randomness = |bytes: &mut [u8]| getrandom::fill(bytes).expect("the system has randomness");
        let lock = cluster::create(&options, Secrets::New(2), &mut randomness).expect("good options").lock;
        let data = tempfile::tempdir().expect("a directory");
        for file in cluster::deposit_files(lock.validators.iter().flat_map(|it| &it.deposits), &hoodi) {
            fs::write(data.path().join(&file.path), &*file.bytes).expect("written");
        }
        (lock, data)
    }

    /// The text while the chain has seen nothing, with `.` for the directory.
    fn unpaid_text(lock: &Lock, nodes: &[NodeState], reader: Reader, data: &Path) -> String {
        let empty = cluster::funding::Observation {
            head: eth::Slot(9),
            present: eth::Slot(9),
            is_verified: true,
            validators: Default::default(),
            queue: Some(Vec::new()),
        };
        let advice = cluster::funding::advise(lock, nodes, &[empty]).expect("all is in order");
        let text = advice_text(&advice, lock, nodes, &[], reader, data).expect("the files can be written");
        text.replace(&data.display().to_string(), ".")
    }

    #[test]
    fn the_first_operator_is_told_one_file_and_the_others_none() {
        let (lock, data) = cluster(&[]);
        assert_eq!(
            unpaid_text(&lock, &READY, Reader::FirstOperator, data.path()),
            "All 4 nodes run and are connected, with the same cluster lock.\n\
             The stake goes to 1 withdrawal address:\n  0x0202020202020202020202020202020202020202  2 validators\n\n\
             If a pool or a contract makes the deposits, pay nothing yourself: see docs/operate/pools.md.\n\
             Unless you have just sent them, you, operator 0, make the deposits now, once:\n\
             give ./deposit-data.json to the launchpad of hoodi (https://hoodi.launchpad.ethereum.org).\nIt pays 32 ETH for each of 2 validators.\n\
             Pay no other deposit file.\nThe other operators have nothing to do."
        );
        assert!(!unpaid_text(&lock, &READY, Reader::OtherOperator, data.path()).contains(".json"));
    }

    #[test]
    fn a_failed_node_is_something_to_do_also_when_all_is_paid() {
        let (lock, data) = cluster(&[]);
        let last_line = |nodes: &[NodeState]| {
            let text = advice_text(&Advice::default(), &lock, nodes, &[], Reader::Asker, data.path());
            text.expect("no file is needed").lines().last().expect("a line").to_owned()
        };

        assert_eq!(last_line(&READY), "All deposits are made: nobody has anything to do.");
        for failed in [NodeState::Absent, NodeState::OtherLock, NodeState::Unable] {
            assert_eq!(
                last_line(&[NodeState::Able, NodeState::Able, NodeState::Able, failed]),
                "All deposits are made. Have the nodes that cannot sign repaired now."
            );
        }
    }

    #[test]
    fn missing_backups_come_before_every_payment_and_before_nothing_else() {
        let unpaid = Advice { unpaid: vec![GroupKey(eth::PublicKeyBytes([1; 48]))], ..Advice::default() };
        let lacking = [1_u8, 3].map(OperatorName::at);
        for advised in [Ok(unpaid.clone()), Err(Obstacle::NoDeposit(Box::new(unpaid)))] {
            let text = backups_first(&advised, &READY, &lacking).expect("a payment is withheld");
            assert!(
                text.contains("BACKUPS FIRST: pay nothing") && text.contains("of operators 1 and 3."),
                "{text}"
            );
            assert_eq!(backups_first(&advised, &READY, &[]), None);
            assert!(untold_backups(&advised, &lacking).contains("have operators 1 and 3 confirm a backup"));
        }
        for advised in [Ok(Advice::default()), Err(Obstacle::TooFewNodes)] {
            assert_eq!(backups_first(&advised, &READY, &lacking), None);
            assert_eq!(untold_backups(&advised, &lacking), "");
        }
    }

    #[test]
    fn no_payment_is_advised_on_mainnet_for_a_lock_that_burns_the_stake() {
        let (mut lock, data) = cluster(&[]);
        let (fee_recipient, withdrawal) = (Address([1; 20]).into(), Address([0xff; 20]).into());
        lock.definition.addresses =
            cluster::Addresses::Shared(cluster::ValidatorAddresses { fee_recipient, withdrawal });
        lock.definition.fork_version = eth::Version([0; 4]);
        let advice = Advice { unpaid: vec![lock.validators[0].group_key], ..Advice::default() };
        let refusal =
            advice_text(&advice, &lock, &READY, &[], Reader::Asker, data.path()).expect_err("it is refused");
        assert!(crate::errors::in_full(&refusal).contains("the stake would be lost"), "{refusal:#}");
    }

    #[test]
    fn one_validator_is_paid_for_in_the_singular() {
        let (mut lock, data) = cluster(&[]);
        lock.validators.truncate(1);
        let text = unpaid_text(&lock, &READY, Reader::Asker, data.path());
        assert!(text.contains("It pays 32 ETH for 1 validator.\n"), "{text}");
    }

    #[test]
    fn of_split_amounts_the_largest_goes_last_and_not_to_the_launchpad() {
        let (lock, data) = cluster(&[31, 1]);
        let text = unpaid_text(&lock, &READY, Reader::Asker, data.path());
        let (first, further) = text.split_once("in this order").expect("there are further deposits");
        assert!(first.contains("give ./deposit-data-1eth.json to the launchpad"), "{text}");
        assert!(
            further.contains("31 ETH: ./deposit-data-31eth.json") && further.contains("another tool"),
            "{text}"
        );
    }

    #[test]
    fn a_deposit_file_that_differs_from_the_lock_is_not_named() {
        let (lock, data) = cluster(&[]);
        let path = data.path().join("deposit-data.json");
        let right = fs::read_to_string(&path).expect("it is there");
        fs::write(&path, right.replace("0202020202", "0303030303")).expect("written");
        let text = unpaid_text(&lock, &READY, Reader::Asker, data.path());
        assert!(text.contains("give ./remaining-deposits/deposit-data.json"), "{text}");
        assert_eq!(
            fs::read_to_string(data.path().join(names::REMAINING_DEPOSITS).join("deposit-data.json")).ok(),
            Some(right)
        );
    }

    #[test]
    fn nodes_that_are_missing_or_do_not_tell_are_named_before_the_payment() {
        let (lock, data) = cluster(&[]);
        let nodes = [NodeState::Able, NodeState::Untold, NodeState::OtherLock, NodeState::Able];
        let text = unpaid_text(&lock, &nodes, Reader::Asker, data.path());
        assert!(
            text.starts_with("Only 3 of 4 nodes can sign: the node of operator 2 runs another cluster lock."),
            "{text}"
        );
        assert!(text.contains("The program of operator 1 does not tell whether it is ready"), "{text}");
        assert!(text.contains("has loaded all keystores"), "{text}");
    }

    #[test]
    fn problems_and_other_credentials_are_named_with_each_payment() {
        let (lock, data) = cluster(&[]);
        let (new, split) = (lock.validators[0].group_key, lock.validators[1].group_key);
        let advice = Advice {
            unpaid: vec![new],
            amounts: vec![32 * GWEI],
            other_credentials: [(split, cluster::withdrawal_credentials(Address([3; 20]), false))].into(),
            ..Advice::default()
        };
        let problems = ["the first is down".to_owned()];
        let asked =
            advice_text(&advice, &lock, &READY, &problems, Reader::Asker, data.path()).expect("a text");
        let foreign =
            obstacle_text(&Obstacle::ForeignCredentials(advice.other_credentials.clone()), &READY, &problems);
        let unsigned = obstacle_text(&Obstacle::NoDeposit(Box::new(advice)), &READY, &problems);
        for text in [&asked, &foreign, &unsigned] {
            assert!(text.contains("the first is down") && text.contains("0x0303030303"), "{text}");
        }
        assert!(!asked.contains("WARNING"), "{asked}");
        assert!(
            unsigned.contains(&format!("needs 32 ETH:\n  {new}\n")) && unsigned.contains("may pay"),
            "{unsigned}"
        );
        assert_eq!(unsigned.matches(POOLS).count(), 1, "{unsigned}");
    }

    #[test]
    fn a_top_up_names_its_amount_and_no_file() {
        let (lock, data) = cluster(&[]);
        let key = lock.validators[0].group_key;
        let top_up = TopUp { key, paid: 31 * GWEI, missing: 2 * GWEI, is_registered: true };
        let advice = Advice { top_ups: vec![top_up], ..Advice::default() };
        let text =
            advice_text(&advice, &lock, &READY, &[], Reader::Asker, data.path()).expect("no file is written");
        assert!(text.contains("add 2 ETH in one deposit") && text.contains("Validator actions"), "{text}");
        assert!(text.contains(POOLS) && !text.contains(".json"), "{text}");
    }
}
