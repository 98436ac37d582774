//! Compares the beacon nodes' heads with each other and with the clock, and their checkpoints with each other. A beacon node that has lost
//! its execution client may fall behind and still call itself synced.

use eth::{Checkpoint, Slot};

use crate::beacon_nodes::source_and_target;
use crate::status::{Finding, Level};
use crate::step::Step;

/// A head that trails another by at least this many slots counts as behind. One block may always still be propagating.
const BEHIND_SLOTS: u64 = 2;

/// A beacon node this many slots behind counts as far behind. Empty slots rarely explain such a long gap.
const FAR_BEHIND_SLOTS: u64 = 5;

/// For this many slots at the start of an epoch, it is only a warning if the beacon nodes report different checkpoints. Later it is an
/// error. The epoch's first block may just be late, and a beacon node that lacks that block reports a different attestation target.
const UNSETTLED_SLOTS: u64 = 2;

type Checkpoints = (Checkpoint, Checkpoint);

/// The head slots and checkpoints that the beacon nodes reported, all requested at the same time so that they can be compared.
#[derive(Default)]
pub struct ChainViews {
    /// The wall-clock slot at the time of the requests.
    pub slot: Slot,
    pub views: Vec<View>,
}

pub struct View {
    /// The beacon node's URL, with secrets removed.
    pub name: String,
    pub head: Slot,
    /// The source and target in the beacon node's attestation data. Not requested if there is only one beacon node.
    pub checkpoints: Option<Checkpoints>,
}

impl ChainViews {
    pub(super) fn findings(&self, slots_per_epoch: u64) -> Vec<Finding> {
        let mut findings: Vec<Finding> =
            self.views.iter().map(|view| self.head(view, slots_per_epoch)).collect();

        // Checkpoints that differ only because blocks are missing show no split.
        let abreast: Vec<&View> = self.views.iter().filter(|view| self.lag(view) < BEHIND_SLOTS).collect();
        if abreast.len() > 1 {
            findings.push(checkpoints(&abreast, self.slot.0 % slots_per_epoch < UNSETTLED_SLOTS));
        }
        findings
    }

    /// Returns false if the beacon node reports a head block from a future slot. `self.slot` is the slot in which the requests were sent. A
    /// head in the following slot is still possible, because that slot may have begun before the beacon node responded.
    fn is_possible(&self, view: &View) -> bool {
        view.head.0 <= self.slot.0 + 1
    }

    fn newest(&self) -> Option<&View> {
        self.views.iter().filter(|view| self.is_possible(view)).max_by_key(|view| view.head)
    }

    fn lag(&self, view: &View) -> u64 {
        self.newest().map_or(0, |newest| newest.head.0.saturating_sub(view.head.0))
    }

    fn head(&self, view: &View, slots_per_epoch: u64) -> Finding {
        let title = format!("head of {}", view.name);
        let slot = view.head;
        if !self.is_possible(view) {
            return Finding::probed(title, Level::Wrong, format!("slot {slot}, which is in the future"))
                .with_step("check the clocks on both machines");
        }

        let lag = self.lag(view);
        if let Some(newest) = self.newest()
            && lag >= BEHIND_SLOTS
        {
            let level = if lag >= FAR_BEHIND_SLOTS { Level::Wrong } else { Level::Poor };
            return Finding::probed(title, level, format!("slot {slot}, {lag} slots behind {}", newest.name))
                .with_step(Step::CatchUp);
        }

        let age = self.slot.0.saturating_sub(slot.0);
        if age >= FAR_BEHIND_SLOTS {
            let level = if age >= 2 * slots_per_epoch { Level::Wrong } else { Level::Poor };
            return Finding::probed(
                title,
                level,
                format!("slot {slot}, {age} slots behind the current slot"),
            )
            .with_step(Step::CompareWithExplorer);
        }
        Finding::probed(title, Level::Good, format!("slot {slot}"))
    }
}

fn checkpoints(views: &[&View], is_unsettled: bool) -> Finding {
    const TITLE: &str = "checkpoints";
    let mut sides: Vec<(Option<Checkpoints>, Vec<&str>)> = Vec::new();
    for view in views {
        match sides.iter_mut().find(|side| side.0 == view.checkpoints) {
            Some(side) => side.1.push(&view.name),
            None => sides.push((view.checkpoints, vec![&view.name])),
        }
    }

    let described = sides.iter().map(|(checkpoints, names)| {
        format!(
            "{} from {}",
            checkpoints.map_or("no attestation data".to_owned(), source_and_target),
            names.join(", ")
        )
    });
    let seen = described.collect::<Vec<_>>().join("; ");

    match sides.iter().filter(|side| side.0.is_some()).count() {
        1 if sides.len() == 1 => Finding::probed(TITLE, Level::Good, seen),
        0 | 1 => Finding::probed(TITLE, Level::Poor, seen)
            .with_step("check the log and load of the beacon node that returned no attestation data"),
        _ if is_unsettled => {
            Finding::probed(TITLE, Level::Poor, format!("the beacon nodes disagree: {seen}"))
                .with_step("the epoch has just started, so check again in a minute")
        }
        _ => Finding::probed(TITLE, Level::Wrong, format!("the beacon nodes disagree: {seen}"))
            .with_step(Step::SettleSplit),
    }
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
        let findings =
            ChainViews { slot: Slot(now), views: ('a'..='z').zip(nodes).map(view).collect() }.findings(32);
        findings
            .iter()
            .map(|Finding { title, level, help, .. }| format!("{level:?} {title}: {help}"))
            .collect()
    }

    #[test]
    fn a_head_behind_another_is_named_and_its_checkpoints_show_no_split() {
        assert_eq!(
            said(100, &[(90, Some(9)), (100, Some(1)), (99, Some(1))]),
            [
                "Wrong head of a: slot 90, 10 slots behind b. Check its execution client and peer count, even if it reports being synced",
                "Good head of b: slot 100",
                "Good head of c: slot 99",
                "Good checkpoints: source epoch 0 (0x00000000) and target epoch 3 (0x01010101) from b, c",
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
                .starts_with("Poor head of a: slot 95, 5 slots behind the current slot. Compare")
        );
        assert!(
            said(100, &[(36, None)])[0]
                .starts_with("Wrong head of a: slot 36, 64 slots behind the current slot")
        );
        assert_eq!(
            said(100, &[(u64::MAX, None), (100, None)])[..2],
            [
                "Wrong head of a: slot 18446744073709551615, which is in the future. Check the clocks on both machines",
                "Good head of b: slot 100",
            ]
        );
    }

    #[test]
    fn different_checkpoints_are_wrong_unless_the_epoch_has_just_begun() {
        assert_eq!(
            said(98, &[(98, Some(1)), (98, Some(2))])[2],
            "Wrong checkpoints: the beacon nodes disagree: source epoch 0 (0x00000000) and target epoch 3 (0x01010101) from a; source epoch 0 \
             (0x00000000) and target epoch 3 (0x02020202) from b. Read docs/operate/chain-splits.md before changing anything"
        );
        assert!(
            said(97, &[(97, Some(1)), (97, Some(2))])[2]
                .starts_with("Poor checkpoints: the beacon nodes disagree")
        );
        let silent = &said(98, &[(98, Some(1)), (98, None)])[2];
        assert!(silent.starts_with("Poor") && silent.contains("; no attestation data from b. "), "{silent}");
    }
}
