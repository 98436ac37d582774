//! Tells an attestation's own loss from what the whole network has lost with it. The operators can mend only the former.

use beacon::client::AttestationReward;

/// The network shares the loss of a part of the reward if fewer of its validators have earned that part, in percent.
const USUAL_PERCENT: i64 = 80;

/// The source counts only if a block includes the attestation within so many slots.
pub(crate) const SOURCE_SLOTS: u64 = 5;

/// What an attestation has lost that the network has not. `empty_slots` follow its own slot without a block.
///
/// An ideal reward is its full amount times the share of the network that has earned it, while a penalty is the full amount. The head
/// has no penalty, but the same weight as the source.
pub(crate) fn own_loss(paid: &AttestationReward, ideal: &AttestationReward, empty_slots: u64) -> i64 {
    let mut lost = 0;
    if is_usual(ideal.target, paid.target.saturating_abs()) {
        lost += ideal.target - paid.target;
    }
    if is_usual(ideal.source, paid.source.saturating_abs()) && empty_slots < SOURCE_SLOTS {
        lost += ideal.source - paid.source;
    }
    if is_usual(ideal.head, ideal.source.max(paid.source.saturating_abs())) && empty_slots == 0 {
        lost += ideal.head - paid.head;
    }
    lost
}

fn is_usual(ideal: i64, full: i64) -> bool {
    ideal.saturating_mul(100) >= full.saturating_mul(USUAL_PERCENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lost(paid: [i64; 3], ideal: [i64; 3], empty_slots: u64) -> i64 {
        let [paid, ideal] = [paid, ideal].map(|[source, target, head]| AttestationReward {
            source,
            target,
            head,
            inactivity: 0,
        });
        own_loss(&paid, &ideal, empty_slots)
    }

    #[test]
    fn a_loss_is_the_clusters_own_unless_blocks_are_missing_or_the_network_has_it_too() {
        assert_eq!(lost([14, 26, 14], [14, 26, 14], 0), 0);
        assert_eq!(lost([14, 26, 0], [14, 26, 14], 0), 14);
        assert_eq!(lost([-14, -26, 0], [14, 26, 14], 0), 94);

        assert_eq!(lost([14, 26, 0], [14, 26, 14], 1), 0);
        assert_eq!(lost([-14, 26, 0], [14, 26, 14], 5), 0);
        assert_eq!(lost([14, 26, 0], [14, 26, 7], 0), 0);
        assert_eq!(lost([-14, -26, 0], [10, 18, 10], 0), 0);
    }
}
