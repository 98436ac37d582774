//! The attempts that a keeper takes part in.

use std::collections::BTreeMap;

use eth::Root;

use super::attempt::{Attempt, Broken, Invitation, Message, Step};
use crate::batch::Batch;

/// With two attempts for each king, the members' links stay busy while others wait.
pub(super) const PER_KING: usize = 2;

/// A member lets a king have more, since the king may learn first that one has ended.
const ADMITTED_PER_KING: usize = 2 * PER_KING;

/// An attempt ends if no message comes for this long. Its late messages are ignored for as long again.
const SILENCE_MS: u64 = 75_000;

/// The king ends it earlier, because only the king sees who is silent. It then avoids those operators for a while.
const KINGS_SILENCE_MS: u64 = 60_000;
const AVOIDED_MS: u64 = 600_000;

#[derive(Default)]
pub(crate) struct Attempts {
    /// Each with the time of its latest message.
    running: BTreeMap<Root, (Attempt, u64)>,
    ended: BTreeMap<Root, u64>,
    /// Each with the time when it was silent.
    pub(super) avoided: BTreeMap<u8, u64>,
    /// With each receiver.
    pub(crate) outbox: Vec<(u8, Message)>,
}

impl Attempts {
    pub(super) fn led_by(&self, king: u8) -> usize {
        self.invitations().filter(|it| it.members[0] == king).count()
    }

    pub(super) fn has_job(&self, job: u32) -> bool {
        self.invitations().any(|it| it.job == job)
    }

    pub(super) fn knows(&self, id: &Root) -> bool {
        self.running.contains_key(id) || self.ended.contains_key(id)
    }

    /// If two kings choose one job at once, the lower ID wins.
    pub(super) fn admits(&self, invitation: &Invitation) -> bool {
        let mut rivals =
            self.running.iter().filter(|(_, (attempt, _))| attempt.invitation.job == invitation.job);
        rivals.all(|(id, (attempt, _))| !attempt.has_begun() && invitation.id() < *id)
            && self.led_by(invitation.members[0]) < ADMITTED_PER_KING
    }

    pub(super) fn begin(&mut self, mut attempt: Attempt, now_ms: u64) {
        self.give_up(now_ms, |rival, _| rival.job == attempt.invitation.job);
        self.outbox.append(&mut attempt.outbox);
        self.running.insert(attempt.invitation.id(), (attempt, now_ms));
    }

    /// Returns the job and its batch, if the message completes one. Fails if it ends an attempt that this keeper runs.
    pub(super) fn receive(
        &mut self,
        sender: u8,
        message: Message,
        now_ms: u64,
    ) -> Result<Option<(u32, Batch)>, Broken> {
        let id = message.attempt;
        let running =
            self.running.get_mut(&id).filter(|(attempt, _)| attempt.invitation.members.contains(&sender));
        let Some((attempt, heard_ms)) = running else { return Ok(None) };
        *heard_ms = now_ms;

        let result =
            if message.step == Step::GIVE_UP { Err(Broken) } else { attempt.receive(sender, message) };
        self.outbox.append(&mut attempt.outbox);

        let job = attempt.invitation.job;
        if result.is_err() {
            self.give_up(now_ms, |other, _| other.id() == id);
        } else if matches!(result, Ok(Some(_))) {
            self.running.remove(&id);
            self.ended.insert(id, now_ms);
        }
        result.map(|batch| batch.map(|batch| (job, batch)))
    }

    pub(super) fn leave(&mut self, peer: u8, now_ms: u64) {
        self.give_up(now_ms, |invitation, _| invitation.members.contains(&peer));
    }

    pub(super) fn expire(&mut self, me: u8, now_ms: u64) {
        self.ended.retain(|_, ended_ms| now_ms < *ended_ms + SILENCE_MS);
        self.avoided.retain(|_, since_ms| now_ms < *since_ms + AVOIDED_MS);

        let is_over = |invitation: &Invitation, heard_ms| {
            now_ms >= heard_ms + if invitation.members[0] == me { KINGS_SILENCE_MS } else { SILENCE_MS }
        };
        for (attempt, heard_ms) in self.running.values() {
            if attempt.invitation.members[0] == me && is_over(&attempt.invitation, *heard_ms) {
                self.avoided.extend(attempt.silent().map(|operator| (operator, now_ms)));
            }
        }
        self.give_up(now_ms, is_over);
    }

    fn give_up(&mut self, now_ms: u64, is_over: impl Fn(&Invitation, u64) -> bool) {
        for (id, (attempt, _)) in
            self.running.extract_if(.., |_, (attempt, heard_ms)| is_over(&attempt.invitation, *heard_ms))
        {
            self.outbox
                .extend(attempt.invitation.members.iter().map(|member| (*member, Message::give_up(id))));
            self.ended.insert(id, now_ms);
        }
    }

    fn invitations(&self) -> impl Iterator<Item = &Invitation> {
        self.running.values().map(|(attempt, _)| &attempt.invitation)
    }
}
