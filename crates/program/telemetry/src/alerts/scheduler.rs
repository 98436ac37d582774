//! Decides which alerts are sent and when. It is a pure state machine, without a clock or a socket. Its input is a snapshot of the node's
//! current problems (a `Situation`), and its output is the messages to send.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use cluster::words::duration;
use diagnosis::status::{Level, Subject};
use diagnosis::validator_status::{Stage, ValidatorSummary};
use serde::{Deserialize, Serialize};

use super::message::{Alert, Message, State};
use super::situation::{Concern, Situation, new_stage};

/// A problem must last for some time before it triggers an alert. That timer is reset only once the problem has been absent for this many
/// seconds. After a shorter gap, the timer continues from where it stopped, so a node in a crash loop still triggers an alert.
const FORGOTTEN_AFTER_S: u64 = 60;

/// How many seconds a problem must be gone before it is reported as resolved. The index is the number of times that the problem has come
/// back soon after being resolved (see `RELAPSE_S`), capped at the last entry.
const CALM_S: [u64; 4] = [10, 300, 1_800, 3_600];

/// A problem that recurs within this many seconds after it was resolved counts as a relapse. After a relapse, it must be gone for longer
/// before it is reported as resolved again (see `CALM_S`).
const RELAPSE_S: u64 = 3_600;

/// How many seconds a message is delayed, so that alerts with the same cause are sent together.
const GATHER_S: u64 = 3;

/// The maximum age in seconds of a one-off event for which an alert is still sent to the operator.
const STALE_S: u64 = 3_600;

/// The number of alert messages that the rate limiter allows in a burst. One-off events and minor problems may use only part of it
/// (`EVENT_BURST` and `MINOR_PROBLEM_BURST`), so that they cannot crowd out severe alerts.
const BURST: u64 = 20;
const MINOR_PROBLEM_BURST: u64 = 15;
const EVENT_BURST: u64 = 8;

/// The interval, in seconds, at which the rate limiter gains a token for one more alert message.
///
/// That makes 180 messages a day, or at most 200 including the `BURST` of 20. ntfy.sh allows 250.
const REFILL_S: u64 = 480;

/// The record of sent alerts. It is stored on disk, so that a restarted node repeats no alert and still reports when a problem is resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Memory {
    /// When alerts were first enabled, in Unix seconds. Earlier events are not reported.
    since: u64,
    /// The names of the cluster's nodes, in the order in which the cluster lock lists their operators. An alert's identifier (`Alert::key`)
    /// refers to a node by its position in this list.
    nodes: Vec<String>,
    #[serde(rename = "troubles")]
    problems: BTreeMap<String, SentAlert>,
    /// The one-off events that have already been reported. Maps each event's identifier (`Alert::key`) to when it happened, in Unix
    /// seconds.
    #[serde(rename = "news")]
    events: BTreeMap<String, u64>,
    /// Each validator's last known lifecycle stage, such as awaiting deposit or activating, in cluster lock order.
    stages: Vec<Stage>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct SentAlert {
    began: u64,
    level: Level,
    ending: String,
    /// The names of all causes that have been reported so far for this alert's problem. A cause that is not in this set triggers the alert
    /// again.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    causes: BTreeSet<String>,
    /// True if this alert is about a peer that was seen online but unable to sign, at any time since the alert was raised.
    ///
    /// Such a peer might restart and reconnect with the same fault. So a connection is not enough to resolve the alert: the peer must be
    /// able to sign again. See [`Concern::is_of_running_peer`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_of_running_peer: bool,
}

/// The timing of one condition that can trigger an alert, such as an offline peer: how long it has lasted, when it ended and how often it
/// has recurred. It is kept only in memory.
#[derive(Debug, Default)]
struct Course {
    /// How long the condition that can trigger the alert, such as an offline peer, has been present. Counted in scheduler steps of one
    /// second.
    steps: u64,
    last_seen: u64,
    /// The last time, in Unix seconds, at which the alert's condition was present or could not be ruled out.
    last_possible: u64,
    ended: Option<u64>,
    relapses: usize,
}

/// Debounces, batches and rate limits alerts. All times are Unix seconds.
#[derive(Debug)]
pub(super) struct AlertScheduler {
    memory: Memory,
    courses: BTreeMap<String, Course>,
    /// Since when unsent alerts have been waiting, in Unix seconds. `None` if none is waiting.
    due_since: Option<u64>,
    /// When the rate limiter's token bucket will be full again, in Unix seconds.
    refilled_at: u64,
}

impl AlertScheduler {
    pub(super) fn new(memory: Option<Memory>, now: u64) -> AlertScheduler {
        let memory = memory.unwrap_or(Memory { since: now, ..Memory::default() });
        let course = || Course { last_seen: now, last_possible: now, ..Course::default() };
        let courses = memory.problems.keys().map(|key| (key.clone(), course())).collect();
        AlertScheduler { memory, courses, due_since: None, refilled_at: now }
    }

    pub(super) fn memory(&self) -> &Memory {
        &self.memory
    }

    /// Returns an alert message if one is due. Call this once a second, with the current problems and events in `situation`.
    ///
    /// Nothing is queued. Each call compares `situation` with the alerts already sent, and reports what is new or resolved.
    pub(super) fn step(&mut self, now: u64, situation: &Situation) -> Option<Message> {
        let mut concerns: Vec<&Concern> = Vec::new();
        for concern in &situation.concerns {
            if concerns.iter().all(|worse| worse.alert.key != concern.alert.key) {
                concerns.push(concern);
            }
        }
        self.follow_operators(situation.peer_names);
        self.observe(now, &concerns, situation);
        concerns.retain(|concern| self.is_due(concern));
        let ended = self.ended(now);
        let events = self.unsent(now, &situation.events);
        let begun = concerns.iter().map(|concern| concern.alert.clone());
        let mut alerts: Vec<Alert> = begun.chain(ended.iter().cloned()).collect();
        alerts.extend(events.iter().map(|(_, alert)| alert.clone()));
        alerts.extend(self.new_stages(situation));
        alerts.retain(|alert| !alert.title.is_empty());
        if alerts.is_empty() {
            self.due_since = None;
        } else if now < *self.due_since.get_or_insert(now) + GATHER_S || !self.spend(now, &alerts) {
            return None;
        }
        self.remember(now, &concerns, &ended, &events, situation.validators);
        if alerts.is_empty() {
            return None;
        }
        Some(Message::new(now, alerts, situation.margin.clone()))
    }

    /// Forgets the open alerts about a peer if its position in the cluster lock no longer has the same node. `nodes` lists the current
    /// nodes' names by position.
    ///
    /// Alerts identify a peer by its position. Suppose the node at position 2 is dead, and a healthy node takes that position. If the alert
    /// stayed open, it would be resolved, and the dead node would be reported as back online.
    fn follow_operators(&mut self, nodes: &[String]) {
        if nodes.is_empty() || nodes == self.memory.nodes {
            return;
        }
        let previous = std::mem::replace(&mut self.memory.nodes, nodes.to_vec());
        for position in (0..previous.len()).filter(|at| nodes.get(*at) != previous.get(*at)) {
            for subject in [Subject::Peer(position), Subject::PeerSigning(position)] {
                self.memory.problems.remove(&String::from(subject));
            }
        }
    }

    fn observe(&mut self, now: u64, concerns: &[&Concern], situation: &Situation) {
        for concern in concerns {
            let course = self.courses.entry(concern.alert.key.clone()).or_default();
            if now > course.last_seen + FORGOTTEN_AFTER_S {
                course.steps = 0;
            }
            course.steps += 1;
            course.last_seen = now;
            course.last_possible = now;

            if let Some(sent) = self.memory.problems.get_mut(&concern.alert.key) {
                sent.is_of_running_peer |= concern.is_of_running_peer;
            }
        }

        let sent = &self.memory.problems;
        self.courses.retain(|key, course| {
            if sent.get(key).is_some_and(|sent| !situation.proves_end_of(key, sent.is_of_running_peer)) {
                course.last_possible = now;
            }
            sent.contains_key(key) || now <= course.last_seen.max(course.ended.unwrap_or(0)) + RELAPSE_S
        });
    }

    /// Whether an alert is due for this problem: it has outlasted its debounce time, and is new, has become worse or has a new cause.
    fn is_due(&self, Concern { alert, debounce_s, causes, .. }: &Concern) -> bool {
        self.courses.get(&alert.key).is_some_and(|course| course.steps > *debounce_s)
            && self
                .memory
                .problems
                .get(&alert.key)
                .is_none_or(|sent| sent.level < alert.level || !causes.is_subset(&sent.causes))
    }

    fn ended(&self, now: u64) -> Vec<Alert> {
        let ended = |(key, sent): (&String, &SentAlert)| {
            let course = self.courses.get(key)?;
            let calm_s = CALM_S[course.relapses.min(CALM_S.len() - 1)];
            let lasted = duration(course.last_seen.saturating_sub(sent.began));
            if now < course.last_possible + calm_s {
                return None;
            }
            Some(Alert {
                key: key.clone(),
                state: State::Ended,
                level: Level::Good,
                title: sent.ending.clone(),
                help: match course.relapses {
                    0 => format!("Resolved after {lasted}. No action needed."),
                    _ => format!(
                        "This was intermittent for {lasted}. Find the cause, or it is likely to recur."
                    ),
                },
            })
        };
        self.memory.problems.iter().filter_map(ended).collect()
    }

    fn unsent<'a>(&self, now: u64, events: &'a [(u64, Alert)]) -> Vec<&'a (u64, Alert)> {
        let oldest = self.memory.since.max(now.saturating_sub(STALE_S));
        let mut unsent: Vec<&(u64, Alert)> = Vec::new();
        for one @ (time, Alert { key, .. }) in events {
            let is_known =
                self.memory.events.contains_key(key) || unsent.iter().any(|(_, alert)| alert.key == *key);
            if *time >= oldest && !is_known {
                unsent.push(one);
            }
        }
        unsent
    }

    fn new_stages(&self, situation: &Situation) -> Vec<Alert> {
        let mut by_stage: BTreeMap<Stage, Vec<&ValidatorSummary>> = BTreeMap::new();
        for (validator, before) in situation.validators.iter().zip(&self.memory.stages) {
            if *before != Stage::Unknown && validator.stage != *before && situation.is_noteworthy(validator) {
                by_stage.entry(validator.stage).or_default().push(validator);
            }
        }
        by_stage.values().filter_map(|validators| new_stage(validators)).collect()
    }

    /// Takes one token from the rate limiter's bucket, for a message that contains `alerts`. Returns false if the message must wait.
    ///
    /// Every message costs one token, but part of the bucket is reserved for more severe alerts. Of the 20 tokens, a message with only
    /// one-off events must leave 12, and a message with minor problems must leave 5. A message with a severe alert may take the last token.
    fn spend(&mut self, now: u64, alerts: &[Alert]) -> bool {
        let burst = |alert: &Alert| match (alert.level, alert.state) {
            (Level::Wrong, _) => BURST,
            (_, State::Begun | State::Ended) => MINOR_PROBLEM_BURST,
            (_, State::Event) => EVENT_BURST,
        };
        let allowed = alerts.iter().map(burst).max().unwrap_or(0);
        let refilled_at = self.refilled_at.max(now) + REFILL_S;
        let is_allowed = refilled_at <= now + allowed * REFILL_S;
        if is_allowed {
            self.refilled_at = refilled_at;
            self.due_since = None;
        }
        is_allowed
    }

    fn remember(
        &mut self,
        now: u64,
        begun: &[&Concern],
        ended: &[Alert],
        events: &[&(u64, Alert)],
        validators: &[ValidatorSummary],
    ) {
        for Concern { alert, ending, causes, is_of_running_peer, .. } in begun {
            let course = self.courses.entry(alert.key.clone()).or_default();
            course.relapses += usize::from(course.ended.take().is_some());
            let began = now.saturating_sub(course.steps);
            let mut sent = SentAlert {
                began,
                level: alert.level,
                ending: ending.clone(),
                causes: causes.clone(),
                is_of_running_peer: *is_of_running_peer,
            };
            if let Some(earlier) = self.memory.problems.remove(&alert.key) {
                sent.began = earlier.began;
                sent.causes.extend(earlier.causes);
                sent.is_of_running_peer |= earlier.is_of_running_peer;
            }
            self.memory.problems.insert(alert.key.clone(), sent);
        }
        for alert in ended {
            self.memory.problems.remove(&alert.key);
            let course = self.courses.entry(alert.key.clone()).or_default();
            course.ended = Some(now);
            course.steps = 0;
        }
        self.memory.events.extend(events.iter().map(|(time, alert)| (alert.key.clone(), *time)));
        self.memory.events.retain(|_, time| *time >= now.saturating_sub(STALE_S));
        if !validators.is_empty() {
            self.memory.stages.resize(validators.len(), Stage::Unknown);
        }
        let known =
            self.memory.stages.iter_mut().zip(validators).filter(|(_, now)| now.stage != Stage::Unknown);
        known.for_each(|(stage, validator)| *stage = validator.stage);
    }
}
