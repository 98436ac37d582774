//! Sets of operators. A term of a shared value is named by the set of operators who lack it.

use std::fmt;

/// The fewest operators of a cluster. Among three, a term has only two holders, so one liar can make its peers open different codewords.
pub const MIN_OPERATORS: usize = 4;
/// The most operators of a cluster. Seven could never replace a lost one, because with two faults the terms of a mask's change leak.
pub const MAX_OPERATORS: usize = 6;

/// A set of operators, whose indices start at 0.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct OperatorSet(u16);

impl OperatorSet {
    /// The set of these operators, unless an index is [`MAX_OPERATORS`] or more.
    pub fn new(operators: impl IntoIterator<Item = usize>) -> Option<OperatorSet> {
        let mut set = OperatorSet::default();
        for operator in operators {
            if operator >= MAX_OPERATORS {
                return None;
            }
            set = set.with(operator);
        }
        Some(set)
    }

    /// All operators of a cluster of this size.
    pub(crate) fn all(operators: usize) -> OperatorSet {
        OperatorSet((1 << operators) - 1)
    }

    pub(crate) fn with(self, operator: usize) -> OperatorSet {
        OperatorSet(self.0 | (1 << operator))
    }

    pub(crate) fn without(self, operator: usize) -> OperatorSet {
        OperatorSet(self.0 & !(1 << operator))
    }

    pub(crate) fn minus(self, other: OperatorSet) -> OperatorSet {
        OperatorSet(self.0 & !other.0)
    }

    /// Whether the operator is in the set.
    pub fn contains(self, operator: usize) -> bool {
        operator < MAX_OPERATORS && self.0 & (1 << operator) != 0
    }

    /// The number of operators in the set.
    pub fn count(self) -> usize {
        self.0.count_ones() as usize
    }

    /// The operators in ascending order.
    pub fn iter(self) -> impl Iterator<Item = usize> {
        (0..MAX_OPERATORS).filter(move |operator| self.contains(*operator))
    }

    /// The subsets with `size` operators, in ascending order.
    pub(crate) fn subsets(self, size: usize) -> Vec<OperatorSet> {
        let candidates = (0..=self.0).map(OperatorSet);
        candidates.filter(|subset| subset.count() == size && self.includes(*subset)).collect()
    }

    pub(crate) fn includes(self, other: OperatorSet) -> bool {
        other.0 & !self.0 == 0
    }

    /// The set as a part of a label.
    pub(crate) fn to_bytes(self) -> [u8; 2] {
        self.0.to_le_bytes()
    }
}

impl fmt::Debug for OperatorSet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_set().entries(self.iter()).finish()
    }
}
