//! Limits the cardinality of metric labels whose values come from clients.

use std::collections::BTreeSet;

use parking_lot::Mutex;

/// The values of one metric label. The first `limit` distinct values are kept, and all later ones become `other`.
pub(crate) struct BoundedLabels {
    seen: Mutex<BTreeSet<String>>,
    limit: usize,
}

impl BoundedLabels {
    pub(crate) fn new(limit: usize) -> Self {
        BoundedLabels { seen: Mutex::default(), limit }
    }

    pub(crate) fn admit(&self, value: &str) -> String {
        let mut seen = self.seen.lock();
        if !seen.contains(value) {
            if seen.len() >= self.limit {
                return "other".to_owned();
            }
            seen.insert(value.to_owned());
        }
        value.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_beyond_the_limit_become_other() {
        let labels = BoundedLabels::new(2);
        assert_eq!(["a", "b", "c", "a"].map(|value| labels.admit(value)), ["a", "b", "other", "a"]);
    }
}
