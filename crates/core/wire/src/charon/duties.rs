//! The encodings of consensus values and signed objects, grouped by duty (docs/protocol/wire.md 4.7 and 5.2).

pub(super) mod aggregator;
pub(super) mod attester;
pub(super) mod exit;
pub(super) mod payload;
pub(super) mod proposer;
pub(super) mod sync_committee;
