//! Drives the *rollback check*, which detects a slashing ledger that was replaced by an old copy. The node asks its peers for its
//! *watermarks*: the highest epochs and slot that they have seen it sign. It then makes the ledger refuse to sign at or below them. This
//! module also responds to the peers' own queries.

use eth::Slot;
use qbft::{PeerIndex, Time};
use slashing::{Behind, Rejection, Signable, Watermark};

use super::Engine;
use crate::rollback::PeerMemory;
use crate::rollback::own_duplicates::DuplicateStatus;
use crate::rollback::trust::{ChainTime, Found};
use crate::window::Window;
use crate::{
    EngineEvent, Marker, Output, PeerWatermarks, Signed, WatermarkQuery, WatermarkQueryId, WatermarkReply,
};

/// Returns the time until which a newly started node only observes consensus. The node does not vote on duties whose consensus starts
/// before then.
///
/// A node may be started twice by mistake. Its two processes could vote for different values, which amounts to one Byzantine node. A
/// cluster of two or three cannot tolerate a Byzantine node. So there, the node waits until two slots after it first connects to a peer. By
/// then, its peers would have reported a second process.
///
/// A larger cluster tolerates the fault, and a single node has no peers to report it. In both cases the result is `began`, the node's start
/// time.
pub(super) fn observes_until(
    peers: usize,
    began: Time,
    first_connected: Option<Time>,
    window: &Window,
) -> Time {
    if peers == 1 || qbft::faults(peers) > 0 {
        return began;
    }
    first_connected.map_or(Time(i64::MAX), |connected| Time(connected.0.saturating_add(2 * window.slot_ns())))
}

impl Engine {
    /// Returns the highest epochs and slot that this node has seen each peer sign, and the period over which it has recorded them. Persist
    /// the result across restarts: peers query this record to check whether their slashing protection databases are outdated.
    pub fn memory(&self) -> PeerMemory {
        self.guards.rollback.memory(self.now)
    }

    /// Returns the highest source epoch, target epoch and block slot (the watermark) that this node has seen each peer sign, for each
    /// validator.
    pub fn peer_watermarks(&self) -> &PeerWatermarks {
        self.guards.rollback.all_seen()
    }

    pub(super) fn is_other_peer(&self, peer: PeerIndex) -> bool {
        usize::from(peer.0) < self.config.peers && peer != self.config.me
    }

    pub(super) fn handle_watermark_query(
        &mut self,
        from: PeerIndex,
        id: WatermarkQueryId,
        query: &WatermarkQuery,
        out: &mut Vec<Output>,
    ) {
        if !self.is_other_peer(from) {
            return;
        }
        self.guards.rollback.record_query(from, query, self.now);
        let reply = self.guards.rollback.reply(from, query, self.now);
        out.push(Output::WatermarkReply { query: id, reply });
        self.report_duplicates(out);
    }

    /// Emits an event for each peer that has started or stopped running two processes at once.
    fn report_duplicates(&mut self, out: &mut Vec<Output>) {
        let duplicated = self.guards.rollback.duplicates.found(self.now);
        let known = std::mem::take(&mut self.guards.duplicated_peers);
        for (peer, (older, newer)) in &duplicated {
            if !known.contains(peer) {
                out.push(Output::Event(EngineEvent::PeerRunsTwice {
                    peer: *peer,
                    older: *older,
                    newer: *newer,
                }));
            }
        }
        self.guards.duplicated_peers = duplicated.into_keys().collect();
        let over = known.difference(&self.guards.duplicated_peers);
        out.extend(over.map(|peer| Output::Event(EngineEvent::PeerRunsOnce(*peer))));
    }

    pub(super) fn handle_watermark_reply(
        &mut self,
        from: PeerIndex,
        reply: WatermarkReply,
        out: &mut Vec<Output>,
    ) {
        if !self.is_other_peer(from) {
            return;
        }
        let WatermarkReply { at, seen, since, linked_since, duplicate } = reply;
        self.guards.rollback.note_reply_time(from, at);
        self.clocks.set_clock(from, at.0.saturating_sub(self.now.0));
        self.guards.rollback.note_peer_coverage(
            from,
            since,
            linked_since,
            self.clocks.agrees(from, &self.window),
        );
        self.guards.rollback.own_duplicates.note_reply(from, duplicate, self.now);
        if let Some(mut seen) = seen {
            seen.retain(|key, _| self.is_ours(key));
            // Peers accept partial signatures for the next slot, so an honest peer's watermarks can be one slot ahead.
            let present = self.chain_time_after(1);
            let has_false_claims = self.guards.rollback.take_claims(from, seen, present, self.now);
            if has_false_claims {
                out.push(Output::Event(EngineEvent::FalseWatermarks(from)));
            }
        }
    }

    pub(super) fn handle_unsupported_watermarks(&mut self, peer: PeerIndex) {
        if self.is_other_peer(peer) {
            self.guards.rollback.trust.mark_unsupported(peer);
        }
    }

    /// The slot that lies `slots` after the current one, and its epoch.
    pub(super) fn chain_time_after(&self, slots: u64) -> ChainTime {
        let slot = Slot(self.window.slot_at(self.now).0.saturating_add(slots));
        ChainTime { epoch: self.window.spec().epoch_of(slot), slot }
    }

    pub(super) fn handle_raised_floors(
        &mut self,
        behind: Result<Vec<Behind>, Rejection>,
        out: &mut Vec<Output>,
    ) {
        let Found { behind, claimants } =
            self.guards.rollback.trust.finish_raising(behind.ok(), self.now, &self.window);
        if behind.is_empty() {
            return;
        }
        for one in &behind {
            self.guards.rollback.note_foreign(one.key, one.seen.beyond(one.ledger));
        }
        self.revoke_conflicting_permits(&behind.iter().map(|one| one.key).collect());
        let highest =
            |all: &mut dyn Iterator<Item = Watermark>| all.fold(Watermark::default(), Watermark::raised_to);
        out.push(Output::Event(EngineEvent::LedgerBehind {
            validators: behind.len(),
            ledger: highest(&mut behind.iter().map(|one| one.ledger)),
            seen: highest(&mut behind.iter().map(|one| one.seen)),
            peers: claimants,
        }));
    }

    pub(super) fn query_watermarks(&self, to: PeerIndex, out: &mut Vec<Output>) {
        out.push(Output::WatermarkQuery { to, query: self.guards.rollback.query(to) });
    }

    /// Advances the rollback check, which detects a slashing DB that was replaced by an old copy:
    ///
    /// - When due, asks the peers for the highest attestation epochs and block slot that they have seen this node sign.
    /// - Tells the slashing DB to refuse anything at or below those epochs and that slot.
    /// - Decides whether signing may start or must stop.
    pub(super) fn advance_rollback_check(&mut self, out: &mut Vec<Output>) {
        if self.guards.rollback.poll_query_timer(self.now, &self.window) {
            self.query_all_watermarks(out);
        }
        self.update_own_duplicates(out);
        if self.guards.rollback.own_duplicates.runs_twice() {
            self.guards.rollback.trust.note_other_process();
        }
        let now = self.now;
        let window = &self.window;
        let trust = &mut self.guards.rollback.trust;
        if let Some(reason) = trust.settle(&mut self.clocks, now, window) {
            out.push(Output::DeleteMarker(Marker::AfterCharon));
            out.push(Output::Event(EngineEvent::LedgerTrusted(reason)));
        }
        // If the local clock were wrong, a Byzantine peer could raise the ledger's floors to a distant epoch, and so stop all signing.
        if self.clocks.is_plausible(qbft::faults(self.config.peers), window)
            && let Some(floors) = trust.take_floors(self.config.validators.keys().copied(), now, window)
        {
            out.push(Output::FastForward(floors));
        }
        self.release_withheld(out);
    }

    /// Asks all connected peers for their watermarks: the highest epochs and slots that they have seen this node sign. Peers that do not
    /// support this query are skipped until they reconnect.
    fn query_all_watermarks(&self, out: &mut Vec<Output>) {
        for peer in &self.connected {
            if !self.guards.rollback.trust.lacks_support(*peer) {
                self.query_watermarks(*peer, out);
            }
        }
    }

    fn update_own_duplicates(&mut self, out: &mut Vec<Output>) {
        let was_newer = self.guards.rollback.own_duplicates.forbids_signing();
        let Some(status) = self.guards.rollback.own_duplicates.update(self.now) else { return };
        let peers = self.guards.rollback.own_duplicates.reporters();
        let other = self.guards.rollback.own_duplicates.other();
        out.push(Output::Event(EngineEvent::RunsTwice { status, peers, other }));
        match status {
            // The other process has signed messages that this process's ledger lacks.
            DuplicateStatus::Newer => self.guards.rollback.trust.doubt(self.now),
            DuplicateStatus::Older => self.guards.rollback.trust.reset_claims(),
            DuplicateStatus::Single | DuplicateStatus::Unconfirmed => {}
        }
        if was_newer {
            self.guards.rollback.trust.doubt(self.now);
            self.query_all_watermarks(out);
        }
    }

    /// Retries the attestations and blocks that were put on hold because the slashing DB might be outdated. Does nothing unless the
    /// restrictions on signing have changed since they were last checked.
    fn release_withheld(&mut self, out: &mut Vec<Output>) {
        let is_changed = self.guards.rollback.poll_clearance_change();
        if is_changed && self.guards.has_withheld {
            self.retry_withheld_permits(out);
        }
    }

    /// Does the periodic upkeep of what this node tracks about its peers:
    ///
    /// - Reports any peer that is running two processes at once.
    /// - Forgets peer processes that this node has stopped hearing from.
    /// - Saves the highest attestation epochs and block slot that each peer has signed. A peer can later ask this node for its own entry,
    ///   to check that its slashing DB is up to date.
    pub(super) fn sweep_rollback_check(&mut self, out: &mut Vec<Output>) {
        self.report_duplicates(out);
        self.guards.rollback.duplicates.sweep(self.now);
        self.guards.rollback.compact();
        out.push(Output::StoreWatermarks(self.memory()));
    }

    /// Returns the peers that have told this node what they have seen it sign. The node uses their replies to check whether its slashing DB
    /// is outdated.
    pub fn peers_that_responded(&self) -> Vec<PeerIndex> {
        self.guards.rollback.trust.responded().collect()
    }
}

/// Returns an attestation's source and target epochs, or a block's slot, as a `Watermark`. Returns `None` for messages that are not
/// slashable.
pub(super) fn watermark_of(signed: &Signed) -> Option<Watermark> {
    slashable(signed).map(Watermark::of)
}

/// Converts the message to the form that the slashing DB checks, or returns `None` if it is not slashable.
pub(super) fn slashable(signed: &Signed) -> Option<Signable> {
    match signed {
        Signed::Attestation { data, .. } => {
            Some(Signable::Attestation { source: data.source.epoch, target: data.target.epoch })
        }
        Signed::Block(proposal) => Some(Signable::Block { slot: proposal.slot() }),
        Signed::BlockRoot { slot, .. } => Some(Signable::Block { slot: *slot }),
        _ => None,
    }
}
