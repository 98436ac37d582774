//! Separates lost attestation rewards into those caused by the cluster and those caused by network-wide problems, such as empty slots.
//! Operators can only fix the first kind.

use beacon::client::AttestationReward;

/// If less than this percentage of the network's validators earned an attestation's source, target or head reward, losing that reward is
/// put down to the network and not to the cluster.
const USUAL_PERCENT: i64 = 80;

/// An attestation earns the source reward only if it is included within this many slots.
pub(crate) const SOURCE_SLOTS: u64 = 5;

/// Returns the Gwei that an attestation lost, excluding losses caused by network-wide problems. A lost source, target or head reward is
/// excluded in two cases:
///
/// - Less than `USUAL_PERCENT` percent of the network earned that reward.
/// - Timely inclusion was impossible, because the `empty_slots` slots directly after the attestation's slot had no block.
///
/// The fraction of the network that earned a reward is computed as `ideal reward / penalty`. This works because the protocol scales the
/// reward by that fraction, but not the penalty. A missed head vote has no penalty, so the equally weighted source vote supplies the
/// divisor.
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
