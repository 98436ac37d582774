//! Key shares, and the ledger's file.
//!
//! A [`Signer`] signs what a [`SigningOrder`] names: [`Keyring`] in this process, [`RemoteSigner`] elsewhere. Blocks and
//! attestations get into an order only with a [`SigningPermit`]. Commands sign exits, deposits and registrations with a [`ShareSigner`],
//! which needs a [`Consent`].
//!
//! ```text
//!   slashing::Ledger ──commit──► SqliteStore ──► one SQLite file, one sync, then
//!         │                                      Ok: it survives power loss
//!         ▼
//!      Permit ──► SigningOrder ──► Signer::sign ──► partial signatures
//!                                      ▲
//!   keystores, Passphrase ────── load_directory   EIP-2335: scrypt or PBKDF2, AES-CTR
//!
//!   dkg::Ceremony's inputs ──► CeremonyJournal     encrypted, until the keys are made
//! ```
//!
//! [`Signers`] asks the signers of a validator in turn. [`KeyTable`] has the cluster's public keys, and verifies and
//! combines partial signatures with them.
//!
//! Never here: slashing rules (`slashing`), the arithmetic of signatures (`bls`), sockets but those to a remote signer, an
//! empty ledger without a request, a secret in an error or a log line.
//!
//! Words: the *ledger file* is the signing history on disk; its *owner* the network and lock that a node runs; a *key
//! share* is this node's part of a validator's key; the *whole key* is what no node ever has.
//!
//! Read next: [`SqliteStore`] and the tables in `ledger_file/schema.rs`, then [`Keystore`] and [`Keyring`].

#![deny(unsafe_code)]
#![allow(clippy::disallowed_types, reason = "this crate does I/O and needs a clock")]

mod assignment;
mod ceremony_journal;
mod consent;
mod error;
mod key_table;
mod keyring;
mod keystore;
mod ledger_file;
mod order;
mod permit;
mod remote;
mod share_signer;
mod signer_error;
mod signers;

pub use assignment::{Assignment, VALIDATOR_CLIENT};
pub use ceremony_journal::{CeremonyJournal, Entry};
pub use consent::Consent;
pub use error::{Error, remedy};
pub use key_table::{KeyTable, OwnSignature, ValidatorKeys, batch_seed};
pub use keyring::Keyring;
pub use keystore::{
    Keystore, KeystoreDirectory, KeystoreFault, LoadedKeystore, Passphrase, Protection, convert_directory,
    has_keystores, load_directory, load_directory_with, write_directory, write_directory_unless,
};
pub use ledger_file::{Owner, SqliteStore};
pub use order::{Message, NeedsProof, OrderedMessage, Signer, SigningOrder};
pub use permit::{LedgerStore, SigningPermit};
pub use remote::{RemoteKeys, RemoteSigner, RemoteSignerConfig};
pub use share_signer::{Share, ShareSigner, ShareSources};
pub use signer_error::SignerError;
pub use signers::Signers;
