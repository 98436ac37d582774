//! Puts the cluster's list of builders into effect, from a suggestion or from the peers' reports.

use change::builders::{BuilderReport, PeerReports};
use cluster::builders::{Builder, BuilderList};

use super::context::Context;

/// Returns what this node tells its peers about its builders.
pub(super) fn own_report(context: &Context) -> BuilderReport {
    let builders = &context.chain.config.builders;
    BuilderReport::new(builders.list(), &builders.own)
}

/// Adopts a newer list of builders if enough peers report it. Updates the status with the peers whose builders differ, and with whether the
/// cluster still lacks a list.
pub(super) fn follow_peers(context: &Context, reports: &PeerReports) -> Result<(), store::Error> {
    let own = context.chain.config.builders.list();
    if let Some(later) = reports.later_list(&own, context.lock.definition.operators.len()) {
        adopt(context, later)?;
    }
    let builders = &context.chain.config.builders;
    let is_settled = builders.list().is_agreed() || !builders.own.is_empty();
    let are_unlisted = builders.are_wanted && !is_settled;
    let differing = reports.differing_from(&own_report(context));
    let mut status = context.status.builders.lock();
    status.are_unlisted = are_unlisted;
    status.differing = differing;
    Ok(())
}

/// Stores a list of builders on which the operators have agreed, and uses it from now on. Does nothing unless the list is newer than the
/// node's.
pub(super) fn adopt(context: &Context, list: &BuilderList) -> Result<(), store::Error> {
    let builders = &context.chain.config.builders;
    if *list <= builders.list() {
        return Ok(());
    }
    store::builders::write(&context.config.data, list)?;
    builders.list.send_replace(list.clone());
    let names: Vec<String> = list.builders.iter().map(Builder::name).collect();
    tracing::info!(topic = "change", builders = ?names, "the cluster's new list of builders is in effect");
    Ok(())
}
