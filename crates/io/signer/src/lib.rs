//! Remote signers, the choice among a node's signers, and the cluster's public keys.
//!
//! ```text
//!   custody::SigningOrder ──► Signers ──┬──► custody              key shares in this process
//!                                │      └──► RemoteSigner         key shares elsewhere
//!                                ▼
//!                           Assignment                            who has which share, for monitoring
//! ```
//!
//! [`Signers`] asks the signers of a validator in turn. Commands sign exits, deposits and registrations with a [`ShareSigner`].
//! [`KeyTable`] has the cluster's public keys, and verifies and combines partial signatures with them.
//!
//! Never here: a secret key or the decision what may be signed (`custody`), the arithmetic of signatures (`bls`), sockets but those to a
//! remote signer.
//!
//! Read next: [`Signers`], then [`RemoteSigner`].

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_types, reason = "this crate does I/O and needs a clock")]

mod assignment;
mod key_table;
mod remote;
mod share_signer;
mod signers;

pub use assignment::{Assignment, VALIDATOR_CLIENT};
pub use key_table::{KeyTable, TrustedSignature, ValidatorKeys, batch_seed};
pub use remote::{GloasSupport, RemoteKeys, RemoteSigner, RemoteSignerConfig};
pub use share_signer::{ShareSigner, ShareSources};
pub use signers::Signers;
