//! The node of an operator who suggests or approves a change, with everything that a kind of change may ask of it.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, bail, ensure};
use cluster::{GroupKey, Lock, Roster};
use error_help::Explanation;
use qbft::PeerIndex;
use signer::ShareSigner;
use staking::chain_view::ChainView;
use staking::validator_status::Named;
use store::DataDirectory;

use super::pending_changes::PendingChanges;
use crate::arguments::Approver;
use crate::command::fee_recipient::Fees;
use crate::command::partials;
use crate::terminal;

pub(in crate::command) struct OpenedNode<'a> {
    pub(super) changes: PendingChanges<'a>,
    pub(super) settings: &'a Approver,
    chain: OnceCell<ChainView>,
}

impl<'a> OpenedNode<'a> {
    pub(in crate::command) fn open(settings: &'a Approver) -> anyhow::Result<OpenedNode<'a>> {
        Ok(OpenedNode { changes: PendingChanges::open(&settings.node)?, settings, chain: OnceCell::new() })
    }

    pub(in crate::command) fn lock(&self) -> &Lock {
        &self.changes.lock
    }

    pub(super) fn data(&self) -> DataDirectory {
        self.settings.node.data()
    }

    pub(super) fn me(&self) -> PeerIndex {
        self.changes.pool().me()
    }

    pub(super) fn roster(&self) -> &Roster {
        self.changes.roster(&self.settings.running)
    }

    pub(super) fn fees(&self) -> anyhow::Result<Fees<'_>> {
        Fees::read(&self.settings.node, self.lock())
    }

    /// Fetches the state of the chain from this operator's own beacon nodes, once.
    pub(super) fn chain(&self) -> anyhow::Result<&ChainView> {
        if let Some(chain) = self.chain.get() {
            return Ok(chain);
        }

        // Without `--beacon-node`, the URLs come from the settings that the node saves whenever it starts.
        let endpoints = self.settings.beacon.endpoints();
        ensure!(
            !endpoints.urls.is_empty(),
            "this node has no saved settings, so set its beacon node with --beacon-node"
        );

        let data = self.data();
        let fetch = ChainView::fetch(endpoints, self.lock(), &data);
        let chain = self.changes.runtime.block_on(terminal::waiting_for_chain(fetch))?;
        Ok(self.chain.get_or_init(|| chain))
    }

    /// Opens the signer for these validators. Peers attribute its signatures to this node's share number, so it must have those shares.
    pub(super) fn signer(&self, keys: impl Iterator<Item = GroupKey>) -> anyhow::Result<ShareSigner> {
        let (Approver { node, signing, .. }, keys) = (self.settings, Vec::from_iter(keys));
        let signer = self.changes.runtime.block_on(partials::signer(node, signing, self.lock(), &keys))?;

        ensure!(
            signer.index() == self.lock().share_index(&self.changes.key.public_key())?,
            Explanation::new(format!(
                "these key shares belong to {}, not to this node",
                cluster::OperatorName::of_share(signer.index().number())
            ))
            .help("set this node's keystore directory with --validator-keys-dir")
        );
        Ok(signer)
    }

    /// Returns each validator's position in the lock.
    pub(super) fn positions(&self) -> BTreeMap<GroupKey, u32> {
        self.lock().validators.iter().map(|validator| validator.group_key).zip(0..).collect()
    }

    pub(super) fn keys(&self, named: &[Named]) -> anyhow::Result<BTreeSet<GroupKey>> {
        let positions = self.positions();
        named.iter().map(|named| self.key_of(*named, &positions)).collect()
    }

    /// Only an index needs the chain.
    pub(super) fn key_of(
        &self,
        named: Named,
        positions: &BTreeMap<GroupKey, u32>,
    ) -> anyhow::Result<GroupKey> {
        match named {
            Named::Key(key) if positions.contains_key(&key) => Ok(key),
            Named::Key(key) => bail!("{key} is not a validator in this cluster; see `phalanx validators`"),
            Named::Index(index) => {
                let found = self.chain()?.validators.iter().find(|(_, one)| one.index == index);
                found.map(|(key, _)| *key).with_context(|| {
                    format!("no validator in this cluster has index {index}; see `phalanx validators`")
                })
            }
        }
    }
}
