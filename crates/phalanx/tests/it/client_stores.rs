//! A validator client's own wallet or database is refused with the command that exports it.

use std::fs;
use std::path::Path;

use store::client_stores::ClientStore;

use crate::documents::document;
use crate::program::{finish, node_directory, phalanx, slashing};

fn write(path: &Path, content: &str) {
    fs::create_dir_all(path.parent().expect("a directory")).expect("created");
    fs::write(path, content).expect("written");
}

#[test]
fn a_clients_database_is_refused_with_its_export_command_which_the_manual_lists() {
    let (place, manual) = (node_directory(), document("keys.md"));
    let files = [
        "lighthouse/validators/slashing_protection.sqlite",
        "lodestar/validator-db/000003.log",
        "nimbus/validators/slashing_protection.sqlite3",
        "prysm/direct/validator.db",
        "teku/validator/slashprotection/b845.yml",
    ];

    for (store, file) in ClientStore::ALL.into_iter().zip(files) {
        assert!(manual.contains(store.export), "{}", store.client);
        write(&place.path().join(file), "SQLite format 3\0");

        for named in Path::new(file).ancestors().filter_map(Path::to_str).filter(|named| !named.is_empty()) {
            let named = place.path().join(named);
            slashing(place.path(), &["import", named.to_str().expect("text")])
                .refused(&[store.client, store.export]);
        }
    }
}

#[test]
fn prysms_wallet_is_refused_with_its_export_command() {
    let place = tempfile::tempdir().expect("a directory");
    let file = "wallet/direct/accounts/all-accounts.keystore.json";
    write(&place.path().join(file), "{}");

    let address = "0x1111111111111111111111111111111111111111";
    for named in Path::new(file).ancestors().filter_map(Path::to_str).filter(|named| !named.is_empty()) {
        let line = format!(
            "create cluster --network hoodi --nodes 4 --split-existing-keys --split-keys-dir {named} --no-signing-history \
             --fee-recipient-addresses {address} --withdrawal-addresses {address} --cluster-dir cluster"
        );
        finish(phalanx().current_dir(place.path()).args(line.split(' ')))
            .refused(&["Prysm", "accounts backup"]);
    }
}
