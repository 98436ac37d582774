//! Derives sync committee rewards from the blocks' participation bits, so that the beacon node only has to compute them for one block per
//! epoch.
//!
//! In each block, a committee position earns a fixed amount if it signed, and loses that amount otherwise. The amount is constant within an
//! epoch.

use std::collections::BTreeMap;

use eth::ValidatorIndex;

/// The sync committee participation of the cluster's validators in one block, for computing their rewards. A validator may hold several
/// committee positions, so its value is the number of its positions that signed minus the number that did not.
pub(super) struct NetParticipation(BTreeMap<ValidatorIndex, i64>);

impl NetParticipation {
    /// For each of `members`, computes the number of its sync committee positions that signed in a block minus the number that did not.
    /// Returns `None` if the number of `bits` does not match the committee size.
    pub(super) fn of(
        members: &[ValidatorIndex],
        committee: &[ValidatorIndex],
        bits: &[bool],
    ) -> Option<NetParticipation> {
        let mut positions: BTreeMap<_, _> = members.iter().map(|member| (*member, 0)).collect();
        for (member, has_signed) in committee.iter().zip(bits) {
            positions.entry(*member).and_modify(|net| *net += if *has_signed { 1 } else { -1 });
        }
        if bits.len() == committee.len() { Some(NetParticipation(positions)) } else { None }
    }

    /// Returns each validator's sync committee reward for this block, in Gwei. Each of a validator's committee positions earns
    /// `position_gwei` if it signed, and loses that amount otherwise. So a reward can be negative.
    pub(super) fn rewards(&self, position_gwei: i64) -> BTreeMap<ValidatorIndex, i64> {
        self.0.iter().map(|(member, net)| (*member, net * position_gwei)).collect()
    }

    /// Works out how many Gwei one sync committee position earns for signing in this block, or loses for not signing. `reported` has each
    /// validator's reward according to the beacon node.
    ///
    /// The amount is one validator's reward divided by its net participation (positions that signed minus those that did not). This uses
    /// the first validator whose net participation is not zero. It skips `proposer`, whose figure may include the reward for proposing.
    ///
    /// Returns `None` unless recomputing all rewards from the amount gives exactly `reported`, including the proposer's entry.
    pub(super) fn position_gwei(
        &self,
        reported: &BTreeMap<ValidatorIndex, i64>,
        proposer: ValidatorIndex,
    ) -> Option<i64> {
        let (member, net) = self.0.iter().find(|(member, net)| **member != proposer && **net != 0)?;
        Some(reported.get(member)? / net).filter(|gwei| *gwei > 0 && self.rewards(*gwei) == *reported)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_counts_only_if_one_amount_explains_it() {
        let [one, two, other] = [1, 2, 9].map(ValidatorIndex);
        let of = |bits: &[bool]| NetParticipation::of(&[one, two], &[one, other, two, one], bits);
        let positions = of(&[true, true, false, true]).expect("a bit for each seat");
        for (reported, expected) in [([14, -7], Some(7)), ([15, -7], None), ([14, 7], None), ([0, 0], None)] {
            assert_eq!(
                positions.position_gwei(&[one, two].into_iter().zip(reported).collect(), other),
                expected
            );
        }
        let only_proposer = of(&[true, true, true, false]).expect("a bit for each seat");
        assert_eq!(only_proposer.position_gwei(&only_proposer.rewards(7), two), None);
        assert!(of(&[true]).is_none());
    }
}
