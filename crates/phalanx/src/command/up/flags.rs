//! Reports flags of `phalanx up` that cannot be used, or that have no effect at the node's current stage.

use std::collections::BTreeSet;

use anyhow::ensure;
use store::names;

use super::invitation;
use crate::arguments::{Run, Up};
use crate::settings::Settings;

/// Flags of `phalanx up` that only the creator of a new cluster can set. The creator also chooses the withdrawal addresses and the network,
/// but those two flags are handled separately.
const CLUSTER_FLAGS: [&str; 8] = [
    "nodes",
    "threshold",
    "num-validators",
    "name",
    "fee-recipient-addresses",
    "target-gas-limit",
    "compounding",
    "deposit-amounts",
];

pub(super) fn require_usable(Run { node, p2p_tcp_address, .. }: &Run) -> anyhow::Result<()> {
    let is_inside = |path: &std::path::Path, name| {
        std::path::absolute(path).ok() == std::path::absolute(node.data_dir.join(name)).ok()
    };
    ensure!(
        is_inside(&node.lock_file, names::LOCK) && is_inside(&node.private_key_file, names::PRIVATE_KEY),
        "--lock-file and --private-key-file only apply to `phalanx run`; use --data-dir instead"
    );
    let has_ports = p2p_tcp_address.iter().all(|address| address.port() != 0);
    ensure!(has_ports, "--p2p-tcp-address cannot use port 0, because the other nodes need to know the port");
    Ok(())
}

/// Adds a warning to `settings` for each flag that an invited operator has set, but that only the cluster's creator can use. Such flags
/// have no effect.
pub(super) fn warn_of_cluster_flags(arguments: &Up, settings: &mut Settings) {
    if !arguments.new && arguments.cluster.withdrawal_addresses.is_empty() {
        let given = CLUSTER_FLAGS.iter().filter_map(|flag| settings.given(flag));
        let warnings: Vec<_> = given
            .map(|flag| {
                format!("{flag} has no effect without --new: the cluster's creator sets the configuration")
            })
            .collect();
        settings.warnings.extend(warnings);
    }
}

/// Warns about flags that only matter when a cluster is created, such as `--nodes`, if the node already has its keys. The node starts
/// anyway, because it may have duties. Values that match the existing cluster cause no warning, so the original `phalanx up` command can be
/// rerun.
pub(super) fn warn_of_late(arguments: &Up, settings: &mut Settings) {
    // The word is not repeated: it may be a secret, or a part of one.
    if arguments.invitation.is_some() && invitation::named(arguments).is_some_and(|named| named.is_err()) {
        let warning = "ignoring an extra argument: this node no longer needs an invitation. Separate list items with commas, and quote values \
             that contain spaces";
        settings.warnings.push(warning.to_owned());
    }
    if CLUSTER_FLAGS.iter().chain(&["network"]).all(|flag| settings.given(flag).is_none()) {
        return;
    }
    // The node itself reports a lock that cannot be read.
    let Ok(lock) = arguments.run.node.lock() else { return };
    let cluster = &arguments.cluster;
    let made = &lock.definition;
    let paid: BTreeSet<_> = (0..lock.validators.len())
        .filter_map(|one| made.addresses_of(one)?.fee_recipient.address())
        .collect();
    let amounts = made.deposits_to_sign().unwrap_or_default();
    for (flag, differs, help) in [
        (
            "fee-recipient-addresses",
            paid != cluster.fee_recipient_addresses.iter().copied().collect(),
            "phalanx suggest",
        ),
        ("target-gas-limit", cluster.target_gas_limit.0 != made.target_gas_limit, "phalanx suggest"),
        ("num-validators", cluster.num_validators != lock.validators.len(), "phalanx suggest"),
        ("nodes", usize::from(cluster.nodes) != made.operators.len(), "phalanx suggest"),
        (
            "threshold",
            cluster.threshold.is_some_and(|threshold| u64::from(threshold) != made.threshold),
            "phalanx suggest",
        ),
        (
            "deposit-amounts",
            cluster.deposit_amounts.iter().any(|amount| !amounts.contains(&amount.0)),
            "phalanx deposit",
        ),
        ("compounding", cluster.compounding != made.compounding, "phalanx cluster show"),
        ("name", cluster.name != made.name, "phalanx cluster show"),
        (
            "network",
            made.network().is_some_and(|network| Some(&*network.name) != settings.text("network")),
            "phalanx cluster show",
        ),
    ] {
        if differs && let Some(flag) = settings.given(flag) {
            let warning = format!(
                "{flag} has no effect: the cluster already exists with a different value. See `{help}`"
            );
            settings.warnings.push(warning);
        }
    }
}
