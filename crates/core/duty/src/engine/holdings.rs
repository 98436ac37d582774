//! Counts what the engine keeps in memory.

use super::Engine;

/// Counts of what the duty engine keeps in memory, such as consensus values and partial signatures. All are bounded by unexpired duties ×
/// peers × validators.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Holdings {
    pub epochs: usize,
    pub agreements: usize,
    /// The number of consensus values (candidate data to sign, such as blocks) stored for all duties.
    pub values: usize,
    /// The total encoded size, in bytes, of the consensus values (candidate data to sign, such as blocks) stored for all duties.
    pub bytes: usize,
    /// The number of duties for which the engine is holding partial signatures.
    pub collections: usize,
    /// The total number of partial signatures that the engine is holding.
    pub partials: usize,
    /// The number of validator client requests that are waiting for a response.
    pub requests: usize,
    /// The number of worker jobs in progress, such as verifying or combining signatures.
    pub jobs: usize,
    /// The number of stored peer watermarks, one for each validator and peer. A watermark holds the highest epochs and slots that the peer
    /// has signed.
    pub peer_watermarks: usize,
}

impl Engine {
    /// Returns counts of the items that the engine currently keeps in memory.
    pub fn holdings(&self) -> Holdings {
        let mut holdings = Holdings {
            epochs: self.schedule.len(),
            requests: self.duties.requests() + self.selections.len(),
            jobs: self.jobs.len(),
            peer_watermarks: self.guards.rollback.watermark_count(),
            ..Holdings::default()
        };
        for (_, state) in self.duties.iter() {
            if let Some(agreement) = &state.agreement {
                holdings.agreements += 1;
                holdings.values += agreement.values.iter().count();
                holdings.bytes += agreement.values.iter().map(|value| value.bytes.len()).sum::<usize>();
            }
            holdings.collections += usize::from(!state.signatures.is_empty());
            holdings.partials += state.signatures.len();
        }
        holdings
    }
}
