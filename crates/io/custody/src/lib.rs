//! Holds a node's key shares and its slashing protection database, the *ledger*. This crate decides whether a key share may sign a message.
//!
//! How the parts fit together:
//!
//! - `Custody` runs the ledger and signs with the node's key shares. Other code sends it requests through a `CustodyHandle`. `Custody`
//!   signs a block or an attestation only if the ledger has recorded that message.
//! - The ledger is a `slashing::Ledger` on its own thread. It commits to a `SqliteStore`: one file, with one disk sync per commit.
//! - A `Keyring` holds decrypted keys and computes signatures. A `NodeKeyring` wraps a `Keyring` and hides its signing methods, so that the
//!   shares in it can sign only through `Custody`.
//! - A `Signer`, such as a remote signer, takes its messages as a `SigningOrder`. Blocks and attestations need a `SigningPermit` from the
//!   ledger. Exits, registrations and deposits need the operator's `Consent`. Other duty messages need neither.
//! - A `KeyCeremony` makes new key shares. Until the shares exist, the ceremony's inputs are kept in an encrypted `CeremonyJournal`. The
//!   `handover` module lets a ceremony set the last epoch in which the old shares may sign.
//! - `pq_keys` stores the seeds and the stock of post-quantum keys, and runs their ceremonies.
//! - `NodeShares` lets other crates move key shares between ceremonies, keystores and encrypted backups without seeing the secrets.
//!
//! **Never here:** this crate opens no socket and performs no duty. The slashing rules are in `slashing`, and the signature arithmetic is
//! in `bls`.
//!
//! The crate creates an empty ledger only when its caller explicitly requests one. No error or log line contains a secret.
//! `xtask/src/keys.rs` lists the files of other crates that see a secret key.
//!
//! Terms: the *ledger file* is the signing history on disk. The file's *owner* is the network and the cluster lock that it belongs to. A
//! *key share* is this node's part of a validator's *whole key*, which no node ever has. A *share bundle* is an encrypted backup of a
//! node's key shares.
//!
//! Read next: [`SigningOrder`], [`SigningPermit`] and [`Consent`]; then [`request`], [`Custody`], [`SqliteStore`] and the tables in
//! `ledger_file/schema.rs`; then [`Keyring`], [`Keystore`], [`NodeShares`] and [`KeyCeremony`].

#![warn(missing_docs, clippy::missing_errors_doc)]
#![deny(unsafe_code)]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "this crate needs a clock and threads"
)]

mod ceremony_journal;
mod consent;
pub mod durable;
mod envelope;
mod epoch_clock;
mod error;
mod full_keys;
mod handle;
pub mod handover;
mod key_ceremony;
mod keyring;
mod keystore;
mod ledger_file;
pub mod ledger_page;
mod ledger_thread;
mod node_keyring;
mod node_shares;
mod order;
mod owner;
mod permit;
pub mod pq_keys;
pub mod request;
mod share_export;
mod shares;
mod signer_error;

pub use ceremony_journal::{CeremonyJournal, Entry};
pub use consent::Consent;
pub use envelope::EnvelopeKey;
pub use epoch_clock::EpochClock;
pub use error::{Error, help};
pub use full_keys::FullKeys;
pub use handle::CustodyHandle;
pub use key_ceremony::KeyCeremony;
pub use keyring::{Keyring, OwnSignature};
pub use keystore::{
    Encryption, Keystore, KeystoreDirectory, KeystoreFault, LoadedKeystore, Passphrase, Protection,
    UrgentValidators, convert_directory, defined_fee_recipients, has_keystores, load_directory,
    load_directory_with, load_wanted, remove_key_cache, write_directory, write_directory_unless_stopped,
};
pub use ledger_file::{Owner, SqliteStore};
pub use node_keyring::NodeKeyring;
pub use node_shares::{NodeShares, RecoverySecret};
pub use order::{Message, NeedsAuthorization, NumberedSignature, OrderedMessage, Signer, SigningOrder};
pub use owner::Custody;
pub use permit::{LedgerStore, SigningPermit};
pub use share_export::{CombinedKeys, ExportError, ShareExport, combine_exports};
pub use shares::{SecretShare, ShareDirectory, share_keys};
pub use signer_error::SignerError;
