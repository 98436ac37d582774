//! Invariants about slashing: no slashable signatures are released, and none can be completed.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Root};
use slashing::{Permit, Request, Signable};

use super::invariant::{Invariant, Verdict, ensure};

/// A vote or a block, and its signing root.
pub(crate) type Signature = (Signable, Root);

/// All votes and blocks that honest nodes released, across all restarts.
#[derive(Debug, Default)]
pub(crate) struct Released {
    permitted: BTreeMap<(usize, GroupKey, Root), Signable>,
    by_validator: BTreeMap<GroupKey, BTreeMap<Signature, BTreeSet<usize>>>,
}

impl Released {
    pub(crate) fn permitted(&mut self, node: usize, permit: &Permit) {
        let granted = permit.granted().iter();
        self.permitted.extend(granted.map(|item| ((node, item.key, item.signing_root), item.what)));
    }

    /// A node releases a signature. It must be permitted, and not slashable with any other that can still be completed.
    pub(crate) fn release(
        &mut self,
        node: usize,
        key: GroupKey,
        new: Signature,
        could_complete: impl Fn(&BTreeSet<usize>) -> bool,
    ) -> Verdict {
        let (what, root) = new;
        let is_permitted = self.permitted.contains_key(&(node, key, root));
        ensure(is_permitted, Invariant::ReleasedIsPermitted, || format!("node {node} released {what:?}"))?;
        let releases = self.by_validator.entry(key).or_default();
        releases.entry(new).or_default().insert(node);
        let newcomers = &releases[&new];
        for (known, nodes) in releases.iter().filter(|(known, _)| are_slashable(**known, new)) {
            ensure(!nodes.contains(&node), Invariant::NothingSlashableIsReleased, || {
                format!("node {node} signed {known:?} and {new:?}")
            })?;
            let both = could_complete(nodes) && could_complete(newcomers);
            ensure(!both, Invariant::NothingSlashableCanBeCompleted, || {
                format!(
                    "{known:?} of nodes {nodes:?} and {new:?} of nodes {newcomers:?} can both be completed"
                )
            })?;
        }
        Ok(())
    }

    /// A ledger must refuse every item that is slashable together with a released signature.
    pub(crate) fn consulted(
        &self,
        node: usize,
        request: &Request,
        objects: impl Fn(usize) -> bool,
    ) -> Verdict {
        for (place, item) in request.items.iter().enumerate() {
            let new = (item.what, item.signing_root);
            let mut of_node = self.of_node(node, &item.key);
            let clash = of_node.find(|known| are_slashable(*known, new));
            ensure(clash.is_none() || objects(place), Invariant::LedgerHasEverySignature, || {
                format!("node {node} signed {clash:?} and would sign {new:?}")
            })?;
        }
        Ok(())
    }

    /// Whether any ledger recorded a vote of the validator for that target with another root than these.
    pub(crate) fn has_voted_otherwise(&self, key: &GroupKey, epoch: Epoch, roots: &BTreeSet<Root>) -> bool {
        self.permitted.iter().any(|((_, of, root), what)| {
            let is_of_epoch = matches!(what, Signable::Attestation { target, .. } if *target == epoch);
            of == key && is_of_epoch && !roots.contains(root)
        })
    }

    pub(crate) fn of_node(&self, node: usize, key: &GroupKey) -> impl Iterator<Item = Signature> {
        let releases = self.by_validator.get(key).into_iter().flatten();
        releases.filter(move |(_, nodes)| nodes.contains(&node)).map(|(signature, _)| *signature)
    }

    pub(crate) fn all_of_node(&self, node: usize) -> impl Iterator<Item = (GroupKey, Signature)> {
        let keys = self.by_validator.keys();
        keys.flat_map(move |key| self.of_node(node, key).map(|signature| (*key, signature)))
    }
}

pub(crate) fn are_slashable((a, a_root): Signature, (b, b_root): Signature) -> bool {
    match (a, b) {
        (Signable::Block { slot: a }, Signable::Block { slot: b }) => a == b && a_root != b_root,
        (
            Signable::Attestation { source: a_source, target: a_target },
            Signable::Attestation { source: b_source, target: b_target },
        ) => {
            let is_double = a_target == b_target && a_root != b_root;
            let surrounds = a_source < b_source && b_target < a_target;
            let is_surrounded = b_source < a_source && a_target < b_target;
            is_double || surrounds || is_surrounded
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::fake::key;

    const ONE: Signature = (Signable::Block { slot: eth::Slot(7) }, Root([1; 32]));
    const OTHER: Signature = (Signable::Block { slot: eth::Slot(7) }, Root([2; 32]));

    fn permitted(nodes: usize) -> Released {
        let mut released = Released::default();
        for (node, (what, root)) in (0..nodes).flat_map(|node| [(node, ONE), (node, OTHER)]) {
            released.permitted.insert((node, key(1), root), what);
        }
        released
    }

    fn broken(verdict: Verdict) -> Option<Invariant> {
        verdict.err().map(|violation| violation.invariant)
    }

    #[test]
    fn a_node_that_signs_two_blocks_of_a_slot_is_found() {
        let mut released = permitted(1);
        assert_eq!(released.release(0, key(1), ONE, |_| false), Ok(()));
        assert_eq!(released.release(0, key(1), ONE, |_| false), Ok(()), "the same again");
        let verdict = released.release(0, key(2), OTHER, |_| false);
        assert_eq!(broken(verdict), Some(Invariant::ReleasedIsPermitted));
        let verdict = released.release(0, key(1), OTHER, |_| false);
        assert_eq!(broken(verdict), Some(Invariant::NothingSlashableIsReleased));
    }

    #[test]
    fn two_blocks_that_could_both_be_completed_are_found() {
        let mut released = permitted(4);
        // One liar can sign both.
        let could_complete = |nodes: &BTreeSet<usize>| nodes.len() + 1 >= 3;
        for (node, what) in [(0, ONE), (1, ONE), (2, OTHER)] {
            assert_eq!(released.release(node, key(1), what, could_complete), Ok(()));
        }
        let verdict = released.release(3, key(1), OTHER, could_complete);
        assert_eq!(broken(verdict), Some(Invariant::NothingSlashableCanBeCompleted));
    }

    #[test]
    fn a_ledger_that_permits_a_slashable_block_is_found() {
        let mut released = permitted(1);
        released.release(0, key(1), ONE, |_| false).expect("nothing is wrong yet");
        let duty = slashing::DutyId { slot: eth::Slot(7), kind: OTHER.0.kind() };
        let items = vec![slashing::Item { key: key(1), what: OTHER.0, signing_root: OTHER.1 }];
        let request = Request { duty, items };
        assert_eq!(released.consulted(0, &request, |_| true), Ok(()));
        let verdict = released.consulted(0, &request, |_| false);
        assert_eq!(broken(verdict), Some(Invariant::LedgerHasEverySignature));
    }
}
