//! The messages of `phalanx rehearsal`, which lets the user practise with a local test cluster and chain.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use cluster::{shown_address, words};
use devnet::pace::Pace;
use diagnosis::validator_status::Stage;
use eth::{Epoch, Fork, Spec};
use mockchain::{Departure, Duty, EpochTally, FeeRecipient, Miss, Verdict};

use super::scene::OWNER;
use crate::arguments::REHEARSAL_ADDRESS;
use crate::terminal::one_line;

/// The maximum number of lines listed for one kind of event.
const MAX_LISTED: usize = 10;

pub(super) const HELP: &str = "\
phalanx …       run a command on your node, such as `phalanx status`
as N phalanx …  run a command on operator N's machine
stop N          stop operator N's node; that operator also stops approving changes
start N         start operator N's node again; `phalanx up` starts your own
lose            delete your node and its data directory, but keep your backups
slash N         slash the validator with index N
wait [N|STAGE]  wait for N epochs (default 1), or for a stage such as active or withdrawn
relays          list the three simulated MEV relays for `phalanx suggest builders`
fork            bring the next fork forward and wait for it: Gloas, Heze, then Izar
log [N]         show the end of a node's log
help            show this list
quit            stop all nodes and delete their files (same as Ctrl-C at this prompt)";

pub(super) const FAREWELL: &str = "Rehearsal finished. All nodes have been stopped and their files deleted.";

/// Returns the welcome text shown before the first prompt.
pub(super) fn welcome(home: &Path, dashboard: SocketAddr, spec: &Spec) -> String {
    format!(
        "You are operator 0 in a four-node cluster. The other operators will approve whatever you suggest.\nETH on this chain has no \
         value. {}\nYour dashboard: http://{dashboard}/\nYour directory: {}\n\n{HELP}\n\nStart with `phalanx status`, `phalanx backup \
         my.backup` and `phalanx deposit check`.",
        pace(spec),
        one_line(&home.display().to_string())
    )
}

fn pace(spec: &Spec) -> String {
    let length = words::duration(spec.slots_per_epoch * spec.slot_duration_ms / 1000);
    format!("An epoch has {} and takes {length}.", words::count(spec.slots_per_epoch, "slot"))
}

pub(super) fn fork_is_near(fork: Fork, epoch: Epoch, left: Duration) -> String {
    format!(
        "The {} fork is now scheduled for epoch {epoch}, in {}. The nodes will restart automatically to pick up the new date.",
        fork.title(),
        words::duration(left.as_secs())
    )
}

pub(super) fn fork_has_begun(fork: Fork, verdict: &Verdict) -> String {
    if !fork.has_bls() {
        return "Izar is active, and your cluster signs with its post-quantum keys. Type `wait 2`, then `phalanx status`.".to_owned();
    }

    let fork = fork.title();
    if verdict.stages.contains_key(Stage::Active.name()) {
        format!(
            "{fork} is active, and your cluster proposes every other block. Type `wait 4`, then `phalanx report` to see what the builders \
             paid."
        )
    } else {
        format!(
            "{fork} is active. Your cluster will propose blocks once it has an active validator; see `phalanx validators`."
        )
    }
}

/// Returns the `--address` flag that a command needs to reach the chain, or an empty string for the default address.
pub(super) fn address_flag(address: SocketAddr) -> String {
    if address.to_string() == REHEARSAL_ADDRESS { String::new() } else { format!(" --address {address}") }
}

/// Returns the text shown once the local test chain is running at `address`. It lists the commands with which the user can set up a cluster
/// on that chain, using ports that no real node uses by default.
///
/// `measured` is the result of the benchmark that chose the slot duration, if one ran. It is included in the text.
pub(super) fn how_to_go_on(
    address: SocketAddr,
    beacon_nodes: &[SocketAddr],
    spec: &Spec,
    measured: Option<Pace>,
) -> String {
    let node = |(n, beacon_node): (usize, &SocketAddr)| {
        let params = match n {
            0 => format!("--new --network rehearsal --withdrawal-addresses {OWNER} \\\n    "),
            _ => String::new(),
        };
        format!(
            "  mkdir operator{n} && cd operator{n}\n  phalanx up {params}--beacon-node http://{beacon_node} --no-validator-api \\\n    \
             --p2p-tcp-address 127.0.0.1:461{n} --monitoring-address 127.0.0.1:462{n}\n\n"
        )
    };
    let named = address_flag(address);
    let measured = measured.map(|pace| format!("{pace}\n")).unwrap_or_default();
    format!(
        "The \"rehearsal\" chain is running at http://{address}. {}\n{measured}Its ETH has no value, and nothing is saved when it \
         stops. Keep it running.\n\nUse one terminal and one beacon node per operator. Start operator 0 first, then paste the \
         invitations into the others:\n\n{}When operator 0 is prompted to make the deposits:\n  phalanx rehearsal deposit \
         operator0/.charon/deposit-data.json{named}\nTo see the on-chain results at any time:\n  phalanx rehearsal verdict{named}\n",
        pace(spec),
        beacon_nodes.iter().enumerate().map(node).collect::<String>(),
    )
}

/// Describes what has happened to the validators on the local test chain between two of its reports: `reported`, which the user has already
/// seen, and `now`.
pub(super) fn updates(reported: &Verdict, now: &Verdict, slots_per_epoch: u64) -> Vec<String> {
    let mut lines = Vec::new();
    let ended = reported.counted_until_slot / slots_per_epoch..now.counted_until_slot / slots_per_epoch;
    lines.extend(now.epochs.iter().filter(|tally| ended.contains(&tally.epoch)).map(epoch));
    if now.stages != reported.stages {
        lines.push(format!("your validators in epoch {}: {}", now.epoch, validators(now)));
    }
    let is_new = |paid: &&FeeRecipient| !reported.fee_recipients.contains(paid);
    let block = |paid: &FeeRecipient| {
        format!("slot {}: your block paid fee recipient {}", paid.last_slot, shown_address(paid.address))
    };
    lines.extend(now.fee_recipients.iter().filter(is_new).take(MAX_LISTED).map(block));
    let is_new = |exit: &&Departure| {
        let known = reported.exits.binary_search_by_key(&exit.validator, |known| known.validator);
        known.ok().is_none_or(|at| reported.exits[at] != **exit)
    };
    lines.extend(now.exits.iter().filter(is_new).take(MAX_LISTED).map(exit));
    lines.extend(
        now.refused
            .iter()
            .filter(|why| !reported.refused.contains(why))
            .take(MAX_LISTED)
            .map(|why| refused(why)),
    );
    if now.slashable > reported.slashable {
        lines.push("SLASHABLE: on a real chain, a validator would now be slashed and ejected".to_owned());
    }
    lines
}

/// Formats all of `verdict`, the test chain's record of how the cluster's validators performed: their states, missed duties, fees, exits
/// and so on. Long lists show only their latest entries.
pub(super) fn whole(verdict: &Verdict) -> String {
    fn latest<T>(items: impl ExactSizeIterator<Item = T>) -> impl Iterator<Item = T> {
        let earlier = items.len().saturating_sub(MAX_LISTED);
        items.skip(earlier)
    }
    let mut lines = vec![
        format!("Current epoch {}, finalized epoch {}.", verdict.epoch, verdict.finalized_epoch),
        format!("your validators: {}", validators(verdict)),
    ];
    lines.extend(latest(verdict.epochs.iter()).map(epoch));
    let miss = |miss: &Miss| {
        format!("missed in slot {}: {} by validator {}", miss.slot, noun(miss.duty), miss.validator)
    };
    lines.extend(latest(verdict.misses.iter()).map(miss));
    lines.extend(latest(verdict.fee_recipients.iter()).map(|paid| {
        let address = shown_address(paid.address);
        let blocks = words::count(paid.blocks, "block");
        format!("{address} received the fees for {blocks} in slots {} to {}", paid.first_slot, paid.last_slot)
    }));
    lines.extend(latest(verdict.exits.iter()).map(exit));
    lines.extend(latest(verdict.refused.iter()).map(|why| refused(why)));
    lines.push(format!(
        "{}: {} of {} duties done, {}.",
        if verdict.is_clean() { "CLEAN" } else { "NOT CLEAN" },
        verdict.duties.done,
        verdict.duties.done.saturating_add(verdict.duties.missed),
        words::count(verdict.slashable, "slashable message")
    ));
    lines.join("\n")
}

fn epoch(tally: &EpochTally) -> String {
    let kinds = tally.duties.iter().map(|(duty, tally)| {
        let all = words::count(tally.done.saturating_add(tally.missed), noun(*duty));
        if tally.missed == 0 { all } else { format!("MISSED {} of {all}", tally.missed) }
    });
    format!("epoch {}: {}", tally.epoch, kinds.collect::<Vec<_>>().join(", "))
}

fn noun(duty: Duty) -> &'static str {
    match duty {
        Duty::Attestation => "attestation",
        Duty::Block => "block",
        Duty::SyncMessage => "sync committee message",
        Duty::Aggregate => "aggregate",
    }
}

/// Counts the test chain's validators at each stage of the validator lifecycle, such as queued, active or exiting. The earliest stage comes
/// first.
pub(super) fn stages(verdict: &Verdict) -> Vec<(Stage, u64)> {
    let known =
        |(name, count): (&String, &u64)| Some((serde_json::from_value(name.as_str().into()).ok()?, *count));
    let mut stages: Vec<_> = verdict.stages.iter().filter_map(known).collect();
    stages.sort_unstable();
    stages
}

fn validators(verdict: &Verdict) -> String {
    let counts: Vec<_> =
        stages(verdict).iter().map(|(stage, count)| format!("{count} {}", stage.name())).collect();
    if counts.is_empty() { "none funded".to_owned() } else { counts.join(", ") }
}

fn exit(exit: &Departure) -> String {
    let paid = |address| {
        format!(", {} ETH withdrawn to {}", words::eth(exit.withdrawn_gwei), shown_address(address))
    };
    let paid = match exit.withdrawal_address {
        Some(address) if exit.withdrawn_gwei > 0 => paid(address),
        _ => String::new(),
    };
    format!("validator {}: exit in epoch {}{paid}", exit.validator, exit.exit_epoch)
}

fn refused(why: &str) -> String {
    format!("rejected: {}", one_line(why))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The keys of `--json`, which scripts read.
    fn sample() -> Verdict {
        let address = format!("0x{}", "11".repeat(20));
        let sample = json!({
            "epoch": 10, "finalized_epoch": 8, "counted_until_slot": 40, "validators": { "withdrawal_done": 1 },
            "stages": { "active": 2, "queued": 3, "withdrawn": 1 },
            "duties": { "done": 4, "missed": 1 },
            "epochs": [{ "epoch": 9, "duties": {
                "attestation": { "done": 1, "missed": 0 }, "block": { "done": 1, "missed": 0 },
                "sync_message": { "done": 1, "missed": 1 }, "aggregate": { "done": 1, "missed": 0 },
            } }],
            "misses": [{ "slot": 37, "validator": 8, "duty": "sync_message" }],
            "slashable": 0, "refused": ["exit of validator 9:\ntoo young"],
            "fee_recipients": [{ "address": address, "blocks": 1, "first_slot": 38, "last_slot": 38 }],
            "exits": [{ "validator": 8, "exit_epoch": 10, "withdrawal_address": address, "withdrawn_gwei": 32_500_000_000_u64 }],
        });
        let verdict = serde_json::from_value(sample.clone()).expect("a verdict");
        assert_eq!(json!(verdict), sample);
        verdict
    }

    #[test]
    fn the_verdict_names_what_was_missed_and_where_the_money_went() {
        let expected = "Current epoch 10, finalized epoch 8.
your validators: 3 queued, 2 active, 1 withdrawn
epoch 9: 1 attestation, 1 block, MISSED 1 of 2 sync committee messages, 1 aggregate
missed in slot 37: sync committee message by validator 8
0x1111111111111111111111111111111111111111 received the fees for 1 block in slots 38 to 38
validator 8: exit in epoch 10, 32.5 ETH withdrawn to 0x1111111111111111111111111111111111111111
rejected: exit of validator 9:\\ntoo young
NOT CLEAN: 4 of 5 duties done, 0 slashable messages.";
        assert_eq!(whole(&sample()), expected);
    }

    #[test]
    fn only_another_address_than_the_default_needs_a_flag() {
        let flag = |address: &str| address_flag(address.parse().expect("an address"));
        assert_eq!([flag(REHEARSAL_ADDRESS), flag("127.0.0.1:24000")], ["", " --address 127.0.0.1:24000"]);
    }

    #[test]
    fn each_operator_is_given_a_beacon_node_of_its_own() {
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let spec = mockchain::ChainConfig::rehearsal(at(24_000), 4000, 4, 0).spec();
        let expected = r#"The "rehearsal" chain is running at http://127.0.0.1:24000. An epoch has 4 slots and takes 16 seconds.
Its ETH has no value, and nothing is saved when it stops. Keep it running.

Use one terminal and one beacon node per operator. Start operator 0 first, then paste the invitations into the others:

  mkdir operator0 && cd operator0
  phalanx up --new --network rehearsal --withdrawal-addresses 0x1111111111111111111111111111111111111111 \
    --beacon-node http://127.0.0.1:24001 --no-validator-api \
    --p2p-tcp-address 127.0.0.1:4610 --monitoring-address 127.0.0.1:4620

  mkdir operator1 && cd operator1
  phalanx up --beacon-node http://127.0.0.1:24002 --no-validator-api \
    --p2p-tcp-address 127.0.0.1:4611 --monitoring-address 127.0.0.1:4621

When operator 0 is prompted to make the deposits:
  phalanx rehearsal deposit operator0/.charon/deposit-data.json --address 127.0.0.1:24000
To see the on-chain results at any time:
  phalanx rehearsal verdict --address 127.0.0.1:24000
"#;
        assert_eq!(how_to_go_on(at(24_000), &[at(24_001), at(24_002)], &spec, None), expected);
    }

    #[test]
    fn updates_are_printed_once_and_an_epoch_when_it_is_counted_in_full() {
        let (partly, fully) = (Verdict { counted_until_slot: 39, ..sample() }, sample());
        assert_eq!(updates(&Verdict::default(), &partly, 4).len(), 4);
        assert_eq!(updates(&partly, &fully, 4), [epoch(&fully.epochs[0])]);
        assert!(updates(&fully, &fully, 4).is_empty());
    }
}
