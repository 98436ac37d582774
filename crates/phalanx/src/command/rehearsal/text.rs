//! What the operator of a rehearsal reads.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use cluster::{shown_address, words};
use devnet::pace::Pace;
use diagnosis::validator_status::Stage;
use eth::{Epoch, Spec};
use mockchain::{Departure, Duty, EpochTally, FeeRecipient, Miss, Verdict};

use super::scene::OWNER;
use crate::arguments::REHEARSAL_ADDRESS;
use crate::terminal::one_line;

/// The most lines of one kind.
const MAX_LISTED: usize = 10;

pub(super) const HELP: &str = "\
phalanx …       a command of your node, such as `phalanx status`
as N phalanx …  the same on the machine of operator N
stop N          switches off the node of operator N, who then approves nothing
start N         starts it again; `phalanx up` starts your own
lose            destroys your node and its directory, but not your backups
slash N         has the chain slash the validator with the index N
wait [N|STAGE]  waits for one or N epochs, or for a stage such as active or withdrawn
relays          shows the three simulated MEV relays, for `phalanx suggest builders`
fork            brings the Gloas fork forward from tomorrow, and waits for it
log [N]         shows the end of a node's log
help            shows this list
quit            stops all nodes and deletes their files, as Ctrl-C does here";

pub(super) const FAREWELL: &str = "The rehearsal is over: its nodes are stopped, and its files are deleted.";

/// What the reader sees before the first prompt.
pub(super) fn welcome(home: &Path, dashboard: SocketAddr, spec: &Spec) -> String {
    format!(
        "You are operator 0 of four. The others approve whatever you suggest.\n\
         The chain's ETH is worth nothing. {}\n\
         Your dashboard: http://{dashboard}/\n\
         Your directory: {}\n\n\
         {HELP}\n\n\
         Begin with `phalanx status`, `phalanx backup my.backup` and `phalanx deposit check`.",
        pace(spec),
        one_line(&home.display().to_string())
    )
}

fn pace(spec: &Spec) -> String {
    let length = words::duration(spec.slots_per_epoch * spec.slot_duration_ms / 1000);
    format!("An epoch has {} and takes {length}.", words::count(spec.slots_per_epoch, "slot"))
}

pub(super) fn fork_is_near(epoch: Epoch, left: Duration) -> String {
    format!(
        "Gloas now begins with epoch {epoch}, in {}. The nodes restart by themselves to follow the new date.",
        words::duration(left.as_secs())
    )
}

pub(super) fn fork_has_begun(verdict: &Verdict) -> &'static str {
    if verdict.stages.contains_key(Stage::Active.name()) {
        "Gloas has begun, and your cluster gets every second block. After `wait 4`, `phalanx report` shows what the builders have paid."
    } else {
        "Gloas has begun. Your cluster gets blocks once a validator is active: `phalanx validators` shows what comes next."
    }
}

/// What a command needs to reach the chain at this address.
pub(super) fn address_flag(address: SocketAddr) -> String {
    if address.to_string() == REHEARSAL_ADDRESS { String::new() } else { format!(" --address {address}") }
}

/// The commands that set up a cluster on this machine, with ports that no real node has by default.
pub(super) fn how_to_go_on(
    address: SocketAddr,
    beacon_nodes: &[SocketAddr],
    spec: &Spec,
    measured: Option<Pace>,
) -> String {
    let node = |(n, beacon_node): (usize, &SocketAddr)| {
        let terms = match n {
            0 => format!("--new --network rehearsal --withdrawal-addresses {OWNER} \\\n    "),
            _ => String::new(),
        };
        format!(
            "  mkdir operator{n} && cd operator{n}\n  phalanx up {terms}--beacon-node http://{beacon_node} --no-validator-api \\\n    \
             --p2p-tcp-address 127.0.0.1:461{n} --monitoring-address 127.0.0.1:462{n}\n\n"
        )
    };
    let named = address_flag(address);
    let measured = measured.map(|pace| format!("{pace}\n")).unwrap_or_default();
    format!(
        "The chain of the network \"rehearsal\" runs at http://{address}. {}\n\
         {measured}\
         Its ETH is worth nothing, and it keeps nothing when it ends. Keep it running.\n\n\
         Each operator gets a terminal and a beacon node. Operator 0 begins, and the others paste their invitations:\n\n{}\
         When operator 0 is told to make the deposits:\n  phalanx rehearsal deposit operator0/.charon/deposit-data.json{named}\n\
         What the chain has seen, at any time:\n  phalanx rehearsal verdict{named}\n",
        pace(spec),
        beacon_nodes.iter().enumerate().map(node).collect::<String>(),
    )
}

/// What has happened since the verdict that was told last.
pub(super) fn news(told: &Verdict, now: &Verdict, slots_per_epoch: u64) -> Vec<String> {
    let mut lines = Vec::new();
    let ended = told.counted_until_slot / slots_per_epoch..now.counted_until_slot / slots_per_epoch;
    lines.extend(now.epochs.iter().filter(|tally| ended.contains(&tally.epoch)).map(epoch));
    if now.stages != told.stages {
        lines.push(format!("your validators in epoch {}: {}", now.epoch, validators(now)));
    }
    let is_new = |paid: &&FeeRecipient| !told.fee_recipients.contains(paid);
    let block = |paid: &FeeRecipient| {
        format!("slot {}: your block pays {}", paid.last_slot, shown_address(paid.address))
    };
    lines.extend(now.fee_recipients.iter().filter(is_new).take(MAX_LISTED).map(block));
    let is_new = |exit: &&Departure| {
        let known = told.exits.binary_search_by_key(&exit.validator, |known| known.validator);
        known.ok().is_none_or(|at| told.exits[at] != **exit)
    };
    lines.extend(now.exits.iter().filter(is_new).take(MAX_LISTED).map(exit));
    lines.extend(
        now.refused.iter().filter(|why| !told.refused.contains(why)).take(MAX_LISTED).map(|why| refused(why)),
    );
    if now.slashable > told.slashable {
        lines.push("SLASHABLE: a real chain would now punish a validator, and throw it out".to_owned());
    }
    lines
}

/// All of the verdict, with the latest of its lists.
pub(super) fn whole(verdict: &Verdict) -> String {
    fn latest<T>(items: impl ExactSizeIterator<Item = T>) -> impl Iterator<Item = T> {
        let earlier = items.len().saturating_sub(MAX_LISTED);
        items.skip(earlier)
    }
    let mut lines = vec![
        format!(
            "The chain is in epoch {}, and has finalized epoch {}.",
            verdict.epoch, verdict.finalized_epoch
        ),
        format!("your validators: {}", validators(verdict)),
    ];
    lines.extend(latest(verdict.epochs.iter()).map(epoch));
    let miss = |miss: &Miss| {
        format!("missed in slot {}: {} of validator {}", miss.slot, noun(miss.duty), miss.validator)
    };
    lines.extend(latest(verdict.misses.iter()).map(miss));
    lines.extend(latest(verdict.fee_recipients.iter()).map(|paid| {
        let address = shown_address(paid.address);
        let blocks = words::count(paid.blocks, "block");
        format!("{address} got the fees of {blocks}, in slots {} to {}", paid.first_slot, paid.last_slot)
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

/// How many validators are at each stage, the earliest first.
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
    if counts.is_empty() { "none is paid".to_owned() } else { counts.join(", ") }
}

fn exit(exit: &Departure) -> String {
    let paid =
        |address| format!(", {} ETH paid out to {}", words::eth(exit.withdrawn_gwei), shown_address(address));
    let paid = match exit.withdrawal_address {
        Some(address) if exit.withdrawn_gwei > 0 => paid(address),
        _ => String::new(),
    };
    format!("validator {}: exit in epoch {}{paid}", exit.validator, exit.exit_epoch)
}

fn refused(why: &str) -> String {
    format!("refused: {}", one_line(why))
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
        let expected = "The chain is in epoch 10, and has finalized epoch 8.
your validators: 3 queued, 2 active, 1 withdrawn
epoch 9: 1 attestation, 1 block, MISSED 1 of 2 sync committee messages, 1 aggregate
missed in slot 37: sync committee message of validator 8
0x1111111111111111111111111111111111111111 got the fees of 1 block, in slots 38 to 38
validator 8: exit in epoch 10, 32.5 ETH paid out to 0x1111111111111111111111111111111111111111
refused: exit of validator 9:\\ntoo young
NOT CLEAN: 4 of 5 duties done, 0 slashable messages.";
        assert_eq!(whole(&sample()), expected);
    }

    #[test]
    fn only_another_address_than_the_default_needs_a_flag() {
        let flag = |address: &str| address_flag(address.parse().expect("an address"));
        assert_eq!([flag(REHEARSAL_ADDRESS), flag("127.0.0.1:24000")], ["", " --address 127.0.0.1:24000"]);
    }

    #[test]
    fn each_operator_is_told_a_beacon_node_of_its_own() {
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let spec = mockchain::ChainConfig::rehearsal(at(24_000), 4000, 4, 0).spec();
        let expected = r#"The chain of the network "rehearsal" runs at http://127.0.0.1:24000. An epoch has 4 slots and takes 16 seconds.
Its ETH is worth nothing, and it keeps nothing when it ends. Keep it running.

Each operator gets a terminal and a beacon node. Operator 0 begins, and the others paste their invitations:

  mkdir operator0 && cd operator0
  phalanx up --new --network rehearsal --withdrawal-addresses 0x1111111111111111111111111111111111111111 \
    --beacon-node http://127.0.0.1:24001 --no-validator-api \
    --p2p-tcp-address 127.0.0.1:4610 --monitoring-address 127.0.0.1:4620

  mkdir operator1 && cd operator1
  phalanx up --beacon-node http://127.0.0.1:24002 --no-validator-api \
    --p2p-tcp-address 127.0.0.1:4611 --monitoring-address 127.0.0.1:4621

When operator 0 is told to make the deposits:
  phalanx rehearsal deposit operator0/.charon/deposit-data.json --address 127.0.0.1:24000
What the chain has seen, at any time:
  phalanx rehearsal verdict --address 127.0.0.1:24000
"#;
        assert_eq!(how_to_go_on(at(24_000), &[at(24_001), at(24_002)], &spec, None), expected);
    }

    #[test]
    fn news_are_told_once_and_an_epoch_when_it_is_counted_in_full() {
        let (partly, fully) = (Verdict { counted_until_slot: 39, ..sample() }, sample());
        assert_eq!(news(&Verdict::default(), &partly, 4).len(), 4);
        assert_eq!(news(&partly, &fully, 4), [epoch(&fully.epochs[0])]);
        assert!(news(&fully, &fully, 4).is_empty());
    }
}
