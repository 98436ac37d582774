//! Records what the validator client has sent, and detects missing or mismatched proposer settings. The node cannot query a validator
//! client, so its requests are the only evidence.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use cluster::GroupKey;
use cluster::builders::{Builder, DATA_MAX};
use diagnosis::forks::Gap;
use eth::{Address, Slot};

/// For how many epochs the node keeps reporting a mismatched or unreadable proposer setting, such as a fee recipient, after the validator
/// client last sent it.
///
/// Clients resend their settings every epoch, but may stop at the Gloas fork. Without this limit, the report might then never clear.
const SETTING_EPOCHS: u64 = 4;

/// The maximum number of builders that `note_builder_request` remembers per slot.
///
/// In Gloas, the validator client signs one message per builder to authorise bid requests. The node remembers those builders, so that it
/// can warn if the client leaves out one that the cluster uses.
const REQUESTS_MAX: usize = 64;

/// The kind of request in which the validator client sent a fee recipient: a proposer preparation or a builder registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Preparation,
    Registration,
}

/// A validator's block proposal settings: its fee recipient and gas limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) fee_recipient: Address,
    /// The validator's gas limit, if the settings come from a proposer preferences message (Gloas). `None` for a proposer preparation or a
    /// builder registration, where only the fee recipient is compared.
    pub(crate) gas_limit: Option<u64>,
}

/// The fee recipient and gas limit that the validator client sent for one validator, and the values that the cluster wanted at that moment.
/// A difference is reported to the operator.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Comparison {
    pub(crate) key: GroupKey,
    pub(crate) sent: Setting,
    pub(crate) wanted: Setting,
}

/// What the validator client has signed for one Gloas proposal slot: the proposer preferences, and the authorisations to request bids from
/// builders.
#[derive(Debug, Default)]
struct Signed {
    preferences: Option<Comparison>,
    /// The builders for which the validator client has signed a message that authorises bid requests. Each builder is identified by the
    /// `data` field of that message, which by default is the builder's host name.
    builders: BTreeSet<Vec<u8>>,
}

/// The proposer settings and Gloas messages that the validator client has sent, kept to detect misconfiguration. The caller must filter
/// what it passes in: validators must belong to the cluster, and slots must lie within the next few epochs.
#[derive(Debug, Default)]
pub(crate) struct ClientEvidence {
    /// Whether the validator client has sent proposer settings, such as a fee recipient, for any of the validators that it must sign for.
    pub(crate) has_sent_settings: bool,
    /// The proposer settings, such as fee recipients, in which the validator client differs from the cluster. Keyed by validator and by the
    /// kind of request that carried the setting. Each entry has the slot in which the setting last arrived.
    differing: BTreeMap<(GroupKey, Source), (Slot, Comparison)>,
    /// For each kind of request (proposer preparation or builder registration) whose latest request could not be parsed, the slot in which
    /// that request arrived.
    unreadable: BTreeMap<Source, Slot>,
    /// The cluster's validator that is due to propose in each Gloas slot. After the slot, `close_proposals` removes the entry and checks
    /// that the validator client sent the messages that the proposal needed.
    proposers: BTreeMap<Slot, GroupKey>,
    signed: BTreeMap<Slot, Signed>,
}

impl ClientEvidence {
    /// Records whether the fee recipients in one request from the validator client match the cluster's. `source` says whether the request
    /// was a proposer preparation or a builder registration.
    ///
    /// `settings` has the sent and the expected fee recipient of each validator. It is `None` if the request could not be parsed.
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

    /// Records which of the cluster's validators propose in `slots`, to check later that the validator client sent the messages that those
    /// proposals needed. Replaces earlier entries for these slots, because a reorg may have changed them.
    pub(crate) fn expect(&mut self, slots: Range<Slot>, proposers: impl Iterator<Item = (Slot, GroupKey)>) {
        self.proposers.retain(|slot, _| !slots.contains(slot));
        self.proposers.extend(proposers.filter(|(slot, _)| slots.contains(slot)));
    }

    /// Checks what the validator client sent for each block proposal before slot `now`, then forgets those proposals. Returns the slot and
    /// problems of only the latest proposal that could be checked.
    ///
    /// The proposer preferences must match the cluster's settings. If `had_to_send` returns true for a proposal, it is also a problem if
    /// the preferences or a bid request for one of `builders` are missing.
    ///
    /// `had_to_send` should return false if the client may not be to blame, for example because this node has restarted. A proposal without
    /// preferences is then skipped.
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

/// Compares what the validator client sent with the cluster's settings. Returns the first fee recipient and the first gas limit that
/// differ, if any.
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
