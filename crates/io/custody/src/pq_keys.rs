//! Post-quantum keys: their files, and the thread that runs their ceremonies. The rules are in `threshold_xmss`.
//!
//! ```text
//!   pq-keys/ID/            ID is the hash of the suggestion
//!     terms.json           by `approve` and `suggest`: what the operator has approved
//!     confirmed-code       by `pq-keys confirm`
//!     backed-up            by `backup`
//!     state.json           by the keeper: the public record, and the seeds
//!     progress.json        by the keeper, for the commands
//!     N.manifest, N.stock  by the keeper: the public stock of key N
//! ```
//!
//! The node's network process can open none of these.

mod directory;
mod disk;
mod state_file;
mod thread;

pub use directory::{BACKED_UP, CeremonyDirectory, STATE};
pub use thread::{Call, Overview, PqKeeper, PqKeeperConfig, Reply, Summary};
