//! A bounded cache of verified messages and decoded values, which evicts the oldest entries first.

use std::collections::{BTreeSet, VecDeque};

use duty::{DutyKind, Value};
use sha2::{Digest, Sha256};

/// The maximum number of verified message digests in the cache. Even a large cluster sends fewer messages per slot.
const MESSAGES: usize = 8192;
/// The maximum number of decoded values in the cache.
const VALUES: usize = 64;
/// The maximum total size of the cached values, in bytes.
const VALUE_BYTES: usize = 64 << 20;
/// A consensus value of at least this many bytes, such as a block, is dropped from the cache shortly before the next slot begins, to free
/// memory.
const LARGE_VALUE: usize = 64 << 10;

#[derive(Default)]
pub(super) struct Cache {
    verified: BTreeSet<[u8; 32]>,
    verified_in_order: VecDeque<[u8; 32]>,
    values: VecDeque<(DutyKind, Value)>,
    value_bytes: usize,
}

/// Computes the cache key for a signed message. The hash covers the signature too.
pub(super) fn digest(signed: &[u8]) -> [u8; 32] {
    Sha256::digest(signed).into()
}

impl Cache {
    pub(super) fn is_verified(&self, message: &[u8; 32]) -> bool {
        self.verified.contains(message)
    }

    pub(super) fn verified(&mut self, message: [u8; 32]) {
        if self.verified.insert(message) {
            self.verified_in_order.push_back(message);
        }
        if self.verified_in_order.len() > MESSAGES
            && let Some(oldest) = self.verified_in_order.pop_front()
        {
            self.verified.remove(&oldest);
        }
    }

    /// Returns the cached consensus value for this kind of duty whose encoding is `bytes`, if any. The lookup compares the bytes directly,
    /// which is far cheaper than computing a hash to use as the key.
    pub(super) fn value(&self, kind: DutyKind, bytes: &[u8]) -> Option<Value> {
        let known = self.values.iter().rev().find(|(known, value)| *known == kind && *value.bytes == *bytes);
        known.map(|(_, value)| value.clone())
    }

    pub(super) fn remember(&mut self, kind: DutyKind, value: Value) {
        self.value_bytes += value.bytes.len();
        self.values.push_back((kind, value));
        while self.values.len() > VALUES || self.value_bytes > VALUE_BYTES {
            let Some((_, oldest)) = self.values.pop_front() else { return };
            self.value_bytes -= oldest.bytes.len();
        }
    }

    pub(super) fn forget_large_values(&mut self) {
        self.values.retain(|(_, value)| value.bytes.len() < LARGE_VALUE);
        self.value_bytes = self.values.iter().map(|(_, value)| value.bytes.len()).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_values_are_forgotten_and_small_ones_stay() {
        let mut cache = Cache::default();
        let encodings = [LARGE_VALUE, LARGE_VALUE - 1].map(|length| vec![0; length]);
        for bytes in &encodings {
            let content = duty::Content::Attester(std::collections::BTreeMap::new().into());
            cache.remember(
                DutyKind::Attester,
                Value { hash: qbft::Hash([0; 32]), content, bytes: bytes[..].into() },
            );
        }
        cache.forget_large_values();
        assert_eq!(encodings.map(|bytes| cache.value(DutyKind::Attester, &bytes).is_some()), [false, true]);
        assert_eq!(cache.value_bytes, LARGE_VALUE - 1);
    }

    #[test]
    fn old_messages_are_dropped_from_the_cache() {
        let mut cache = Cache::default();
        let message = |number: usize| digest(&number.to_le_bytes());
        (0..=MESSAGES).for_each(|number| cache.verified(message(number)));
        assert!(!cache.is_verified(&message(0)));
        assert!(cache.is_verified(&message(1)) && cache.is_verified(&message(MESSAGES)));
        assert_eq!(cache.verified.len(), MESSAGES);
    }
}
