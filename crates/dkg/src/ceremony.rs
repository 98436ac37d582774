//! The ceremony: all operators go through the same stages, and each stage begins when all have reached it.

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

/// Whether the output ends a ceremony, or belongs to its end. A node that restarts must still carry out these outputs.
pub fn is_end(output: &Output) -> bool {
    matches!(output, Output::WithdrawHandover | Output::Finished | Output::Failed(_))
}

/// The part of one node in a ceremony.
///
/// # What the caller must do
///
/// 1. Create the ceremony with [`new`](Ceremony::new), and keep the seed secret: this node's secret polynomials derive from it.
/// 2. Pass every event to [`step`](Ceremony::step), with the sender authenticated. Write each input to a journal first, so that a
///    restarted node cannot contradict what it has sent.
/// 3. Carry out the outputs, and respond with the input that an output's documentation names. Respond to [`Output::Encode`] at once; that
///    response needs no entry in the journal. Pass [`Input::HandoverPromised`] and [`Input::Stored`] only when the promise or the result
///    is on disk.
/// 4. Decide how long to wait. The ceremony has no timeouts, and [`waiting`](Ceremony::waiting) names the missing operators. Once
///    [`has_signed`](Ceremony::has_signed) is true, keep the journal even if this node gives up, since a peer may have a complete lock
///    and need this node to finish.
///
/// After a crash, create the ceremony with the same plan and seed, replay the journal without carrying out the outputs, step with
/// [`Input::Restarted`], and pass the collected outputs to [`resume`](Ceremony::resume). Then carry out what that leaves.
///
/// # What the ceremony promises
///
/// - The same plan, seed and inputs lead to the same state and outputs.
/// - The work of a stage begins only when all operators have reached the stage.
/// - [`Output::Store`] has a lock that all shares and all nodes of that lock have signed. From then on no message of a peer makes the
///   ceremony fail. An operator that leaves the cluster stores nothing.
/// - No step has outputs after [`Output::Finished`] or [`Output::Failed`].
#[derive(Debug)]
pub struct Ceremony {
    plan: Plan,
    seed: Seed,
    peers: Peers,
    stage: Stage,
    /// Whether the work of the stage has begun. It begins when all operators have reached the stage.
    has_begun: bool,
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
    /// A ceremony that waits for its peers. Each ceremony needs a new seed; a ceremony that resumes after a crash needs its old
    /// one.
    pub fn new(plan: Plan, seed: Seed) -> Ceremony {
        Ceremony {
            peers: Peers::new(&plan),
            key_generation: KeyGeneration::new(&plan),
            handover: HandoverAgreement::default(),
            plan,
            seed,
            stage: Stage::Gathering,
            has_begun: false,
            is_over: false,
            announcements: Announcements::default(),
            signatures: Signatures::default(),
            draft: LockDraft::default(),
            node_signatures: PerOperator::default(),
            is_stored: false,
        }
    }

    /// Applies an input and appends the resulting outputs to `out`. After [`Output::Finished`] or [`Output::Failed`] there are
    /// no more.
    pub fn step(&mut self, input: Input, out: &mut Vec<Output>) {
        if self.is_over {
            return;
        }
        let taken = match self.take(input, out) {
            // The lock is complete, so no message of a peer can prevent the result any more.
            Err(_) if self.stage >= Stage::Storing => Ok(()),
            taken => taken,
        };
        if let Err(failure) = taken.and_then(|()| self.advance(out)) {
            self.is_over = true;
            // There will be no lock without this node's signature, so the old shares may go on signing.
            if self.stage >= Stage::Lock && !self.has_signed() && self.handover.is_bound(&self.plan) {
                out.push(Output::WithdrawHandover);
            }
            out.push(Output::Failed(failure));
        }
    }

    /// Restores the outputs for this node after a restart. `out` has the outputs of the replayed journal: they were carried out
    /// or are lost. Peers get theirs again when they reconnect. Outputs that end the ceremony stay.
    pub fn resume(&self, out: &mut Vec<Output>) {
        out.retain(is_end);
        // A peer may wait for this step, even if this node only waits for others to leave.
        out.insert(0, Output::Step(self.plan.step(self.stage)));
        if self.is_over {
            return;
        }
        out.extend(self.announcements.drafts().cloned().map(Output::Encode));
        self.handover.resume(out);
        if self.stage == Stage::Lock && self.has_begun {
            out.extend(self.handover.unpromised(&self.plan).map(Output::PromiseHandover));
        }
        if self.stage == Stage::Storing && self.has_begun && !self.is_stored {
            out.extend(self.made().map(|made| Output::Store(Box::new(made))));
        }
    }

    /// The lock, once all operators have signed it.
    pub fn lock(&self) -> Option<&Lock> {
        if self.stage < Stage::Storing {
            return None;
        }
        self.draft.lock()
    }

    /// This node's shares for the finished lock of another operator; none if this ceremony did not make the lock.
    ///
    /// A verified lock proves that all operators have their shares, so a node that missed the end needs nothing else.
    pub fn shares_of(&self, lock: &Lock) -> Option<Vec<SecretKey>> {
        let me = usize::from(self.plan.share_of(self.plan.me())?.number()) - 1;
        let keys = self.draft.signers(SignedObject::LockHash);
        let is_ours = |(validator, keys): (&Validator, &Keys)| {
            let share = validator.shares.get(me);
            validator.group_key == keys.group_key()
                && share.is_some_and(|share| share.0.0 == keys.secret.public_key().to_bytes())
        };
        let fits = !keys.is_empty()
            && lock.validators.len() == keys.len()
            && lock.validators.iter().zip(keys).all(is_ours);
        if !fits {
            return None;
        }
        Some(keys.iter().map(|keys| keys.secret.clone()).collect())
    }

    /// Whether another operator may have a complete lock: this node has signed it, or is leaving the cluster, so that its signature is
    /// not needed.
    pub fn has_signed(&self) -> bool {
        self.has_announced_signature() || (self.stage == Stage::NodeSignatures && self.is_leaving())
    }

    /// Whether this node has sent its signature of the lock, or the message that stands for it.
    fn has_announced_signature(&self) -> bool {
        self.stage > Stage::NodeSignatures || (self.stage == Stage::NodeSignatures && self.has_begun)
    }

    /// The last epoch of the old shares, if the new ones replace any; known before any operator signs the new lock.
    pub fn last_old_epoch(&self) -> Option<Epoch> {
        self.handover.last_epoch(&self.plan)
    }

    /// The current stage, and the operators that are missing.
    pub fn waiting(&self) -> Waiting {
        let peers = if self.has_begun { self.missing() } else { self.peers.late(&self.plan, self.stage) };
        Waiting { stage: self.stage, peers }
    }

    fn take(&mut self, input: Input, out: &mut Vec<Output>) -> Result<(), Failure> {
        match input {
            Input::Joined(peer) => self.meet_peer(peer, out),
            Input::Left(peer) => self.peers.left(peer),
            Input::Restarted => self.peers.await_all(),
            Input::Reached { peer, step } => self.peers.reached(peer, step),
            Input::Encoded(announcement) => self.announcements.begin(&self.plan, announcement, out),
            Input::Endorse { from, announcement, request_id } => self
                .announcements
                .endorse(&self.plan, from, (&announcement, request_id), out)
                .map_err(|why| Failure::by(from, why))?,
            Input::Endorsement { by, topic, signature } => self
                .announcements
                .endorsed(&self.plan, by, (topic, signature), out)
                .map_err(|why| Failure::by(by, why))?,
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
            // After signing the lock, continue: another operator may need only this node.
            Input::GaveUp { .. } if self.has_announced_signature() => {}
            Input::GaveUp { peer, why } => return Err(Failure::by(peer, Cause::GaveUp(why))),
            Input::SignedUpTo(epoch) => self.handover.answer(epoch),
            Input::HandoverPromised => {
                if self.handover.unpromised(&self.plan).is_some() {
                    self.handover.promised();
                    self.sign(out);
                }
            }
            Input::HandoverTooLate(epoch) => return Err(self.handover.too_late(&self.plan, epoch)),
            Input::Stored => self.is_stored = true,
        }
        Ok(())
    }

    /// Repeats to a peer that has connected what it may have missed.
    fn meet_peer(&mut self, peer: PeerIndex, out: &mut Vec<Output>) {
        self.peers.joined(peer);
        self.announcements.repeat(peer, out);
        self.key_generation.repeat(peer, out);
        self.signatures.repeat(self.plan.me(), peer, out);
    }

    fn take_announcement(&mut self, from: PeerIndex, content: Announcement) -> Result<(), Cause> {
        match content {
            Announcement::SignedUpTo { epoch, session } => {
                self.handover.take(&self.plan, from, (epoch, session))
            }
            Announcement::NodeSignature(signature) => {
                self.node_signatures.take(from, signature);
                Ok(())
            }
            about_keys => self.key_generation.take_announcement((&self.plan, &self.seed), from, about_keys),
        }
    }

    /// Goes from stage to stage as far as possible.
    fn advance(&mut self, out: &mut Vec<Output>) -> Result<(), Failure> {
        loop {
            if !self.has_begun {
                if !self.peers.late(&self.plan, self.stage).is_empty() {
                    return Ok(());
                }
                self.has_begun = true;
                self.begin(out)?;
            }
            if !self.is_done(out)? {
                return Ok(());
            }
            let Some(next) = self.plan.after(self.stage) else {
                self.is_over = true;
                out.push(Output::Finished);
                return Ok(());
            };
            self.stage = next;
            self.has_begun = false;
            out.push(Output::Step(self.plan.step(next)));
        }
    }

    /// The operators whose part of the stage's work is missing.
    fn missing(&self) -> Vec<PeerIndex> {
        let silent = self.announcements.missing(&self.plan);
        if !silent.is_empty() {
            return silent;
        }
        match self.stage {
            Stage::Keys => {
                let makers = self.key_generation.missing(&self.plan);
                if makers.is_empty() { self.handover.missing(&self.plan) } else { makers }
            }
            Stage::Lock if self.handover.unpromised(&self.plan).is_some() => vec![self.plan.me()],
            Stage::Deposits | Stage::Registrations | Stage::Lock if self.is_leaving() => Vec::new(),
            Stage::Deposits | Stage::Registrations | Stage::Lock => {
                let object = self.signed_now();
                let missing = object.iter().map(|object| self.signatures.missing(&self.plan, *object));
                missing.max_by_key(Vec::len).unwrap_or_default()
            }
            Stage::NodeSignatures => self.node_signatures.missing(self.plan.participants()),
            Stage::Gathering | Stage::Storing | Stage::Done | Stage::Leaving => Vec::new(),
        }
    }

    /// What the shares sign in this stage.
    fn signed_now(&self) -> Vec<SignedObject> {
        match self.stage {
            Stage::Deposits => self.draft.deposits().collect(),
            Stage::Registrations => vec![SignedObject::Registrations],
            Stage::Lock => vec![SignedObject::LockHash],
            _ => Vec::new(),
        }
    }

    /// Begins this node's part of the stage's work.
    fn begin(&mut self, out: &mut Vec<Output>) -> Result<(), Failure> {
        match self.stage {
            Stage::Keys => {
                let begun = self.key_generation.begin(&self.plan, &self.seed, &mut self.announcements, out);
                begun.map_err(Failure::without_culprit)?;
                self.handover.begin(&self.plan, out);
            }
            Stage::Deposits | Stage::Registrations => self.sign(out),
            Stage::Lock => {
                if !self.is_leaving() {
                    self.draft.write(&self.plan, self.seed.draw("lock check", 0))?;
                }
                match self.handover.unpromised(&self.plan) {
                    Some(handover) => out.push(Output::PromiseHandover(handover)),
                    None => self.sign(out),
                }
            }
            Stage::NodeSignatures => self.sign_as_node(out),
            Stage::Storing if self.is_leaving() => self.is_stored = true,
            Stage::Storing => {
                self.draft.lock_mut().check(Check::NodeSignatures).map_err(Failure::without_culprit)?;
                out.extend(self.made().map(|made| Output::Store(Box::new(made))));
            }
            Stage::Gathering | Stage::Done | Stage::Leaving => {}
        }
        Ok(())
    }

    /// Whether all operators have done the stage's work. Takes over its result.
    fn is_done(&mut self, out: &mut Vec<Output>) -> Result<bool, Failure> {
        match self.stage {
            Stage::Gathering | Stage::Done | Stage::Leaving => return Ok(true),
            Stage::Storing => return Ok(self.is_stored),
            Stage::Keys => {
                let is_made =
                    self.key_generation.advance(&self.plan, &self.seed, &mut self.announcements, out)?;
                if let Some(session) = self.key_generation.session() {
                    let report = self.handover.report(&self.plan, session);
                    report.into_iter().for_each(|report| self.announcements.encode(report, out));
                    self.handover.check(session)?;
                }
                if !is_made || !self.handover.missing(&self.plan).is_empty() {
                    return Ok(false);
                }
                self.draft = LockDraft::new(&self.plan, self.key_generation.made())?;
            }
            _ if !self.missing().is_empty() => return Ok(false),
            _ if self.is_leaving() => {}
            // They are verified together with the registrations, which is faster.
            Stage::Deposits => {}
            Stage::Registrations => {
                let signed = self.draft.signed_messages(&self.plan);
                let keys = self.draft.signers(SignedObject::Registrations);
                let seed = self.seed.draw("coefficients", 0);
                let signatures = self.signatures.combine(&self.plan, keys, &signed, seed)?;
                self.draft.take_signatures(signatures);
            }
            Stage::Lock => {
                let signed = (self.draft.signers(SignedObject::LockHash), &self.draft.hash());
                let sum = self.signatures.sum(&self.plan, SignedObject::LockHash, signed)?;
                self.draft.lock_mut().signature_aggregate = sum.to_bytes().to_vec();
            }
            Stage::NodeSignatures => {
                let signatures = self.check_node_signatures()?;
                self.draft.lock_mut().node_signatures = signatures;
            }
        }
        Ok(true)
    }

    /// Signs with this node's shares what the stage needs.
    fn sign(&mut self, out: &mut Vec<Output>) {
        if self.is_leaving() {
            return;
        }
        for object in self.signed_now() {
            let roots = self.draft.roots(&self.plan, object);
            self.signatures.sign(&self.plan, object, (self.draft.signers(object), &roots), out);
        }
    }

    /// Signs the lock with this node's key. A node that leaves sends a message that stands for the signature.
    fn sign_as_node(&mut self, out: &mut Vec<Output>) {
        let signature = if self.is_leaving() {
            LEAVING.to_vec()
        } else {
            self.plan.key.sign(&self.draft.hash().0).to_vec()
        };
        self.node_signatures.take(self.plan.me(), signature.clone());
        self.announcements.encode(Announcement::NodeSignature(signature), out);
    }

    /// The node signatures of the new lock, by its operators.
    fn check_node_signatures(&self) -> Result<Vec<Vec<u8>>, Failure> {
        let hash = self.draft.hash();
        let mut signatures = Vec::new();
        for (peer, signature) in self.node_signatures.iter() {
            let is_member = self.plan.share_of(peer).is_some();
            let is_right = match self.plan.node(peer) {
                Some(node) if is_member => node.verify(&hash.0, signature),
                _ => *signature == LEAVING,
            };
            if !is_right {
                return Err(Failure::by(peer, Cause::NodeSignature));
            }
            if is_member {
                signatures.push(signature.clone());
            }
        }
        Ok(signatures)
    }

    fn made(&self) -> Option<CeremonyResult> {
        let lock = self.draft.lock()?.clone();
        let shares =
            self.draft.signers(SignedObject::LockHash).iter().map(|keys| keys.secret.clone()).collect();
        Some(CeremonyResult { lock, shares, last_old_epoch: self.last_old_epoch() })
    }

    /// Whether this operator leaves the cluster: it helps to make the new shares and gets none.
    pub fn is_leaving(&self) -> bool {
        self.plan.share_of(self.plan.me()).is_none()
    }
}
