//! Predicts which sync committee members are selected as aggregators. This needs the validators' full secret keys.

use std::collections::{BTreeMap, BTreeSet};

use bls::SecretKey;
use eth::{
    Container, DomainType, SignatureBytes, Slot, Spec, SubcommitteeIndex, SyncAggregatorSelectionData,
    ValidatorIndex, is_sync_committee_aggregator, signing_root,
};

/// Returns the slot's sync committee aggregators, by subcommittee. `positions` lists the whole committee in position order, and `keys`
/// holds the validators' full secret keys.
pub(super) fn contributors(
    spec: &Spec,
    slot: Slot,
    positions: &[ValidatorIndex],
    keys: &[SecretKey],
) -> BTreeMap<SubcommitteeIndex, BTreeSet<ValidatorIndex>> {
    let size = spec.preset.sync_subcommittee_size() as usize;
    let subcommittees = (0..).map(SubcommitteeIndex).zip(positions.chunks(size));
    let selected = subcommittees.map(|(subcommittee, members)| {
        let members: BTreeSet<ValidatorIndex> = members.iter().copied().collect();
        let is_selected = |member: &ValidatorIndex| {
            is_sync_committee_aggregator(
                spec.preset,
                &proof(spec, slot, subcommittee, &keys[member.0 as usize]),
            )
        };
        (subcommittee, members.into_iter().filter(is_selected).collect())
    });
    selected.collect()
}

fn proof(spec: &Spec, slot: Slot, subcommittee: SubcommitteeIndex, key: &SecretKey) -> SignatureBytes {
    let object = SyncAggregatorSelectionData { slot, subcommittee_index: subcommittee }.root();
    let domain = spec.domain(DomainType::SyncCommitteeSelectionProof, spec.epoch_of(slot));
    let root = signing_root(object, domain);
    SignatureBytes(key.sign(root.as_bytes()).to_bytes())
}

#[cfg(test)]
mod tests {
    use eth::Preset;

    use super::*;
    use mockchain::ChainConfig;
    use mockchain::interop_key;

    fn positions(preset: Preset) -> Vec<ValidatorIndex> {
        (0..preset.sync_committee_size()).map(|position| ValidatorIndex(position % 6)).collect()
    }

    fn keys() -> Vec<SecretKey> {
        (0..6).map(interop_key).collect()
    }

    #[test]
    fn small_subcommittees_select_all_members() {
        let spec = ChainConfig::interop(Preset::Minimal, 3000, 0, 6).spec();
        let selected = contributors(&spec, Slot(5), &positions(Preset::Minimal), &keys());
        assert_eq!(selected.len(), 4);
        assert!(selected.values().all(|members| members.len() == 6), "each has eight seats, for six");
    }

    #[test]
    fn large_subcommittees_select_few_members_and_others_in_each_slot() {
        let spec = ChainConfig::interop(Preset::Mainnet, 3000, 0, 6).spec();
        let count = |slot| -> usize {
            contributors(&spec, Slot(slot), &positions(Preset::Mainnet), &keys())
                .values()
                .map(BTreeSet::len)
                .sum()
        };
        let counts: Vec<usize> = (1..=8).map(count).collect();
        assert!((8..48).contains(&counts.iter().sum::<usize>()), "one in eight of 192: {counts:?}");
        assert!(counts.windows(2).any(|pair| pair[0] != pair[1]), "{counts:?}");
    }
}
