//! Compares the beacon nodes' heads with each other and with the clock, and their checkpoints with each other. A beacon node that has lost
//! its execution client may fall behind and still call itself synced.

use beacon::client::Client;
use diagnosis::beacon_nodes::{self as words, SPLIT_ADVICE};
use eth::{Checkpoint, CommitteeIndex, Fork, Slot, Spec};
use futures::future::{join, join_all};
use store::clock::Clock;

use super::{Finding, Verdict};

/// From so many slots on a head is behind another one. One block may always be on its way.
const BEHIND_SLOTS: u64 = 2;

/// So many slots in a row rarely lack their blocks.
const FAR_BEHIND_SLOTS: u64 = 5;

/// In so many slots at the start of an epoch a late block can make targets differ.
const UNSETTLED_SLOTS: u64 = 2;

/// Source and target.
type Checkpoints = (Checkpoint, Checkpoint);

/// What one beacon node sees of the chain.
struct View {
    name: String,
    head: Slot,
    checkpoints: Option<Checkpoints>,
}

/// Asks all beacon nodes at the same moment, so that no block arrives between their answers. Each client has one endpoint.
pub(super) async fn check(clients: &[Client], spec: &Spec) -> Vec<Finding> {
    let now = spec.slot_at_ns(Clock::new(spec.genesis.genesis_time).now().0);
    let committee =
        if spec.fork_at(spec.epoch_of(now)) < Fork::Gloas { Some(CommitteeIndex(0)) } else { None };
    let views = clients.iter().map(async |client| {
        let data = async {
            if clients.len() > 1 { client.attestation_data_at(0, now, committee).await.ok() } else { None }
        };
        let (syncing, data) = join(client.syncing_at(0), data).await;
        let checkpoints = data.map(|data| (data.source, data.target));
        Some(View { name: client.endpoints().concat(), head: syncing.ok()?.head_slot, checkpoints })
    });
    let views: Vec<View> = join_all(views).await.into_iter().flatten().collect();
    compare(&views, now, spec.slots_per_epoch)
}

fn compare(views: &[View], now: Slot, slots_per_epoch: u64) -> Vec<Finding> {
    // The next slot may have begun while the answers were on their way.
    let is_possible = |view: &&View| view.head.0 <= now.0 + 1;
    let newest = views.iter().filter(is_possible).max_by_key(|view| view.head);
    let lag = |view: &View| newest.map_or(0, |newest| newest.head.0.saturating_sub(view.head.0));
    let head = |view: &View| {
        let behind = lag(view);
        let age = now.0.saturating_sub(view.head.0);
        let grade = |is_wrong| if is_wrong { Verdict::Wrong } else { Verdict::Poor };
        let remedy = "check its execution client and its peers, even if it calls itself synced";
        let (verdict, remark) = match newest {
            _ if !is_possible(&view) => {
                (Verdict::Wrong, ", which has not begun: check the clocks of both machines".to_owned())
            }
            Some(newest) if behind >= BEHIND_SLOTS => (
                grade(behind >= FAR_BEHIND_SLOTS),
                format!(", {behind} slots behind {}: {remedy}", newest.name),
            ),
            _ if age >= FAR_BEHIND_SLOTS => (
                grade(age >= 2 * slots_per_epoch),
                format!(", {age} slots behind the clock: unless the chain lacks these blocks, {remedy}"),
            ),
            _ => (Verdict::Good, String::new()),
        };
        Finding::new(format!("head of {}", view.name), verdict, format!("slot {}{remark}", view.head))
    };
    let mut findings: Vec<Finding> = views.iter().map(head).collect();
    // Checkpoints that differ only because blocks are missing show no split.
    let abreast: Vec<&View> = views.iter().filter(|view| lag(view) < BEHIND_SLOTS).collect();
    if abreast.len() > 1 {
        findings.push(checkpoints(&abreast, now.0 % slots_per_epoch < UNSETTLED_SLOTS));
    }
    findings
}

fn checkpoints(views: &[&View], is_unsettled: bool) -> Finding {
    let mut sides: Vec<(Option<Checkpoints>, Vec<&str>)> = Vec::new();
    for view in views {
        match sides.iter_mut().find(|side| side.0 == view.checkpoints) {
            Some(side) => side.1.push(&view.name),
            None => sides.push((view.checkpoints, vec![&view.name])),
        }
    }
    let side = |(checkpoints, names): &(Option<Checkpoints>, Vec<&str>)| {
        format!(
            "{} at {}",
            checkpoints.map_or("no attestation data".to_owned(), words::source_and_target),
            names.join(", ")
        )
    };
    let seen = sides.iter().map(side).collect::<Vec<_>>().join("; ");
    let (verdict, text) = match sides.iter().filter(|side| side.0.is_some()).count() {
        1 if sides.len() == 1 => (Verdict::Good, seen),
        0 | 1 => {
            (Verdict::Poor, format!("{seen}. Check the log and the load of a beacon node that gives none."))
        }
        _ if is_unsettled => (
            Verdict::Poor,
            format!("they differ: {seen}. The epoch has just begun, so check again in a minute."),
        ),
        _ => (Verdict::Wrong, format!("they differ: {seen}. {SPLIT_ADVICE}")),
    };
    Finding::new("checkpoints", verdict, text)
}

#[cfg(test)]
mod tests {
    use eth::{Epoch, Root};

    use super::*;

    /// The findings on beacon nodes a, b and so on, each given by its head and the byte of its roots.
    fn said(now: u64, nodes: &[(u64, Option<u8>)]) -> Vec<String> {
        let view = |(name, (head, root)): (char, &(u64, Option<u8>))| {
            let checkpoint = root.map(|root| Checkpoint { epoch: Epoch(3), root: Root([root; 32]) });
            let checkpoints = checkpoint.map(|target| (Checkpoint::default(), target));
            View { name: name.to_string(), head: Slot(*head), checkpoints }
        };
        let findings = compare(&('a'..='z').zip(nodes).map(view).collect::<Vec<_>>(), Slot(now), 32);
        findings
            .iter()
            .map(|Finding { subject, verdict, text, .. }| format!("{verdict:?} {subject}: {text}"))
            .collect()
    }

    #[test]
    fn a_head_behind_another_is_named_and_its_checkpoints_show_no_split() {
        assert_eq!(
            said(100, &[(90, Some(9)), (100, Some(1)), (99, Some(1))]),
            [
                "Wrong head of a: slot 90, 10 slots behind b: check its execution client and its peers, even if it calls itself synced",
                "Good head of b: slot 100",
                "Good head of c: slot 99",
                "Good checkpoints: source epoch 0 (0x00000000) and target epoch 3 (0x01010101) at b, c",
            ]
        );
        assert!(
            said(100, &[(98, None), (100, None)])[0].starts_with("Poor head of a: slot 98, 2 slots behind b")
        );
    }

    #[test]
    fn a_single_head_is_held_against_the_clock_and_one_from_the_future_makes_no_other_look_behind() {
        assert_eq!(said(100, &[(96, None)]), ["Good head of a: slot 96"]);
        assert!(
            said(100, &[(95, None)])[0]
                .starts_with("Poor head of a: slot 95, 5 slots behind the clock: unless")
        );
        assert!(
            said(100, &[(36, None)])[0].starts_with("Wrong head of a: slot 36, 64 slots behind the clock")
        );
        assert_eq!(
            said(100, &[(u64::MAX, None), (100, None)])[..2],
            [
                "Wrong head of a: slot 18446744073709551615, which has not begun: check the clocks of both machines",
                "Good head of b: slot 100",
            ]
        );
    }

    #[test]
    fn different_checkpoints_are_wrong_unless_the_epoch_has_just_begun() {
        assert_eq!(
            said(98, &[(98, Some(1)), (98, Some(2))])[2],
            "Wrong checkpoints: they differ: source epoch 0 (0x00000000) and target epoch 3 (0x01010101) at a; source epoch 0 \
             (0x00000000) and target epoch 3 (0x02020202) at b. Read docs/operate/chain-trouble.md before you change anything."
        );
        assert!(said(97, &[(97, Some(1)), (97, Some(2))])[2].starts_with("Poor checkpoints: they differ"));
        let silent = &said(98, &[(98, Some(1)), (98, None)])[2];
        assert!(silent.starts_with("Poor") && silent.contains("; no attestation data at b. "), "{silent}");
    }
}
