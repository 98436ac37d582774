//! Starts the thread of the post-quantum keys, once the node has any.

use custody::KeystoreDirectory;
use custody::pq_keys::{Call, Overview, PqKeeper, PqKeeperConfig, Reply};
use parking_lot::Mutex;
use store::names;
use tokio::task::block_in_place;

use crate::Config;

#[derive(Default)]
pub(super) struct PqKeys(Mutex<State>);

#[derive(Default)]
enum State {
    #[default]
    Unused,
    Running(PqKeeper),
    Closed,
}

impl PqKeys {
    pub(super) async fn call(&self, config: &Config, me: u8, call: Call) -> Reply {
        let reply = {
            let (mut state, root) = (self.0.lock(), config.data.path(names::PQ_KEYS));
            if matches!(*state, State::Unused) && root.is_dir() {
                let (passphrase, encrypts) =
                    (config.validator_keys_passphrase.clone(), block_in_place(|| needs_passphrase(config)));
                *state = State::Running(PqKeeper::start(PqKeeperConfig { root, me, passphrase, encrypts }));
            }

            match &*state {
                State::Running(keeper) => keeper.call(call),
                State::Unused => return Reply::Overview(Overview::default()),
                State::Closed => return Reply::Nothing,
            }
        };
        reply.await
    }

    pub(super) fn close(&self) {
        *self.0.lock() = State::Closed;
    }
}

/// The seeds are protected like the key shares. A passphrase that no keystore needs may be one that the operator has forgotten.
fn needs_passphrase(config: &Config) -> bool {
    config.validator_keys_passphrase.is_some()
        && KeystoreDirectory::read(&config.replaced_paths().keystores, None)
            .is_ok_and(|(found, _)| found.own_passwords().1 > 0)
}
