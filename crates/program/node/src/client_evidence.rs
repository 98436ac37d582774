//! What a validator client has sent, and the rules that find gaps in it. The node cannot ask a client anything.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use cluster::GroupKey;
use cluster::builders::{Builder, DATA_MAX};
use diagnosis::gloas::Gap;
use eth::{Address, Slot};

/// For how many epochs a setting counts. Clients repeat their settings in each epoch, and may stop that at the fork.
const SETTING_EPOCHS: u64 = 4;

/// The most builders whose requests are noted for one slot.
const REQUESTS_MAX: usize = 64;

/// The kind of request that has shown a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Preparation,
    Registration,
}

/// What a validator asks of its blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) fee_recipient: Address,
    /// Only proposer preferences show it.
    pub(crate) gas_limit: Option<u64>,
}

/// A validator's setting in the client, and in the cluster at the same moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Comparison {
    pub(crate) key: GroupKey,
    pub(crate) sent: Setting,
    pub(crate) wanted: Setting,
}

/// What the client has signed for one slot.
#[derive(Debug, Default)]
struct Signed {
    preferences: Option<Comparison>,
    /// The data of the requests to builders.
    builders: BTreeSet<Vec<u8>>,
}

/// The caller limits the validators to the cluster's, and the slots to those of the next epochs.
#[derive(Debug, Default)]
pub(crate) struct ClientEvidence {
    /// Whether a client has sent a setting for any validator that it has to sign for.
    pub(crate) has_sent_settings: bool,
    /// The latest settings that differ from the cluster's, with the slot in which they came.
    differing: BTreeMap<(GroupKey, Source), (Slot, Comparison)>,
    /// The kinds whose latest request could not be read, with its slot.
    unreadable: BTreeMap<Source, Slot>,
    /// The proposals under Gloas that are not judged yet.
    proposers: BTreeMap<Slot, GroupKey>,
    signed: BTreeMap<Slot, Signed>,
}

impl ClientEvidence {
    /// Takes the settings of one request, or `None` if it could not be read.
    pub(crate) fn note_settings(&mut self, source: Source, settings: Option<Vec<Comparison>>, now: Slot) {
        let Some(settings) = settings else {
            self.unreadable.insert(source, now);
            return;
        };
        self.unreadable.remove(&source);
        for comparison in settings {
            self.has_sent_settings = true;
            if comparison.sent == comparison.wanted {
                self.differing.remove(&(comparison.key, source));
            } else {
                self.differing.insert((comparison.key, source), (now, comparison));
            }
        }
    }

    pub(crate) fn note_preferences(&mut self, slot: Slot, comparison: Comparison) {
        self.has_sent_settings = true;
        self.signed.entry(slot).or_default().preferences = Some(comparison);
    }

    pub(crate) fn note_builder_request(&mut self, slot: Slot, data: &[u8]) {
        let builders = &mut self.signed.entry(slot).or_default().builders;
        if builders.len() < REQUESTS_MAX && data.len() <= DATA_MAX {
            builders.insert(data.to_vec());
        }
    }

    /// Replaces the proposals of these slots, which a reorganisation may have moved.
    pub(crate) fn expect(&mut self, slots: Range<Slot>, proposers: impl Iterator<Item = (Slot, GroupKey)>) {
        self.proposers.retain(|slot, _| !slots.contains(slot));
        self.proposers.extend(proposers.filter(|(slot, _)| slots.contains(slot)));
    }

    /// Judges the proposals before `now`, and returns the gaps of the latest one that shows anything.
    ///
    /// What is missing counts only if the client `had_to_send` it to this process.
    pub(crate) fn close_proposals(
        &mut self,
        now: Slot,
        builders: &[Builder],
        had_to_send: impl Fn(Slot, &GroupKey) -> bool,
    ) -> Option<(Slot, Vec<Gap>)> {
        let mut latest = None;
        for (slot, key) in self.proposers.range(..now) {
            let signed = self.signed.remove(slot).unwrap_or_default();
            let mut gaps = differences(signed.preferences.iter());
            if had_to_send(*slot, key) {
                gaps.extend(omissions(&signed, builders));
            } else if signed.preferences.is_none() {
                continue;
            }
            latest = Some((*slot, gaps));
        }
        self.proposers.retain(|slot, _| *slot >= now);
        self.signed.retain(|slot, _| *slot >= now);
        latest
    }

    pub(crate) fn gaps(&self, now: Slot, slots_per_epoch: u64) -> Vec<Gap> {
        let is_within = |epochs: u64, slot: Slot| now.0 < slot.0 + epochs * slots_per_epoch;
        let settings = self.differing.values().filter(|(slot, _)| is_within(SETTING_EPOCHS, *slot));
        let preferences = self.signed.values().filter_map(|signed| signed.preferences.as_ref());
        let mut gaps = differences(settings.map(|(_, comparison)| comparison).chain(preferences));
        if self.unreadable.values().any(|slot| is_within(SETTING_EPOCHS, *slot)) {
            gaps.push(Gap::ClientUnreadable);
        }
        gaps
    }
}

/// Names the first fee recipient and the first gas limit that differ.
fn differences<'a>(comparisons: impl Iterator<Item = &'a Comparison>) -> Vec<Gap> {
    let mut fee_recipient = None;
    let mut gas_limit = None;
    for Comparison { sent, wanted, .. } in comparisons {
        if fee_recipient.is_none() && sent.fee_recipient != wanted.fee_recipient {
            fee_recipient = Some(Gap::ClientFeeRecipient(sent.fee_recipient, wanted.fee_recipient));
        }
        if gas_limit.is_none()
            && let Some((sent, wanted)) = sent.gas_limit.zip(wanted.gas_limit)
            && sent != wanted
        {
            gas_limit = Some(Gap::ClientGasLimit(sent, wanted));
        }
    }
    fee_recipient.into_iter().chain(gas_limit).collect()
}

fn omissions(signed: &Signed, builders: &[Builder]) -> Vec<Gap> {
    let mut gaps = Vec::new();
    if signed.preferences.is_none() {
        gaps.push(Gap::ClientSignsNoPreferences);
    }
    let unsigned: Vec<String> = builders
        .iter()
        .filter(|builder| !signed.builders.contains(&builder.data))
        .map(Builder::name)
        .collect();
    if !unsigned.is_empty() {
        gaps.push(Gap::ClientSignsNoRequests(unsigned));
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: GroupKey = GroupKey(eth::PublicKeyBytes([1; 48]));
    const RIGHT: Setting = Setting { fee_recipient: Address([1; 20]), gas_limit: Some(200) };

    fn sent(sent: Setting) -> Comparison {
        Comparison { key: KEY, sent, wanted: RIGHT }
    }

    #[track_caller]
    fn assert_gaps(evidence: &ClientEvidence, now: u64, words: &[&str]) {
        let gaps = evidence.gaps(Slot(now), 8);
        assert_eq!(gaps.len(), words.len(), "{gaps:?}");
        assert!(gaps.iter().zip(words).all(|(gap, words)| gap.text().contains(words)), "{gaps:?}");
    }

    #[test]
    fn a_setting_counts_until_the_same_kind_of_request_replaces_it_or_stays_away() {
        let mut evidence = ClientEvidence::default();
        let wrong = Setting { fee_recipient: Address::ZERO, gas_limit: None };
        evidence.note_settings(Source::Registration, Some(vec![sent(wrong)]), Slot(0));
        evidence.note_settings(Source::Preparation, Some(vec![sent(RIGHT)]), Slot(0));
        assert_gaps(&evidence, 31, &["fee recipient 0x0000"]);
        assert_gaps(&evidence, 32, &[]);
        evidence.note_settings(Source::Registration, None, Slot(1));
        assert_gaps(&evidence, 1, &["fee recipient", "Could not verify"]);
        evidence.note_settings(Source::Registration, Some(vec![sent(RIGHT)]), Slot(2));
        assert_gaps(&evidence, 2, &[]);
    }

    #[test]
    fn the_latest_proposal_shows_what_a_client_does_not_sign() {
        let builders =
            [Builder { url: String::new(), data: b"relay".to_vec(), keys: Vec::new(), trusted_gwei: 0 }];
        let mut evidence = ClientEvidence::default();
        evidence.expect(Slot(0)..Slot(8), [(Slot(2), KEY)].into_iter());
        evidence.expect(Slot(0)..Slot(8), [1, 3, 5].map(|slot| (Slot(slot), KEY)).into_iter());
        assert_eq!(evidence.close_proposals(Slot(3), &builders, |slot, _| slot > Slot(1)), None);
        let omitted =
            vec![Gap::ClientSignsNoPreferences, Gap::ClientSignsNoRequests(vec!["relay".to_owned()])];
        assert_eq!(evidence.close_proposals(Slot(4), &builders, |_, _| true), Some((Slot(3), omitted)));
        evidence.note_preferences(Slot(5), sent(RIGHT));
        evidence.note_builder_request(Slot(5), b"relay");
        assert_eq!(evidence.close_proposals(Slot(6), &builders, |_, _| true), Some((Slot(5), Vec::new())));
        assert_gaps(&evidence, 6, &[]);
        evidence.note_preferences(Slot(9), sent(Setting { gas_limit: Some(60), ..RIGHT }));
        assert_gaps(&evidence, 6, &["gas limit 60"]);
    }
}
