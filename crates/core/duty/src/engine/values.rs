//! Fetches missing consensus values from peers, and serves peers' requests for them. A value is the data that the cluster agrees on for a
//! duty, such as a block. It can be missing because consensus votes refer to it only by hash.

use qbft::{Draft, Hash, Kind, PeerIndex, Round, Time};

use super::Engine;
use crate::agreement::{Agreement, Reply, Search};
use crate::{Duty, DutyFault, DutyKind, EngineEvent, Output, PeerMessage, To, Value};

/// The margin added to a network round trip when this node waits for a missing consensus value. The margin gives a peer time to handle a
/// request for the value, or the local beacon node time to return it. When the wait is over, this node asks the next peer.
const HANDLING_MS: i64 = 30;

impl Engine {
    /// Sends the consensus message `draft`. It refers to values, such as blocks, by hash. The values that this node has are passed along
    /// for attaching to the message, and the others are scheduled to be requested from peers.
    pub(super) fn send_vote(&mut self, duty: Duty, to: To, draft: Draft, out: &mut Vec<Output>) {
        // In a round without a leader each peer has its own value, which is mostly the same.
        let is_known = duty.kind.is_leaderless_at_first() && draft.round == Round::FIRST && self.is_fast();
        let sends_value = draft.kind == Kind::PrePrepare && !is_known;
        let agreement = self.agreement(duty);
        let (values, missing) = agreement.values.named_by(&draft);
        agreement.owes_old_peers |= !missing.is_empty();
        out.push(Output::Send { to, duty, draft, values, sends_value });
        for hash in missing {
            self.plan_value_request(duty, hash);
        }
    }

    /// Schedules a request to peers for the consensus value with this `hash`, if it is missing. The first request is delayed briefly if the
    /// value is probably on its way. A leader may still be sending its block, or the local beacon node may be about to return the same
    /// data.
    pub(super) fn plan_value_request(&mut self, duty: Duty, hash: Hash) {
        let now = self.now;
        let soon = self.after_a_round_trip();
        let agreement = self.agreement(duty);
        let is_on_its_way = match duty.kind {
            DutyKind::Proposer => agreement.instance.proposal() != Some(hash),
            kind => kind.is_leaderless_at_first() && agreement.own.responded_at.is_none(),
        };
        if agreement.values.get(&hash).is_none() {
            agreement.requests.want(hash, if is_on_its_way { soon } else { now });
        }
    }

    fn after_a_round_trip(&self) -> Time {
        Time(self.now.0.saturating_add(self.presence.round_trip_ns(self.now))).plus_ms(HANDLING_MS)
    }

    /// Requests the consensus values that this node knows only by hash. One peer is queried at a time for each value, and another is tried
    /// when that request times out.
    pub(super) fn request_values(&mut self, duty: Duty, out: &mut Vec<Output>) {
        let now = self.now;
        let Agreement { requests, values, .. } = self.agreement(duty);
        requests.retain(|hash| values.get(hash).is_none());
        for hash in requests.due(now) {
            self.request_value(duty, hash, out);
        }
    }

    fn request_value(&mut self, duty: Duty, hash: Hash, out: &mut Vec<Output>) {
        let now = self.now;
        // A block takes its time on the peer's uplink, and a second copy would only delay the first.
        let again_at = match duty.kind {
            DutyKind::Proposer => Time(now.0.saturating_add(self.presence.round_timeout_ns(now))),
            _ => self.after_a_round_trip(),
        };
        let senders = self.agreement(duty).values.senders(&hash);
        let candidates = self.presence.peers_to_query(&senders, now);
        match self.agreement(duty).requests.search(&hash, &candidates, now, again_at) {
            Search::Request(peer) => {
                out.push(Output::SendMessage {
                    to: To::Peer(peer),
                    message: PeerMessage::ValueRequest { duty, hash },
                });
            }
            Search::NoResponse(requested) => {
                let senders = senders.into_iter().filter(|sender| requested.contains(sender)).collect();
                out.push(Output::Event(EngineEvent::ValueMissing { duty, value: hash, senders }));
            }
            Search::Wait => {}
        }
    }

    /// Emits a `ValueMissing` event for each losing value that this node requested from its voters, but did not receive in time. A losing
    /// value is any other than `decided`. The event names the voters that were asked.
    ///
    /// Call this when consensus decides. The event is otherwise emitted only after requests to all peers have failed, and the decision
    /// often cancels the requests before then.
    pub(super) fn report_withheld_values(&mut self, duty: Duty, decided: Hash, out: &mut Vec<Output>) {
        let Agreement { requests, values, .. } = self.agreement(duty);
        for (value, requested) in requests.overdue() {
            if value == decided || !values.is_missing(&value) {
                continue;
            }
            let senders: Vec<PeerIndex> =
                values.senders(&value).into_iter().filter(|sender| requested.contains(sender)).collect();
            if !senders.is_empty() {
                out.push(Output::Event(EngineEvent::ValueMissing { duty, value, senders }));
            }
        }
    }

    pub(super) fn handle_value_request(
        &mut self,
        from: PeerIndex,
        duty: Duty,
        hash: Hash,
        out: &mut Vec<Output>,
    ) {
        let Some(agreement) = self.duties.agreement_mut(&duty) else { return };
        let Some(value) = agreement.values.get(&hash).cloned() else { return };
        match agreement.requests.reply(from, hash) {
            Reply::Send => out.push(Output::SendMessage {
                to: To::Peer(from),
                message: PeerMessage::Value { duty, value },
            }),
            Reply::Ignore => {}
            Reply::NameAsFlooding => {
                out.push(Output::Event(EngineEvent::Fault {
                    peer: from,
                    duty,
                    why: DutyFault::TooManyValueRequests,
                }));
            }
        }
    }

    /// Handles a peer's response with a consensus value, such as a block, that this node knew only by hash. A value that is not being
    /// requested is silently dropped, since it may be a late response.
    pub(super) fn handle_peer_value(&mut self, duty: Duty, value: Value, out: &mut Vec<Output>) {
        let Some(agreement) = self.duties.agreement(&duty) else { return };
        if !agreement.requests.is_wanted(&value.hash) {
            return;
        }
        if agreement.decided.is_some() {
            return self.supply_decided_value(duty, value, out);
        }
        let namer = agreement.values.namer(&value.hash);
        if let Err((peer, why)) = self.duties.keep(&duty, vec![value], |_| namer) {
            return out.push(Output::Event(EngineEvent::Fault { peer, duty, why }));
        }
        self.resend_votes_with_values(duty, out);
        self.validate_open_values(duty, out);
    }

    /// Resends this node's consensus messages for the duty to the peers that may speak only Charon's protocol. Called when a value, such as
    /// a block, arrives that this node knew only by its hash.
    ///
    /// Charon's protocol attaches the full value to every vote, so those peers could not be sent this node's votes for it earlier. Does
    /// nothing if no vote was held back.
    pub(super) fn resend_votes_with_values(&mut self, duty: Duty, out: &mut Vec<Output>) {
        if std::mem::take(&mut self.agreement(duty).owes_old_peers) {
            for peer in self.presence.possibly_old().collect::<Vec<_>>() {
                self.step_consensus(duty, qbft::Input::Connected(peer), out);
            }
        }
    }
}
