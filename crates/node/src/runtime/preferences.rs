//! The nodes' preferences: exchanged in the last slot of each epoch. What they have in common is agreed on like a duty.

use std::time::Duration;

use duty::priority::{CommonPreferences, PROPOSALS, PROTOCOLS, VERSIONS};
use duty::{Duty, DutyKind, Input};
use eth::Slot;

use super::Runtime;

/// How long late peers are waited for, as Charon does; in short slots half of the slot.
const PATIENCE: Duration = Duration::from_secs(6);

/// What nodes have in common, as far as the log tells it.
#[derive(PartialEq, Eq)]
pub(super) struct Common {
    /// By topic, most preferred first.
    topics: Vec<(String, Vec<String>)>,
    is_without_builders: bool,
}

impl Runtime {
    /// Begins the exchange in the last slot of an epoch.
    pub(super) fn exchange_preferences(&self, slot: Slot) {
        let spec = &self.parts.spec;
        if spec.epoch_of(Slot(slot.0.saturating_add(1))) == spec.epoch_of(slot) {
            return;
        }
        let half_a_slot = Duration::from_nanos(spec.slot_duration_ns().unsigned_abs() / 2);
        let (patience, minimum) = (PATIENCE.min(half_a_slot), self.parts.engine.threshold());
        self.spawn(|parts| {
            let (host, duty) = (parts.host.clone(), Duty::new(slot, DutyKind::InfoSync));
            async move {
                match host.common_priorities(slot, minimum, patience).await {
                    Some(value) => Input::Fetched { duty, value, payload_gwei: None },
                    None => Input::FetchFailed { duty },
                }
            }
        });
    }

    /// Logs what the cluster agreed on, when it is something new.
    pub(super) fn log_preferences(&mut self, common: &CommonPreferences) {
        let texts = |topic| common.on(topic).map(str::to_owned).collect::<Vec<_>>();
        let topics = common.topics.iter().map(|one| (one.topic.clone(), texts(&one.topic))).collect();
        let is_without_builders =
            common.rules_out_builders(self.parts.host.nodes(), self.parts.engine.threshold());
        let agreed = Common { topics, is_without_builders };
        if self.common.as_ref() == Some(&agreed) {
            return;
        }
        self.common = Some(agreed);
        let (version, protocols, proposals) = (texts(VERSIONS), texts(PROTOCOLS), texts(PROPOSALS));
        let version = version.first().map_or("none", String::as_str);
        tracing::info!(
            topic = "infosync",
            version,
            ?protocols,
            ?proposals,
            nodes = common.told.len(),
            "the cluster agreed on what its nodes have in common"
        );
        if self.parts.takes_builders && is_without_builders {
            let against = common.against_builders().into_iter();
            let without_builders: Vec<&str> =
                against.filter_map(|peer| self.parts.host.name_of_identity(peer)).collect();
            tracing::warn!(
                topic = "infosync",
                ?without_builders,
                "too few nodes accept blocks from builders, so this node proposes none. Set --builder-api alike on all nodes"
            );
        }
    }
}
