//! Remote signers, failover between a node's signers, and the cluster's public keys.
//!
//! ```text
//!   custody::SigningOrder ──► Signers ──┬──► custody              key shares in this process
//!                                │      └──► RemoteSigner         key shares elsewhere
//!                                ▼
//!                           Assignment                            who has which share, for monitoring
//! ```
//!
//! [`Signers`] tries a validator's signers in turn. Commands sign exits, deposits and registrations with a [`ShareSigner`]. [`KeyTable`]
//! holds the cluster's public keys, and uses them to verify and combine partial signatures.
//!
//! Never here: secret keys or the decision on what may be signed (`custody`), signature arithmetic (`bls`), or any socket except to a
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
pub use remote::{ForkSupport, RemoteKeys, RemoteSigner, RemoteSignerConfig};
pub use share_signer::{ShareSigner, ShareSources};
pub use signers::Signers;
