//! What the cluster's nodes have in common.

use duty::priority::CommonPreferences;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Preference {
    topic: String,
    preference: String,
}

/// The place of each preference that enough nodes share.
#[derive(Clone, Default)]
pub(super) struct PreferenceMetrics(Family<Preference, Gauge>);

impl PreferenceMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "The place of a preference that enough nodes share";
        registry.register("phalanx_cluster_preferences", help, self.0.clone());
    }

    pub(super) fn show(&self, common: &CommonPreferences) {
        self.0.clear();
        for scored in &common.topics {
            for (preference, place) in common.on(&scored.topic).zip(1..) {
                let label = Preference { topic: scored.topic.clone(), preference: preference.to_owned() };
                self.0.get_or_create(&label).set(place);
            }
        }
    }
}
