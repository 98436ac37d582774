//! Post-quantum keys: their files, and the threads that make them and sign with them. The rules are in `threshold_xmss`.
//!
//! ```text
//!   pq-keys/dates.json     by the keeper: the latest date of any vote, and the note of a clean stop
//!   pq-keys/ID/            ID is the hash of the suggestion
//!     terms.json           by `approve` and `suggest`: what the operator has approved
//!     confirmed-code       by `pq-keys confirm`
//!     backed-up            by `backup`
//!     state.json           by the keeper: the public record, and the seeds
//!     progress.json        by the keeper, for the commands
//!     N.manifest, N.stock  by the keeper: the public stock of key N
//!     draft                by the keeper: the hashes of the batches, while they are made without a dealer
//!     N.vrf                by the keeper: the upper part of its VRF tree
//! ```
//!
//! The node's network process can open none of these.

mod dates_file;
mod directory;
mod disk;
mod outbox;
mod signer;
mod state_file;
mod thread;

pub use directory::{BACKED_UP, CeremonyDirectory, OwnKey, STATE};
pub use signer::{Bytes, News, SignCall, SignReply, SignRequest, Usable};
pub use thread::{Call, Overview, PqKeeper, PqKeeperConfig, Reply, Summary};
