//! The key ceremony's state machine. All operators go through the same stages, in lockstep: nobody starts work on a stage until everyone
//! has finished the previous one.

mod draft;
mod peers;
mod stage;

use bls::SecretKey;
use cluster::{Check, Lock, Validator};
use eth::Epoch;
use qbft::PeerIndex;

use crate::announcements::Announcements;
use crate::handover::HandoverAgreement;
use crate::key_generation::KeyGeneration;
use crate::keys::Keys;
use crate::per_operator::PerOperator;
use crate::signatures::Signatures;
use crate::{Announcement, Cause, CeremonyResult, Failure, Input, LEAVING, Output, Plan, Seed, SignedObject};

use draft::LockDraft;
use peers::Peers;
pub use stage::{Stage, Waiting};

/// Returns true if `output` ends the key ceremony: it reports success or failure, or cleans up after a failure.
///
/// After a restart, the caller replays the ceremony's saved inputs, which produces all earlier outputs again. The caller must still act on
/// the ceremony's result, but must not repeat the other steps. So [`Ceremony::resume`] keeps a replayed output only if this function
/// returns true for it.
pub fn is_final_output(output: &Output) -> bool {
    matches!(output, Output::WithdrawHandover | Output::Finished | Output::Failed(_))
}

/// One node's state machine for a key ceremony, in which the operators generate or reshare validator keys and sign a new cluster lock.
///
/// # What the caller must do
///
/// 1. Create the ceremony with [`new`](Ceremony::new), from a plan (who takes part, and what to produce) and a random seed. Keep the seed
///    secret: this node's secret polynomials derive from it.
/// 2. Authenticate the sender of each input, append the input to a journal on disk, and only then pass it to [`step`](Ceremony::step). The
///    journal keeps a restarted node from contradicting what it has sent.
/// 3. Carry out the outputs. If an output needs a response, its documentation names the input. Respond to [`Output::Encode`] at once; that
///    response needs no journal entry. Pass [`Input::Stored`] only when the result is on disk. In a resharing, pass
///    [`Input::HandoverPromised`] only when the last epoch in which the old key shares may sign is on disk.
/// 4. Decide how long to wait. The ceremony has no timeouts, and [`waiting`](Ceremony::waiting) names the missing operators. Once
///    [`has_signed`](Ceremony::has_signed) is true, keep the journal even if this node gives up. A peer may already have a fully signed
///    cluster lock, so this node must remain able to complete the ceremony.
///
/// After a crash, create the ceremony with the same plan and seed. Replay the journal, and then pass [`Input::Restarted`]. Give the outputs
/// of both steps to [`resume`](Ceremony::resume), which edits the list. Carry out only the edited list.
///
/// # What the ceremony guarantees
///
/// - The same plan, seed and inputs lead to the same state and outputs.
/// - The work of each stage, such as key generation, begins only when all operators have finished the previous stage.
/// - The cluster lock in [`Output::Store`] is signed by all of its key shares and all of its nodes. From then on, no peer's message can
///   make the ceremony fail. An operator that leaves the cluster stores nothing.
/// - There are no outputs after [`Output::Finished`] or [`Output::Failed`].
#[derive(Debug)]
pub struct Ceremony {
    plan: Plan,
    seed: Seed,
    peers: Peers,
    stage: Stage,
    /// Whether the work of the current stage has begun. It begins once all operators have reached the stage.
    has_stage_begun: bool,
    is_over: bool,
    announcements: Announcements,
    key_generation: KeyGeneration,
    handover: HandoverAgreement,
    signatures: Signatures,
    draft: LockDraft,
    node_signatures: PerOperator<Vec<u8>>,
    is_stored: bool,
}

impl Ceremony {
    /// Creates a ceremony that waits for its peers. A new ceremony needs a fresh seed. A ceremony that resumes after a crash needs its
    /// original seed.
    pub fn new(plan: Plan, seed: Seed) -> Ceremony {
        Ceremony {
            peers: Peers::new(&plan),
            key_generation: KeyGeneration::new(&plan),
            handover: HandoverAgreement::default(),
            plan,
            seed,
            stage: Stage::Gathering,
            has_stage_begun: false,
            is_over: false,
            announcements: Announcements::default(),
            signatures: Signatures::default(),
            draft: LockDraft::default(),
            node_signatures: PerOperator::default(),
            is_stored: false,
        }
    }

    /// Applies an input, and appends the resulting outputs to `out`. Does nothing after [`Output::Finished`] or [`Output::Failed`].
    pub fn step(&mut self, input: Input, out: &mut Vec<Output>) {
        if self.is_over {
            return;
        }
        let applied = self.apply_input(input, out);
        // Once the lock is complete, a peer's bad message must not make the ceremony fail. So from then on, errors from handling an input
        // are ignored.
        let is_lock_complete = self.stage >= Stage::Storing;
        let result = match applied {
            Err(failure) if !is_lock_complete => Err(failure),
            _ => self.advance(out),
        };
        if let Err(failure) = result {
            self.is_over = true;
            // Our ledger may have promised to stop signing with the old key shares. If we have not signed the new lock, nobody can complete
            // it. The old shares then stay in use, so withdraw the promise.
            let may_have_promised = self.stage >= Stage::Lock && self.handover.limits_our_shares(&self.plan);
            if may_have_promised && !self.has_signed() {
                out.push(Output::WithdrawHandover);
            }
            out.push(Output::Failed(failure));
        }
    }

    /// Selects the actions that the caller must execute after a restart. The caller first replays the ceremony's saved inputs, and passes
    /// the resulting actions in `out`. This function edits that list in place.
    ///
    /// A replayed action is kept only if it ends the ceremony (see [`is_final_output`]). Requests that still await the caller's response
    /// are added again. Messages for peers are dropped, because the ceremony resends them when a peer reconnects.
    pub fn resume(&self, out: &mut Vec<Output>) {
        out.retain(is_final_output);
        // Report this node's stage to the peers. Even if this node has finished, a peer may still be waiting for that report.
        out.insert(0, Output::Step(self.plan.step(self.stage)));
        if self.is_over {
            return;
        }
        // A draft is an announcement that the caller has not encoded yet.
        out.extend(self.announcements.drafts().cloned().map(Output::Encode));
        self.handover.resume(out);
        if self.stage == Stage::Lock && self.has_stage_begun {
            out.extend(self.handover.epoch_to_promise(&self.plan).map(Output::PromiseHandover));
        }
        if self.stage == Stage::Storing && self.has_stage_begun && !self.is_stored {
            out.extend(self.result().map(|result| Output::Store(Box::new(result))));
        }
    }

    /// The lock, once all operators have signed it.
    pub fn lock(&self) -> Option<&Lock> {
        if self.stage < Stage::Storing {
            return None;
        }
        self.draft.lock()
    }

    /// Returns this node's key shares for `lock`, a fully signed cluster lock obtained from another operator. Returns `None` if this key
    /// ceremony did not produce that lock.
    ///
    /// The caller must have verified the lock. A valid lock proves that all operators have their shares. So a node that missed the last
    /// stages of the ceremony can finish with that lock.
    pub fn shares_of(&self, lock: &Lock) -> Option<Vec<SecretKey>> {
        let position = usize::from(self.plan.share_of(self.plan.me())?.number()) - 1;
        let our_keys = self.draft.all_keys();
        if our_keys.is_empty() || lock.validators.len() != our_keys.len() {
            return None;
        }
        let has_our_keys = |(validator, keys): (&Validator, &Keys)| {
            let our_share = cluster::ShareKey(eth::PublicKeyBytes(keys.secret.public_key().to_bytes()));
            validator.group_key == keys.group_key() && validator.shares.get(position) == Some(&our_share)
        };
        if !lock.validators.iter().zip(our_keys).all(has_our_keys) {
            return None;
        }
        Some(our_keys.iter().map(|keys| keys.secret.clone()).collect())
    }

    /// Whether this node has given all of its signatures for the new cluster lock, so that the other operators may be able to complete the
    /// lock.
    ///
    /// A node that is leaving the cluster does not sign the lock. It counts as having signed once it reaches the last signing stage,
    /// `Stage::NodeSignatures`.
    pub fn has_signed(&self) -> bool {
        self.has_announced_signature() || (self.stage == Stage::NodeSignatures && self.is_leaving())
    }

    /// Whether this node has sent its signature of the cluster lock. A leaving operator sends a placeholder instead, which also counts.
    fn has_announced_signature(&self) -> bool {
        self.stage > Stage::NodeSignatures || (self.stage == Stage::NodeSignatures && self.has_stage_begun)
    }

    /// Returns the last epoch in which the old key shares may sign, which the operators of a resharing agree on before anyone signs the new
    /// cluster lock. Returns `None` until they have agreed.
    ///
    /// Always `None` if the ceremony generates keys, or if any node might run Charon. A resharing with Charon agrees on no such epoch.
    /// Instead, all nodes must be stopped for two epochs before the new shares are used.
    pub fn last_old_epoch(&self) -> Option<Epoch> {
        self.handover.last_epoch(&self.plan)
    }

    pub fn waiting(&self) -> Waiting {
        let peers =
            if self.has_stage_begun { self.missing() } else { self.peers.not_yet_at(&self.plan, self.stage) };
        Waiting { stage: self.stage, peers }
    }

    fn apply_input(&mut self, input: Input, out: &mut Vec<Output>) -> Result<(), Failure> {
        match input {
            Input::Joined(peer) => self.on_peer_joined(peer, out),
            Input::Left(peer) => self.peers.mark_disconnected(peer),
            Input::Restarted => self.peers.reset_presence(),
            Input::Reached { peer, step } => self.peers.record_step(peer, step),
            Input::Encoded(announcement) => self.announcements.begin(&self.plan, announcement, out),
            Input::Endorse { from, announcement, request_id } => {
                let result = self.announcements.endorse(&self.plan, from, (&announcement, request_id), out);
                result.map_err(|why| Failure::by(from, why))?;
            }
            Input::Endorsement { by, topic, signature } => {
                let result = self.announcements.add_endorsement(&self.plan, by, (topic, signature), out);
                result.map_err(|why| Failure::by(by, why))?;
            }
            Input::Announced { from, announcement } => {
                let content = self.announcements.accept(&self.plan, from, announcement)?;
                self.take_announcement(from, content).map_err(|why| Failure::by(from, why))?;
            }
            Input::Shares { from, shares } => {
                self.key_generation.take_shares(from, shares).map_err(|why| Failure::by(from, why))?;
            }
            Input::Pedersen { from, message } => self
                .key_generation
                .take_message(&self.plan, from, message)
                .map_err(|why| Failure::by(from, why))?,
            Input::Signatures { from, set } => {
                self.signatures.take(&self.plan, self.draft.signers(set.object), from, set);
            }
            Input::Unreadable { from, why } => return Err(Failure::by(from, Cause::Unreadable(why))),
            // After signing the lock, this node continues even if a peer gives up. One of the remaining operators may need only this node's
            // messages to finish.
            Input::GaveUp { .. } if self.has_announced_signature() => {}
            Input::GaveUp { peer, why } => return Err(Failure::by(peer, Cause::GaveUp(why))),
            Input::SignedUpTo(epoch) => self.handover.set_own_epoch(epoch),
            Input::HandoverPromised => {
                // This input confirms that the ledger has stored the last epoch in which the old shares may sign. If this node was waiting
                // for that confirmation, it may now sign the lock.
                if self.handover.epoch_to_promise(&self.plan).is_some() {
                    self.handover.mark_promised();
                    self.sign(out);
                }
            }
            Input::HandoverTooLate(epoch) => return Err(self.handover.too_late(&self.plan, epoch)),
            Input::Stored => self.is_stored = true,
        }
        Ok(())
    }

    /// Marks a peer as connected, and resends the messages that the peer may have missed.
    fn on_peer_joined(&mut self, peer: PeerIndex, out: &mut Vec<Output>) {
        self.peers.mark_connected(peer);
        self.announcements.resend(peer, out);
        self.key_generation.resend(peer, out);
        self.signatures.resend(self.plan.me(), peer, out);
    }

    fn take_announcement(&mut self, from: PeerIndex, content: Announcement) -> Result<(), Cause> {
        match content {
            Announcement::SignedUpTo { epoch, session } => {
                self.handover.take(&self.plan, from, (epoch, session))
            }
            Announcement::NodeSignature(signature) => {
                self.node_signatures.insert_if_absent(from, signature);
                Ok(())
            }
            key_announcement => {
                self.key_generation.take_announcement((&self.plan, &self.seed), from, key_announcement)
            }
        }
    }

    /// Advances through the stages until one of them has to wait.
    fn advance(&mut self, out: &mut Vec<Output>) -> Result<(), Failure> {
        loop {
            if !self.has_stage_begun {
                let late_peers = self.peers.not_yet_at(&self.plan, self.stage);
                if !late_peers.is_empty() {
                    return Ok(());
                }
                self.has_stage_begun = true;
                self.begin_stage(out)?;
            }
            if !self.try_finish_stage(out)? {
                return Ok(());
            }
            let Some(next) = self.plan.stage_after(self.stage) else {
                self.is_over = true;
                out.push(Output::Finished);
                return Ok(());
            };
            self.stage = next;
            self.has_stage_begun = false;
            out.push(Output::Step(self.plan.step(next)));
        }
    }

    /// Returns the operators whose contribution to the current stage is missing.
    fn missing(&self) -> Vec<PeerIndex> {
        // Every peer has to endorse (sign) our announcements. In any stage, report missing endorsements first.
        let missing_endorsers = self.announcements.missing(&self.plan);
        if !missing_endorsers.is_empty() {
            return missing_endorsers;
        }
        match self.stage {
            Stage::Keys => {
                let missing_for_keys = self.key_generation.missing(&self.plan);
                if missing_for_keys.is_empty() { self.handover.missing(&self.plan) } else { missing_for_keys }
            }
            Stage::Deposits | Stage::Registrations | Stage::Lock => self.missing_share_signers(),
            Stage::NodeSignatures => self.node_signatures.missing(self.plan.participants()),
            Stage::Gathering | Stage::Storing | Stage::Done | Stage::Leaving => Vec::new(),
        }
    }

    /// Returns the operators whose partial signatures this node is waiting for in the current stage. The list is empty if it is waiting for
    /// none.
    ///
    /// A stage can need several batches of signatures from each operator, such as one for 1 ETH deposits and one for 32 ETH deposits. The
    /// list then covers only the batch with the most missing signatures, and so may be incomplete.
    fn missing_share_signers(&self) -> Vec<PeerIndex> {
        // This node signs the lock only after its own ledger has recorded the old shares' last epoch.
        let is_last_epoch_unrecorded = || self.handover.epoch_to_promise(&self.plan).is_some();
        if self.stage == Stage::Lock && is_last_epoch_unrecorded() {
            return vec![self.plan.me()];
        }
        // A node that is leaving the cluster collects no signatures.
        if self.is_leaving() {
            return Vec::new();
        }
        // This stage may sign several objects, and each has its own list of missing signers. Return only the longest of these lists.
        let objects = self.objects_to_sign();
        let missing_per_object = objects.iter().map(|object| self.signatures.missing(&self.plan, *object));
        missing_per_object.max_by_key(Vec::len).unwrap_or_default()
    }

    fn objects_to_sign(&self) -> Vec<SignedObject> {
        match self.stage {
            Stage::Deposits => self.draft.deposits().collect(),
            Stage::Registrations => vec![SignedObject::Registrations],
            Stage::Lock => vec![SignedObject::LockHash],
            _ => Vec::new(),
        }
    }

    /// Starts this node's work for the ceremony's current stage, such as generating keys or signing the lock.
    fn begin_stage(&mut self, out: &mut Vec<Output>) -> Result<(), Failure> {
        match self.stage {
            Stage::Keys => {
                self.key_generation
                    .begin(&self.plan, &self.seed, &mut self.announcements, out)
                    .map_err(Failure::without_culprit)?;
                self.handover.begin(&self.plan, out);
            }
            Stage::Deposits | Stage::Registrations => self.sign(out),
            Stage::Lock => {
                if !self.is_leaving() {
                    self.draft.build_lock(&self.plan, self.seed.draw("lock check", 0))?;
                }
                // Before this node signs the lock, its ledger must promise that the old shares sign nothing after their last epoch.
                // Otherwise old and new shares could sign in the same epoch.
                match self.handover.epoch_to_promise(&self.plan) {
                    // This node signs the lock later, when `Input::HandoverPromised` arrives.
                    Some(last_epoch) => out.push(Output::PromiseHandover(last_epoch)),
                    None => self.sign(out),
                }
            }
            Stage::NodeSignatures => self.sign_with_node_key(out),
            // A node that is leaving the cluster has no result to store.
            Stage::Storing if self.is_leaving() => self.is_stored = true,
            Stage::Storing => {
                self.draft.lock_mut().check(Check::NodeSignatures).map_err(Failure::without_culprit)?;
                out.extend(self.result().map(|result| Output::Store(Box::new(result))));
            }
            Stage::Gathering | Stage::Done | Stage::Leaving => {}
        }
        Ok(())
    }

    /// Returns whether all operators have done the work of the key ceremony's current stage. If so, any resulting keys or signatures are
    /// added to the new cluster lock that is being built (`self.draft`).
    fn try_finish_stage(&mut self, out: &mut Vec<Output>) -> Result<bool, Failure> {
        match self.stage {
            Stage::Gathering | Stage::Done | Stage::Leaving => Ok(true),
            Stage::Storing => Ok(self.is_stored),
            Stage::Keys => self.try_finish_keys(out),
            Stage::Deposits | Stage::Registrations | Stage::Lock | Stage::NodeSignatures => {
                if !self.missing().is_empty() {
                    return Ok(false);
                }
                // A node that is leaving the cluster builds no lock.
                if !self.is_leaving() {
                    self.add_signatures_to_draft()?;
                }
                Ok(true)
            }
        }
    }

    /// Advances key generation as far as the messages received so far allow. Once the stage is complete, starts building the new cluster
    /// lock and returns true.
    ///
    /// In a resharing among Phalanx nodes, the stage also needs a report from every participant that holds old key shares. Each reports the
    /// latest epoch in which it may have signed, so that the old shares can be set to expire a few epochs later.
    fn try_finish_keys(&mut self, out: &mut Vec<Output>) -> Result<bool, Failure> {
        let has_keys = self.key_generation.advance(&self.plan, &self.seed, &mut self.announcements, out)?;
        if let Some(session) = self.key_generation.session() {
            // Each old operator reports the latest epoch in which it has signed. These reports determine the last epoch of the old key
            // shares. Begin to broadcast our report, and check the reports that have arrived.
            if let Some(report) = self.handover.report(&self.plan, session) {
                self.announcements.begin_broadcast(report, out);
            }
            self.handover.check(session)?;
        }
        let has_all_reports = self.handover.missing(&self.plan).is_empty();
        let is_finished = has_keys && has_all_reports;
        if is_finished {
            self.draft = LockDraft::new(&self.plan, self.key_generation.generated_keys())?;
        }
        Ok(is_finished)
    }

    /// Verifies the signatures that the operators have exchanged in `self.stage`, and adds them to the cluster lock under construction
    /// (`self.draft`). All of them must have arrived.
    ///
    /// Does nothing in `Stage::Deposits`. The deposit signatures are verified in `Stage::Registrations`, in one batch with the builder
    /// registrations.
    fn add_signatures_to_draft(&mut self) -> Result<(), Failure> {
        match self.stage {
            Stage::Registrations => {
                let objects = self.draft.objects_with_roots(&self.plan);
                let keys = self.draft.signers(SignedObject::Registrations);
                let seed = self.seed.draw("coefficients", 0);
                let signatures = self.signatures.combine(&self.plan, keys, &objects, seed)?;
                self.draft.take_signatures(signatures);
            }
            Stage::Lock => {
                let keys = self.draft.signers(SignedObject::LockHash);
                let lock_hash = self.draft.hash();
                let sum = self.signatures.sum(&self.plan, SignedObject::LockHash, (keys, &lock_hash))?;
                self.draft.lock_mut().signature_aggregate = sum.to_bytes().to_vec();
            }
            Stage::NodeSignatures => {
                let signatures = self.check_node_signatures()?;
                self.draft.lock_mut().node_signatures = signatures;
            }
            // The deposit signatures are verified in the next stage, in one batch with the registrations.
            Stage::Deposits => {}
            Stage::Gathering | Stage::Keys | Stage::Storing | Stage::Done | Stage::Leaving => {}
        }
        Ok(())
    }

    /// Uses this node's key shares to sign what the key ceremony's current stage requires: the deposits, the builder registrations or the
    /// cluster lock's hash. Does nothing if this operator is leaving the cluster.
    fn sign(&mut self, out: &mut Vec<Output>) {
        if self.is_leaving() {
            return;
        }
        for object in self.objects_to_sign() {
            let roots = self.draft.roots(&self.plan, object);
            self.signatures.sign(&self.plan, object, (self.draft.signers(object), &roots), out);
        }
    }

    /// Signs the new cluster lock's hash with this node's identity key, and starts broadcasting the signature. A node that is leaving the
    /// cluster sends fixed placeholder bytes (`LEAVING`) instead of a signature.
    fn sign_with_node_key(&mut self, out: &mut Vec<Output>) {
        let signature = if self.is_leaving() {
            LEAVING.to_vec()
        } else {
            self.plan.key.sign(&self.draft.hash().0).to_vec()
        };
        self.node_signatures.insert_if_absent(self.plan.me(), signature.clone());
        self.announcements.begin_broadcast(Announcement::NodeSignature(signature), out);
    }

    /// Verifies that each operator of the new cluster has signed the cluster lock's hash with its node's identity key. Returns these
    /// signatures in operator order. An operator that is leaving must have sent the placeholder `LEAVING` instead.
    fn check_node_signatures(&self) -> Result<Vec<Vec<u8>>, Failure> {
        let hash = self.draft.hash();
        let mut signatures = Vec::new();
        for (peer, signature) in self.node_signatures.iter() {
            let is_member = self.plan.share_of(peer).is_some();
            let is_valid = if is_member && let Some(node) = self.plan.node(peer) {
                node.verify(&hash.0, signature)
            } else {
                *signature == LEAVING
            };
            if !is_valid {
                return Err(Failure::by(peer, Cause::NodeSignature));
            }
            if is_member {
                signatures.push(signature.clone());
            }
        }
        Ok(signatures)
    }

    fn result(&self) -> Option<CeremonyResult> {
        let lock = self.draft.lock()?.clone();
        let shares = self.draft.all_keys().iter().map(|keys| keys.secret.clone()).collect();
        Some(CeremonyResult { lock, shares, last_old_epoch: self.last_old_epoch() })
    }

    /// Whether this operator is leaving the cluster. A departing operator helps to create the new shares, but receives none.
    pub fn is_leaving(&self) -> bool {
        self.plan.share_of(self.plan.me()).is_none()
    }
}
