//! Makes sure that `phalanx fleet suggest validators` gives a key to one cluster only. Two clusters with one key would get it slashed.

use std::collections::BTreeSet;

use anyhow::{Context, bail, ensure};
use cluster::GroupKey;
use error_help::Explanation;

use crate::arguments::{ExistingKeys, FleetChoice, InviteFlags};
use crate::command::changes::OpenedNode;
use crate::command::changes::kinds::import::{OpenedKeys, present_and_expected};

/// Opens the keystores. Fails unless `choice` selects one cluster, and no other cluster of the fleet has or expects one of the keys.
///
/// `all` has the settings of every cluster's node.
pub(super) fn open_keys(
    existing: &ExistingKeys,
    choice: &FleetChoice,
    all: Vec<(String, anyhow::Result<InviteFlags>)>,
) -> anyhow::Result<OpenedKeys> {
    let [chosen] = &choice.clusters[..] else {
        bail!(
            Explanation::new("a validator can only run in one cluster")
                .help("Name exactly one with --clusters")
        )
    };
    let opened = OpenedKeys::open(existing)?;
    let keys: BTreeSet<GroupKey> = opened.validators().collect();

    for (name, settings) in all.into_iter().filter(|(name, _)| name != chosen) {
        let taken =
            settings.and_then(|flags| Ok(present_and_expected(&OpenedNode::open(&flags.common.approver)?)));
        let taken = taken.with_context(|| format!("cannot check whether {name} already has these keys"))?;

        let shared = keys.intersection(&taken).map(ToString::to_string).collect::<Vec<_>>().join(", ");
        ensure!(
            shared.is_empty(),
            Explanation::new(format!("{name} already has or is importing {shared}"))
                .help("Remove the validators from that cluster first")
        );
    }
    Ok(opened)
}
