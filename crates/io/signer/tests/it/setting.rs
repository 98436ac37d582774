//! What the tests have in common.

use cluster::GroupKey;
use custody::{LedgerStore, Owner, SigningPermit, SqliteStore};
use eth::{PublicKeyBytes, Root};
use slashing::{Ledger, Request};

pub(crate) const NETWORK: Root = Root([7; 32]);

pub(crate) fn key(number: u8) -> GroupKey {
    GroupKey(PublicKeyBytes([number; 48]))
}

pub(crate) fn root(number: u8) -> Root {
    Root([number; 32])
}

/// A directory in memory, where a sync is fast, or on disk if there is none.
pub(crate) fn fast_directory() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a temporary directory")
}

pub(crate) fn signing_permit(request: Request) -> SigningPermit {
    let (directory, validators) = (fast_directory(), request.items.iter().map(|item| item.key).collect());
    let owner = Owner { genesis_validators_root: NETWORK, lock_hash: Root::ZERO, validators };
    let file = SqliteStore::create(&directory.path().join("ledger"), &owner).expect("a new ledger");
    let mut ledger = Ledger::open(file).expect("it loads");
    assert_eq!(ledger.permit(request.clone()).expect("the disk works").refused(), []);
    SqliteStore::permit_to_sign(&mut ledger, request).expect("it is open")
}
