//! Reads the reasons for missed duties from the nodes' logs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::time::Duration;

use cluster::GroupKey;
use duty::{Duty, DutyKind};
use tokio::time::Instant;

use super::nodes::Nodes;
use super::observed_chain::ObservedChain;
use super::tally::{Missed, Tally};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The longest that the devnet waits for a node to log why it missed a duty other than an attestation or an aggregate.
///
/// A node logs the reason only at the duty's deadline. Attestations and aggregates have a later deadline, so for those the devnet waits
/// about an epoch.
const TIMEOUT: Duration = Duration::from_secs(60);

const MESSAGES: [&str; 2] = ["Missed duty", "Duty missed"];

const NO_REASON: &str = "no running Phalanx node expected this duty";

/// The reason that the devnet's report gives for a missed voluntary exit. Other reasons come from the nodes' logs, but exits never expire,
/// so no node logs one as missed.
const OPEN_EXIT: &str = "it was not published in time, and the nodes are still trying";

/// The reason shown for a late block. It is a fixed text, because the nodes did publish the block, and so log no reason of their own.
const LATE_BLOCK: &str = "it arrived after attestations were due, so a real chain would orphan it";

/// The reasons for missed duties found in the nodes' logs, keyed by duty and validator key.
#[derive(Clone, Debug, Default)]
struct Reasons {
    by_duty: BTreeMap<(String, String), Given>,
}

/// Maps each reason for missing a duty to the nodes that logged it. A reason combines the logged reason code and the step at which the duty
/// failed, as in `undecided at step agree`.
type Given = BTreeMap<String, BTreeSet<usize>>;

/// Returns the reason for each missed duty. A node logs it only when the duty expires, so this waits for up to an epoch.
pub(super) async fn explain(nodes: &Nodes, chain: &ObservedChain, tally: &Tally) -> Vec<String> {
    let spec = chain.spec();
    let epoch = Duration::from_millis(spec.slot_duration_ms.saturating_mul(spec.slots_per_epoch + 2));
    let key = |missed: &Missed| missed.validator.and_then(|validator| chain.key(validator));
    let never_logged = |missed: &Missed| match missed.duty.kind {
        DutyKind::Exit => Some(OPEN_EXIT),
        _ => tally.is_late_block(missed.duty).then_some(LATE_BLOCK),
    };
    let timeout = |missed: &Missed| match missed.duty.kind {
        DutyKind::Attester | DutyKind::Aggregator => epoch,
        _ => epoch.min(TIMEOUT),
    };

    let started = Instant::now();
    let mut has_announced_wait = false;
    let reasons = loop {
        let reasons = read(nodes);
        let is_pending =
            |missed: &&Missed| never_logged(missed).is_none() && reasons.given(missed, key(missed)).is_none();
        let longest = tally.missed.iter().filter(is_pending).map(timeout).max().unwrap_or_default();
        if started.elapsed() >= longest {
            break reasons;
        }
        if longest > TIMEOUT && !std::mem::replace(&mut has_announced_wait, true) {
            tracing::warn!(
                topic = "devnet",
                timeout_s = longest.as_secs(),
                "Waiting for missed attestations to expire, to learn their causes"
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };

    let reason = |missed| never_logged(missed).map_or_else(|| reasons.of(missed, key(missed)), str::to_owned);
    tally.missed.iter().map(reason).collect()
}

/// Describes missed duties, one line per cause. If several duties share a cause, the line lists their kinds and slots.
pub(super) fn lines_by_cause<'a>(missed: impl IntoIterator<Item = (&'a Missed, &'a String)>) -> Vec<String> {
    let mut by_cause: BTreeMap<&String, Vec<&Missed>> = BTreeMap::new();
    for (missed, cause) in missed {
        by_cause.entry(cause).or_default().push(missed);
    }
    let mut groups = Vec::from_iter(by_cause);
    groups.sort_by_key(|(_, group)| group[0].duty.slot);
    groups.iter().map(|(cause, group)| describe_group(group, cause)).collect()
}

/// Describes a group of missed duties with the same cause. `group` must be non-empty and sorted by slot.
fn describe_group(group: &[&Missed], cause: &str) -> String {
    if let [missed] = group {
        return words(missed, cause);
    }
    let first = group[0].duty.slot;
    let last = group[group.len() - 1].duty.slot;
    let slots = if first == last { format!("slot {first}") } else { format!("slots {first} to {last}") };
    let kinds: BTreeSet<String> = group.iter().map(|missed| missed.duty.kind.to_string()).collect();
    let validators: BTreeSet<_> = group.iter().filter_map(|missed| missed.validator).collect();
    let whose = match validators.len() {
        0 => String::new(),
        1..=4 => {
            format!(" of validator {}", Vec::from_iter(validators.iter().map(ToString::to_string)).join(", "))
        }
        many => format!(" of {many} validators"),
    };
    format!("{slots}: {} duties ({}){whose} missed: {cause}", group.len(), Vec::from_iter(kinds).join(", "))
}

pub(super) fn words(missed: &Missed, why: &str) -> String {
    let whose = missed.validator.map(|validator| format!(" of validator {validator}")).unwrap_or_default();
    let (slot, kind) = (missed.duty.slot, missed.duty.kind);
    format!("slot {slot}: {kind}{whose} missed: {why}")
}

/// Collects the reasons for missed duties from all nodes' logs, skipping unreadable logs.
fn read(nodes: &Nodes) -> Reasons {
    let mut reasons = Reasons::default();
    for node in 0..nodes.count() {
        let Ok(log) = File::open(nodes.log(node)) else { continue };
        for line in BufReader::new(log).lines().map_while(Result::ok) {
            reasons.add(node, &line);
        }
    }
    reasons
}

impl Reasons {
    /// Describes why a validator's duty was missed, according to the nodes' logs.
    fn of(&self, missed: &Missed, key: Option<GroupKey>) -> String {
        let Some(given) = self.given(missed, key) else { return NO_REASON.to_owned() };
        let reason = |(code, nodes): (&String, &BTreeSet<usize>)| {
            let nodes: Vec<String> = nodes.iter().map(usize::to_string).collect();
            format!("{code} (node {})", nodes.join(", "))
        };
        given.iter().map(reason).collect::<Vec<_>>().join("; ")
    }

    fn given(&self, missed: &Missed, key: Option<GroupKey>) -> Option<&Given> {
        let key = key?.to_string();
        let of_kind = |kind| self.by_duty.get(&(Duty::new(missed.duty.slot, kind).to_string(), key.clone()));

        // Without the selection proof, a node does not know that the validator had to aggregate.
        of_kind(missed.duty.kind).or_else(|| match missed.duty.kind {
            DutyKind::Aggregator => of_kind(DutyKind::PrepareAggregator),
            DutyKind::SyncContribution => of_kind(DutyKind::PrepareSyncContribution),
            _ => None,
        })
    }

    fn add(&mut self, node: usize, line: &str) {
        if !MESSAGES.iter().any(|message| line.contains(message)) {
            return;
        }
        let fields = ["duty", "key", "step", "reason"].map(|name| field(line, name));
        let [Some(duty), Some(key), Some(step), Some(code)] = fields else { return };
        let given = self.by_duty.entry((duty.to_owned(), key.to_owned())).or_default();
        given.entry(format!("{code} at step {step}")).or_default().insert(node);
    }
}

/// Extracts a field written as `name=value` or `name="value"` from a log line. The value must not contain spaces.
fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let pairs = line.split(' ').filter_map(|word| word.split_once('='));
    pairs.filter(|(found, _)| *found == name).map(|(_, value)| value.trim_matches('"')).next()
}

#[cfg(test)]
mod tests {
    use eth::{PublicKeyBytes, Slot};

    use super::*;

    #[test]
    fn the_nodes_that_gave_a_reason_are_named() {
        let key = GroupKey(PublicKeyBytes([0xAB; 48]));
        let line = |reason: &str| {
            format!(
                "2026-01-01T00:00:00Z  WARN Duty missed topic=\"tracker\" duty=9/aggregator key={key} \
                 step=\"agree\" reason=\"{reason}\" text=\"duty=1/proposer, too.\" shares=[1, 2]"
            )
        };
        let mut reasons = Reasons::default();
        for (node, reason) in [(0, "undecided"), (2, "undecided"), (1, "partials_missing")] {
            reasons.add(node, &line(reason));
        }
        reasons.add(3, "INFO duty done duty=9/aggregator");
        let missed = |slot| Missed { duty: Duty::new(Slot(slot), DutyKind::Aggregator), validator: None };
        let reported = reasons.of(&missed(9), Some(key));
        assert_eq!(reported, "partials_missing at step agree (node 1); undecided at step agree (node 0, 2)");
        assert_eq!(reasons.of(&missed(8), Some(key)), NO_REASON);

        let selection =
            format!("DEBUG Missed duty duty=8/prepare_aggregator key={key} step=\"sign\" reason=\"x\"");
        reasons.add(3, &selection);
        assert_eq!(reasons.of(&missed(8), Some(key)), "x at step sign (node 3)");
    }
}
