//! Merges the nodes' slashing protection histories for `phalanx combine`, which reconstructs full validator keys from the nodes' key
//! shares.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::bail;
use cluster::{GroupKey, Lock};
use custody::SqliteStore;
use eth::{Epoch, Root};
use slashing::{Interchange, Ledger, MemoryStore, Strategy};
use store::{ledger_setup, names};

/// The validators' signing history, merged from all nodes.
pub(super) struct Known {
    /// The validators' slashing protection history, merged from all the given nodes. `None` if no node has recorded a signature.
    pub(super) history: Option<Interchange>,
    /// If a resharing has replaced the key shares being combined, the last epoch in which they could sign. The merged slashing protection
    /// history then lacks whatever the newer shares have signed. `None` if no resharing is recorded.
    pub(super) replaced_after: Option<Epoch>,
}

/// Collects the highest signed epochs and slots from all nodes' ledgers, and from their signing history files that are not imported yet.
///
/// Each signature was recorded by a threshold of nodes, so any `n - threshold + 1` ledgers together contain every signature. Warns if there
/// are fewer. A missing ledger does not prove that a node never signed, because its directory may have been copied before the first start.
pub(super) fn of_nodes(lock: &Lock, nodes: &[PathBuf]) -> anyhow::Result<Known> {
    let ledgers: Vec<PathBuf> =
        nodes.iter().map(|node| node.join(names::LEDGER)).filter(|path| path.exists()).collect();
    warn_of_unseen(lock, ledgers.len())?;
    let mut known = Vec::new();
    let mut replaced_after = None;
    for ledger in &ledgers {
        let ledger = Ledger::open(SqliteStore::open_unowned(ledger)?)?;
        replaced_after = replaced_after.or(ledger.handover().map(|handover| handover.last_epoch));
        known.push(ledger.export());
    }
    for declared in nodes.iter().map(|node| node.join(names::SIGNING_HISTORY)).filter(|it| it.exists()) {
        known.push(ledger_setup::read_history(&declared)?);
    }
    // Declarations without signatures add nothing, and may name no network.
    known.retain(has_signed);
    Ok(Known { history: highest(lock, known)?, replaced_after })
}

fn has_signed(history: &Interchange) -> bool {
    history.data.iter().any(|it| !it.signed_blocks.is_empty() || !it.signed_attestations.is_empty())
}

fn warn_of_unseen(lock: &Lock, ledgers: usize) -> anyhow::Result<()> {
    let nodes = lock.definition.operators.len();
    let threshold = usize::try_from(lock.definition.threshold)?;
    let missing = (nodes + 1).saturating_sub(threshold + ledgers);
    if missing > 0 {
        eprintln!(
            "WARNING: found slashing protection databases for only {ledgers} of {nodes} nodes, so the signing history may be \
             incomplete. If any node has ever started, add the directories of {missing} more nodes that ran, or wait two epochs after the \
             last node stopped before you sign anything with these keys."
        );
    }
    Ok(())
}

/// Merges the signing histories in `known` into a minimal history with one entry per validator. The entry's epochs and slot are at least as
/// high as any in the inputs for that validator.
fn highest(lock: &Lock, mut known: Vec<Interchange>) -> anyhow::Result<Option<Interchange>> {
    if known.is_empty() {
        return Ok(None);
    }
    let roots = known.iter().map(|history| history.metadata.genesis_validators_root);
    let networks: BTreeSet<Root> = roots.filter(|root| !root.is_zero()).collect();
    if networks.len() > 1 {
        bail!(
            "the signing histories are for different networks, so these nodes are not from the same cluster"
        );
    }
    let network = networks.first().copied().unwrap_or(Root::ZERO);
    let mut ledger = Ledger::open(MemoryStore::new(network))?;
    let keys: Vec<GroupKey> = lock.validators.iter().map(|validator| validator.group_key).collect();
    ledger.register(keys)?;
    for history in &mut known {
        history.metadata.genesis_validators_root = network;
        ledger.import(history, Strategy::Minimal)?;
    }
    Ok(Some(ledger.export()))
}
