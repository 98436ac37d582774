//! A map that keeps only the first item received from each operator.

use std::collections::BTreeMap;

use qbft::PeerIndex;

/// A map with at most one item per operator. Only an operator's first item is kept.
#[derive(Clone, Debug)]
pub(crate) struct PerOperator<T>(BTreeMap<PeerIndex, T>);

impl<T> Default for PerOperator<T> {
    fn default() -> PerOperator<T> {
        PerOperator(BTreeMap::new())
    }
}

impl<T> PerOperator<T> {
    /// Stores the operator's item, unless there is one already.
    pub(crate) fn insert_if_absent(&mut self, from: PeerIndex, item: T) {
        self.0.entry(from).or_insert(item);
    }

    pub(crate) fn of(&self, peer: PeerIndex) -> Option<&T> {
        self.0.get(&peer)
    }

    pub(crate) fn of_mut(&mut self, peer: PeerIndex) -> Option<&mut T> {
        self.0.get_mut(&peer)
    }

    /// Iterates over all items in ascending order of operator index.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (PeerIndex, &T)> {
        self.0.iter().map(|(peer, item)| (*peer, item))
    }

    pub(crate) fn missing(&self, expected: impl IntoIterator<Item = PeerIndex>) -> Vec<PeerIndex> {
        expected.into_iter().filter(|peer| !self.0.contains_key(peer)).collect()
    }
}
