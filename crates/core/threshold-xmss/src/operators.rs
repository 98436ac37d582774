//! Which operator holds which seed. Operators are numbered from 0, as in the cluster lock.

pub const MIN_OPERATORS: usize = 2;
/// Two operators need a dealer, because each would see the other's shares.
pub const MIN_JOINT_OPERATORS: usize = 3;
/// Ten operators hold 84 seeds each for one key, and thirteen would hold 495.
pub const MAX_OPERATORS: usize = 10;

/// Names a seed by the operators who lack it, one bit for each. They are one fewer than a quorum, so only a quorum has all seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub(crate) struct SeedName(u16);

impl SeedName {
    /// All names of a cluster, in ascending order.
    pub(crate) fn all(operators: u8) -> impl Iterator<Item = SeedName> {
        let lacking = qbft::quorum(operators.into()) - 1;
        (0..1_u16 << operators).filter(move |bits| bits.count_ones() as usize == lacking).map(SeedName)
    }

    pub(crate) fn is_held_by(self, operator: u8) -> bool {
        self.0 >> operator & 1 == 0
    }

    /// Draws the seed if there is no dealer.
    pub(crate) fn first_holder(self) -> u8 {
        self.0.trailing_ones() as u8
    }

    pub(crate) fn to_bytes(self) -> [u8; 2] {
        self.0.to_be_bytes()
    }

    /// The seeds that `sender` holds and `receiver` lacks.
    pub(crate) fn between(operators: u8, sender: u8, receiver: u8) -> impl Iterator<Item = SeedName> {
        SeedName::all(operators).filter(move |name| name.is_held_by(sender) && !name.is_held_by(receiver))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_quorums_hold_all_seeds() {
        for operators in MIN_OPERATORS as u8..=MAX_OPERATORS as u8 {
            for group in 0..1_u16 << operators {
                let is_held =
                    |name: SeedName| (0..operators).any(|at| group >> at & 1 == 1 && name.is_held_by(at));
                let is_quorum = group.count_ones() as usize >= qbft::quorum(operators.into());
                assert_eq!(SeedName::all(operators).all(is_held), is_quorum, "{group:b} of {operators}");
            }
        }
    }
}
