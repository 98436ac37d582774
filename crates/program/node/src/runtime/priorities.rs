//! Runs Charon's priority protocol when the duty engine requests it, and logs the result. In that protocol, each node ranks the versions,
//! protocols and block types that it supports, and the cluster agrees on the common ones.

use std::time::Duration;

use duty::Input;
use duty::priority::{CommonPriorities, PROPOSALS, PROTOCOLS, VERSIONS};
use eth::Slot;

use super::Runtime;

/// The last logged result of Charon's priority protocol, in which the nodes negotiate their common versions, protocols and block types. It
/// is kept so that only changes are logged.
#[derive(PartialEq, Eq)]
pub(super) struct Common {
    /// Each negotiated topic (versions, protocols or block types), with the options that the cluster agreed on, most preferred first.
    topics: Vec<(String, Vec<String>)>,
    is_without_builders: bool,
}

impl Runtime {
    pub(super) fn exchange_priorities(&self, slot: Slot, timeout_ns: i64) {
        let host = self.parts.host.clone();
        let results = self.input_sender();
        let timeout = Duration::from_nanos(timeout_ns.unsigned_abs());
        let minimum = self.parts.engine.threshold();
        self.tasks.spawn(async move {
            if let Some(value) = host.common_priorities(slot, minimum, timeout).await {
                // The runtime may have stopped.
                let _ = results.send(Input::Priorities { slot, value }).await;
            }
        });
    }

    /// Logs the versions, protocols and block types that the cluster's nodes have negotiated, if the result has changed.
    pub(super) fn log_priorities(&mut self, common: &CommonPriorities) {
        let texts = |topic| common.on(topic).map(str::to_owned).collect::<Vec<_>>();
        let topics = common.topics.iter().map(|one| (one.topic.clone(), texts(&one.topic))).collect();
        let is_without_builders =
            common.rules_out_builders(self.parts.host.nodes(), self.parts.engine.threshold());
        let agreed = Common { topics, is_without_builders };
        if self.common.as_ref() == Some(&agreed) {
            return;
        }
        self.common = Some(agreed);
        let version = texts(VERSIONS);
        let protocols = texts(PROTOCOLS);
        let proposals = texts(PROPOSALS);
        let version = version.first().map_or("none", String::as_str);
        tracing::debug!(
            topic = "infosync",
            version,
            ?protocols,
            ?proposals,
            nodes = common.reports.len(),
            "Negotiated cluster capabilities"
        );
        if self.parts.builder_setting.is_on() && is_without_builders {
            let against = common.against_builders().into_iter();
            let without_builders: Vec<String> =
                against.filter_map(|peer| self.parts.host.name_of_identity(peer)).collect();
            tracing::warn!(
                topic = "infosync",
                ?without_builders,
                help = "use the same --builder-api setting on all nodes",
                "Not proposing builder blocks: too few nodes accept them"
            );
        }
    }
}
