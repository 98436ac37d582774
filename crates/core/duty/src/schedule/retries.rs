//! When a request for duties is repeated within its slot.

use std::collections::BTreeMap;
use std::time::Duration;

use eth::Epoch;
use qbft::Time;
use retry::Backoff;

use super::is_since_gloas;
use crate::window::{Window, time_between};

/// The first pause is short, because a beacon node whose clock is a moment behind refuses the proposers of an epoch as it begins.
const BACKOFF: Backoff = Backoff::between_ms(250, 60_000);

/// The epochs whose duties are needed now, and lacking.
#[derive(Debug, Default)]
pub(super) struct Retries(BTreeMap<Epoch, Retry>);

#[derive(Debug)]
struct Retry {
    failing_since: Time,
    at: Option<Time>,
}

impl Retries {
    /// Plans the next request. The pause is as long as the failures have lasted in the present epoch, so a beacon node that keeps failing
    /// soon gets only the one request of each slot. Under Gloas, an epoch's proposers are needed before that epoch begins.
    pub(super) fn plan(&mut self, window: &Window, epoch: Epoch, now: Time) {
        let present = window.spec().epoch_of(window.slot_at(now));
        let retry = self.0.entry(epoch).or_insert(Retry { failing_since: now, at: None });
        let since = retry.failing_since.max(window.slot_start(window.spec().first_slot(present)));
        let first_slot = window.spec().first_slot(epoch);
        let left = if epoch > present && is_since_gloas(window, first_slot) {
            time_between(now, window.slot_start(first_slot))
        } else {
            Duration::MAX
        };
        let delay = BACKOFF.fit(time_between(since, now), left);
        retry.at.get_or_insert(now.plus_ms(delay.as_millis() as i64));
    }

    /// Brings the epoch's planned request forward to this time.
    pub(super) fn no_later_than(&mut self, epoch: Epoch, latest: Time) {
        if let Some(Retry { at: Some(at), .. }) = self.0.get_mut(&epoch) {
            *at = latest.min(*at);
        }
    }

    /// Notes that the epoch's duties are complete.
    pub(super) fn end(&mut self, epoch: Epoch) {
        self.0.remove(&epoch);
    }

    /// Notes that the epoch's duties are being requested.
    pub(super) fn note_request(&mut self, epoch: Epoch) {
        if let Some(retry) = self.0.get_mut(&epoch) {
            retry.at = None;
        }
    }

    /// Drops the epochs before this one, and returns those whose request is due.
    pub(super) fn due(&mut self, present: Epoch, now: Time) -> Vec<Epoch> {
        self.0.retain(|epoch, _| *epoch >= present);
        let due = self.0.iter().filter(|(_, retry)| retry.at.is_some_and(|at| at <= now));
        due.map(|(epoch, _)| *epoch).collect()
    }

    /// When the next request is due.
    pub(super) fn next(&self) -> Option<Time> {
        self.0.values().filter_map(|retry| retry.at).min()
    }
}
