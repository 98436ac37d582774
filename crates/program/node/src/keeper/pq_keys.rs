//! Starts the threads of the post-quantum keys, once the node has any.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use cluster::GroupKey;
use custody::pq_keys::{Call, Overview, OwnKey, PqKeeper, PqKeeperConfig, Reply, SignCall, SignReply};
use custody::{Custody, EpochClock, KeystoreDirectory};
use eth::Spec;
use parking_lot::Mutex;
use store::names;
use tokio::task::block_in_place;

use crate::Config;

#[derive(Default)]
pub(super) struct PqKeys {
    opened: OnceLock<Opened>,
    state: Mutex<State>,
    /// The joining validators that the ledger knows.
    registered: Mutex<BTreeSet<GroupKey>>,
}

pub(super) struct Opened {
    pub(super) custody: Custody,
    pub(super) spec: Arc<Spec>,
    pub(super) me: u8,
    pub(super) operators: usize,
}

#[derive(Default)]
enum State {
    #[default]
    Unused,
    Running(PqKeeper),
    Closed,
}

impl PqKeys {
    /// Only the process that holds the ledger may use the keys' files.
    pub(super) fn open(&self, opened: Opened) {
        self.opened.get_or_init(|| opened);
    }

    pub(super) async fn own_keys(&self, config: &Config) -> Vec<OwnKey> {
        let keys = block_in_place(|| store::pq_keys::keys(&config.data));
        self.register(keys.iter()).await;
        keys
    }

    pub(super) async fn call(&self, config: &Config, call: Call) -> Reply {
        let Some(keeper) = self.keeper(config) else {
            let is_unused = self.opened.get().is_some() && matches!(*self.state.lock(), State::Unused);
            return if is_unused { Reply::Overview(Overview::default()) } else { Reply::Nothing };
        };

        let reply = keeper.call(call).await;
        if let Reply::Overview(overview) = &reply {
            self.register(overview.ceremonies.values().flat_map(|summary| &summary.keys)).await;
        }
        reply
    }

    pub(super) async fn sign(&self, config: &Config, call: SignCall) -> SignReply {
        match self.keeper(config).zip(self.opened.get()) {
            Some((keeper, opened)) => keeper.sign(call, &opened.custody, &opened.spec).await,
            None => SignReply::Nothing,
        }
    }

    pub(super) async fn close(&self) {
        let state = std::mem::replace(&mut *self.state.lock(), State::Closed);
        if let State::Running(keeper) = state {
            keeper.stop().await;
        }
    }

    fn keeper(&self, config: &Config) -> Option<PqKeeper> {
        let (opened, mut state) = (self.opened.get()?, self.state.lock());
        if matches!(*state, State::Unused)
            && let root = config.data.path(names::PQ_KEYS)
            && root.is_dir()
        {
            *state = State::Running(PqKeeper::start(PqKeeperConfig {
                root,
                me: opened.me,
                operators: opened.operators,
                clock: EpochClock::of(&opened.spec),
                passphrase: config.validator_keys_passphrase.clone(),
                encrypts: block_in_place(|| needs_passphrase(config)),
            }));
        }

        if let State::Running(keeper) = &*state { Some(keeper.clone()) } else { None }
    }

    /// After a failure, the next overview tries again.
    async fn register(&self, keys: impl Iterator<Item = &OwnKey>) {
        let joining =
            BTreeSet::from_iter(keys.filter(|key| key.joins_with.is_some()).map(|key| key.validator));
        let is_new = !joining.is_subset(&self.registered.lock());

        if let Some(opened) = self.opened.get().filter(|_| is_new)
            && opened.custody.register(joining.clone()).await
        {
            self.registered.lock().extend(joining);
        }
    }
}

/// The seeds are protected like the key shares. A passphrase that no keystore needs may be one that the operator has forgotten.
fn needs_passphrase(config: &Config) -> bool {
    config.validator_keys_passphrase.is_some()
        && KeystoreDirectory::read(&config.replaced_paths().keystores, None)
            .is_ok_and(|(found, _)| found.own_passwords().1 > 0)
}
