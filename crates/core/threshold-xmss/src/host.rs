//! What a ceremony needs from the process that runs it.

use crate::pairing::Code;
use crate::record::Record;

/// The disk, the clock and the randomness of one ceremony. `key` is a validator's position in the plan.
///
/// After an error, drop the ceremony and load it again: its memory may be ahead of the disk.
pub trait Host {
    type Error;

    fn random(&mut self) -> [u8; 32];

    /// The wall clock, in Unix milliseconds.
    fn now_ms(&mut self) -> u64;

    /// The code that the operator has confirmed. The network process must be unable to change it.
    fn confirmed_code(&mut self) -> Option<Code>;

    /// Whether the operator has made a backup since the ceremony was complete.
    fn has_backup(&mut self) -> bool;

    /// Replaces record and secrets together, and returns once they are on disk.
    fn save(&mut self, record: &Record, secrets: &[u8]) -> Result<(), Self::Error>;

    /// Whatever the disk has, since the ceremony checks it.
    fn read_manifest(&mut self, key: usize) -> Option<Vec<u8>>;
    fn read_batch(&mut self, key: usize, number: u32) -> Option<Vec<u8>>;
    fn read_vrf_cache(&mut self, key: usize) -> Option<Vec<u8>>;

    /// The upper part of a VRF tree, which is public.
    fn write_vrf_cache(&mut self, key: usize, bytes: &[u8]) -> Result<(), Self::Error>;

    /// A crash may lose or damage what these two write, until `sync` has returned.
    fn write_manifest(&mut self, key: usize, bytes: &[u8]) -> Result<(), Self::Error>;
    fn write_batch(&mut self, key: usize, number: u32, bytes: &[u8]) -> Result<(), Self::Error>;
    fn sync(&mut self, key: usize) -> Result<(), Self::Error>;

    /// The *draft* has an entry of [`DRAFT_ENTRY_BYTES`](crate::DRAFT_ENTRY_BYTES) for each batch that was made without a dealer, at the
    /// place of its job. A crash may lose or damage any.
    fn read_draft(&mut self) -> Vec<u8>;
    fn write_draft(&mut self, job: u32, entry: &[u8]) -> Result<(), Self::Error>;
    fn delete_draft(&mut self) -> Result<(), Self::Error>;

    /// Deletes all manifests, batches and VRF caches.
    fn delete_stock(&mut self) -> Result<(), Self::Error>;
}
