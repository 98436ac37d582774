//! Schedules retries, within a slot, of failed or incomplete requests for duties.

use std::collections::BTreeMap;
use std::time::Duration;

use eth::Epoch;
use qbft::Time;
use retry::Backoff;

use super::is_since_gloas;
use crate::window::{Window, time_between};

/// The backoff between requests for duties. It starts short, because a beacon node whose clock is slightly behind rejects a request for an
/// epoch's proposers right at the start of that epoch.
const BACKOFF: Backoff = Backoff::between_ms(250, 60_000);

/// The retry state of each epoch whose duties are needed now but still missing.
#[derive(Debug, Default)]
pub(super) struct Retries(BTreeMap<Epoch, Retry>);

#[derive(Debug)]
struct Retry {
    failing_since: Time,
    at: Option<Time>,
}

impl Retries {
    /// Schedules a retry of the request for the duties of `epoch`.
    ///
    /// The delay roughly doubles with each retry, and starts over in each new epoch. Duties are also requested once a slot, however long
    /// the delay gets.
    ///
    /// From Gloas on, an epoch's proposers are needed before it starts. So for a future `epoch`, the delay is shortened to retry before
    /// then.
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

    /// Brings the epoch's scheduled retry forward to `latest`, if it is later than that.
    pub(super) fn no_later_than(&mut self, epoch: Epoch, latest: Time) {
        if let Some(Retry { at: Some(at), .. }) = self.0.get_mut(&epoch) {
            *at = latest.min(*at);
        }
    }

    /// Stops retrying for the epoch, because its duties are complete.
    pub(super) fn end(&mut self, epoch: Epoch) {
        self.0.remove(&epoch);
    }

    /// Clears the epoch's scheduled retry, because its duties are being requested now.
    pub(super) fn note_request(&mut self, epoch: Epoch) {
        if let Some(retry) = self.0.get_mut(&epoch) {
            retry.at = None;
        }
    }

    /// Returns the epochs whose duties are due to be requested again. Also drops the retries for epochs before `present`.
    pub(super) fn due(&mut self, present: Epoch, now: Time) -> Vec<Epoch> {
        self.0.retain(|epoch, _| *epoch >= present);
        let due = self.0.iter().filter(|(_, retry)| retry.at.is_some_and(|at| at <= now));
        due.map(|(epoch, _)| *epoch).collect()
    }

    pub(super) fn next(&self) -> Option<Time> {
        self.0.values().filter_map(|retry| retry.at).min()
    }
}
