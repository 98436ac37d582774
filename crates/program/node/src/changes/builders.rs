//! Applies the cluster's shared list of block builders. A new list comes from a change that the operators have approved, or from peers that
//! already use it.

use cluster::builders::{Builder, BuilderList};
use reconfiguration::builders::{BuilderReport, PeerReports};

use super::context::Context;

pub(super) fn own_report(context: &Context) -> BuilderReport {
    let builders = &context.chain.config.builders;
    BuilderReport::new(builders.list(), &builders.own)
}

/// Adopts a newer builder list if at least f + 1 peers, and no fewer than two, report it. Here f is the number of faulty nodes that the
/// cluster tolerates.
///
/// Then records two warnings for `phalanx status`: which peers use different builders, and whether builder blocks are enabled without any
/// builder list.
pub(super) fn follow_peers(context: &Context, reports: &PeerReports) -> Result<(), store::Error> {
    let builders = &context.chain.config.builders;
    let present_list = builders.list();
    if let Some(newer_list) = reports.later_list(&present_list, context.lock.definition.operators.len()) {
        adopt(context, newer_list)?;
    }
    let has_cluster_list = builders.list().is_agreed();
    let has_builders_in_settings = !builders.own.is_empty();
    let has_any_list = has_cluster_list || has_builders_in_settings;
    let are_builders_missing = builders.are_wanted() && !has_any_list;
    let differing = reports.differing_from(&own_report(context));
    context.status.update(|state| {
        state.builders.are_unlisted = are_builders_missing;
        state.builders.differing = differing;
    });
    Ok(())
}

/// Stores and activates the builder list that the operators have agreed on. Does nothing unless it is newer than the current list.
pub(super) fn adopt(context: &Context, list: &BuilderList) -> Result<(), store::Error> {
    let builders = &context.chain.config.builders;
    if *list <= builders.list() {
        return Ok(());
    }
    store::builders::write(&context.config.data, list)?;
    builders.list.send_replace(list.clone());
    let names: Vec<String> = list.builders.iter().map(Builder::name).collect();
    tracing::info!(topic = "change", builders = ?names, "Builder list updated");
    Ok(())
}
