//! Pedersen's algorithm for new keys, or for new shares of existing keys (Pedersen 1991; Gennaro, Jarecki, Krawczyk and Rabin
//! 1999), as on the wire (docs/protocol/wire.md 6.5).
//!
//! ```text
//!  announce_key()   our key for the ceremony, to all operators ─► a session for each validator
//!  advance()        validator by validator: instance.rs ─► all operators announce their share's public key ─► the next one
//! ```
//!
//! A new key is the sum of all dealers' polynomials. To reshare an existing key, each dealer distributes its old share, and the new
//! polynomial is interpolated from the dealers' polynomials. The new polynomial's value at 0 is still the validator's key.

mod ecies;
mod instance;
mod received;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bls::{PublicKey, SecretKey};
use qbft::PeerIndex;

use crate::keys::Keys;
use crate::per_operator::PerOperator;
use crate::{Announcement, Cause, Digest, Failure, Output, PedersenKeys, PedersenMessage, Plan, Seed};

use instance::Instance;
use received::CeremonyKeys;

/// How many validators Phalanx nodes process at the same time. Charon processes one validator at a time.
const SIDE_BY_SIDE: usize = 64;

/// The key generation of one node.
#[derive(Debug)]
pub(crate) struct Pedersen {
    /// How many validators are processed at the same time.
    batch: usize,
    /// Our ephemeral secret key.
    own: Option<SecretKey>,
    keys: PerOperator<PublicKey>,
    /// The ephemeral keys of the ceremony, once all operators have announced their public keys.
    ceremony_keys: Option<CeremonyKeys>,
    sessions: BTreeMap<Digest, usize>,
    instances: Vec<Instance>,
    /// The range of `instances` in progress. All earlier instances are complete.
    current: Range<usize>,
    /// The batch of instances before `current`, on which a slower peer may still be working.
    previous: Range<usize>,
    /// Messages that arrived before we knew all ephemeral keys. Each peer may send at most two per validator of the first batch.
    early: Vec<(PeerIndex, PedersenMessage)>,
    share_keys: BTreeMap<PeerIndex, ShareKeys>,
    made: Vec<Keys>,
}

/// The share keys that a peer has announced.
#[derive(Debug, Default)]
struct ShareKeys {
    keys: BTreeSet<[u8; 48]>,
    /// How many times the peer has announced that it receives no share.
    none: usize,
}

impl Pedersen {
    pub(crate) fn new(plan: &Plan) -> Pedersen {
        Pedersen {
            batch: if plan.is_phalanx_only() { SIDE_BY_SIDE } else { 1 },
            own: None,
            keys: PerOperator::default(),
            ceremony_keys: None,
            sessions: BTreeMap::new(),
            instances: Vec::new(),
            current: 0..0,
            previous: 0..0,
            early: Vec::new(),
            share_keys: BTreeMap::new(),
            made: Vec::new(),
        }
    }

    /// Generates our ephemeral key, and returns the announcement of its public key.
    pub(crate) fn announce_key(&mut self, plan: &Plan, seed: &Seed) -> Result<Announcement, bls::Error> {
        let own = SecretKey::random(&mut seed.stream("pedersen key", 0))?;
        let key = own.public_key();
        self.own = Some(own);
        self.keys.insert_if_absent(plan.me(), key);
        Ok(Announcement::PedersenKeys(PedersenKeys {
            key: key.to_bytes(),
            shares: old_shares(plan, plan.me()),
        }))
    }

    /// Stores a peer's ephemeral key, after checking that the peer's old public key shares match the lock.
    pub(crate) fn take_keys(
        &mut self,
        plan: &Plan,
        from: PeerIndex,
        keys: PedersenKeys,
    ) -> Result<(), Cause> {
        let key =
            PublicKey::from_bytes(&keys.key).map_err(|problem| Cause::CeremonyKey(problem.to_string()))?;
        if keys.shares != old_shares(plan, from) {
            return Err(Cause::OldShares);
        }
        self.keys.insert_if_absent(from, key);
        Ok(())
    }

    /// Passes a peer's message to the instance of its validator. Queues the message if the ephemeral keys are not all known yet.
    pub(crate) fn take(
        &mut self,
        plan: &Plan,
        from: PeerIndex,
        message: PedersenMessage,
    ) -> Result<(), Cause> {
        if let PedersenMessage::ShareKey(key) = message {
            self.share_keys.entry(from).or_default().take(key, plan.validators() as usize);
            return Ok(());
        }
        if message.entries() > plan.members().len().max(plan.operators().into()) {
            return Err(Cause::OperatorIndex);
        }
        let Some(ceremony_keys) = &self.ceremony_keys else {
            return self.queue_early_message(from, message);
        };
        let session = message.session().ok_or(Cause::Session)?;
        let position = *self.sessions.get(session).ok_or(Cause::Session)?;
        self.instances[position].take(plan, ceremony_keys, from, message)
    }

    /// Keeps a message until all ephemeral keys are known. Ignores a duplicate, and fails if the peer has sent too many messages.
    fn queue_early_message(&mut self, from: PeerIndex, message: PedersenMessage) -> Result<(), Cause> {
        let is_duplicate = self.early.iter().any(|(peer, queued)| *peer == from && *queued == message);
        if is_duplicate {
            return Ok(());
        }
        // Fail instead of dropping an excess message. The journal does not record a resent message, so a dropped message would be missing
        // after a restart.
        let queued_count = self.early.iter().filter(|(peer, _)| *peer == from).count();
        if queued_count >= 2 * self.batch {
            return Err(Cause::OperatorIndex);
        }
        self.early.push((from, message));
        Ok(())
    }

    /// Advances batch by batch, as far as the received messages allow. Returns whether all operators have all keys.
    pub(crate) fn advance(
        &mut self,
        plan: &Plan,
        seed: &Seed,
        out: &mut Vec<Output>,
    ) -> Result<bool, Failure> {
        if self.ceremony_keys.is_none() && !self.begin_instances(plan)? {
            return Ok(false);
        }
        let ceremony_keys = self.ceremony_keys.as_ref().expect("known since all announced theirs");
        loop {
            for instance in &mut self.instances[self.current.clone()] {
                instance.advance(plan, ceremony_keys, out)?;
            }
            if !self.awaited(plan)?.is_empty() {
                return Ok(false);
            }
            if self.current.end == self.instances.len() {
                break;
            }
            // Every peer has completed the current batch, so the messages of the previous batch need never be resent.
            self.instances[self.previous.clone()].iter_mut().for_each(Instance::forget);
            let next_end = self.instances.len().min(self.current.end + self.batch);
            self.previous = self.current.clone();
            self.current = self.previous.end..next_end;
            for instance in &mut self.instances[self.current.clone()] {
                instance.begin(plan, ceremony_keys, seed, out).map_err(Failure::without_culprit)?;
            }
        }
        if self.made.is_empty() {
            self.made = self.instances.iter().filter_map(|instance| instance.keys().cloned()).collect();
        }
        Ok(true)
    }

    /// Returns the generated keys in the validators' order. The list is empty until all validators are complete, or if this node is
    /// leaving.
    pub(crate) fn generated_keys(&self) -> &[Keys] {
        &self.made
    }

    /// Resends the messages that a reconnected peer may have missed. Resends as few as possible, because Charon mistakes a duplicate for a
    /// new message.
    pub(crate) fn resend(&self, to: PeerIndex, out: &mut Vec<Output>) {
        let send = |message: &Arc<PedersenMessage>| Output::Pedersen { to, message: Arc::clone(message) };
        let current = &self.instances[self.current.clone()];
        let has_begun_current_batch = current.iter().any(|instance| instance.has_received(to));
        if !has_begun_current_batch {
            // The peer may still be waiting for our last message of each instance in the previous batch.
            for instance in &self.instances[self.previous.clone()] {
                out.extend(instance.sent().last().map(send));
            }
        }
        out.extend(current.iter().flat_map(Instance::sent).map(send));
    }

    /// Returns the first validator's session hash, which covers all ephemeral keys. Returns `None` until these keys are all known.
    pub(crate) fn session(&self) -> Option<Digest> {
        self.instances.first().map(Instance::session)
    }

    /// The operators whose messages are missing.
    pub(crate) fn missing(&self, plan: &Plan) -> Vec<PeerIndex> {
        if self.ceremony_keys.is_none() {
            return self.keys.missing(plan.participants());
        }
        self.awaited(plan).unwrap_or_default()
    }

    /// Creates one instance per validator, and processes the queued messages. Returns false if an ephemeral key is still missing.
    fn begin_instances(&mut self, plan: &Plan) -> Result<bool, Failure> {
        if !self.keys.missing(plan.participants()).is_empty() {
            return Ok(false);
        }
        let keys: BTreeMap<PeerIndex, PublicKey> = self.keys.iter().map(|(peer, key)| (peer, *key)).collect();
        for (peer, key) in &keys {
            // Blame neither operator, because either one may have copied the other's key.
            if let Some((other, _)) =
                keys.iter().find(|(other, other_key)| *other < peer && *other_key == key)
            {
                return Err(Failure { culprits: Vec::new(), cause: Cause::SameKey(*other, *peer) });
            }
        }
        for validator in 0..plan.validators() {
            let session = session::session(validator, keys.iter().map(|(peer, key)| (*peer, key)));
            self.sessions.insert(session, self.instances.len());
            self.instances.push(Instance::new(validator, session));
        }
        let own = self.own.clone().expect("ours is among them");
        self.ceremony_keys = Some(CeremonyKeys { own, keys });
        for (from, message) in std::mem::take(&mut self.early) {
            self.take(plan, from, message).map_err(|why| Failure::by(from, why))?;
        }
        Ok(true)
    }

    /// Returns the operators that the current batch is waiting for. The batch waits first for their protocol messages, and then for their
    /// public key shares.
    fn awaited(&self, plan: &Plan) -> Result<Vec<PeerIndex>, Failure> {
        if let Some(instance) =
            self.instances[self.current.clone()].iter().find(|instance| !instance.is_settled())
        {
            return Ok(instance.missing(plan));
        }
        let no_keys = ShareKeys::default();
        let mut missing = Vec::new();
        for peer in plan.others() {
            let announced = self.share_keys.get(&peer).unwrap_or(&no_keys);
            if self
                .current
                .clone()
                .all(|position| self.has_announced_share_key(plan, peer, announced, position))
            {
                continue;
            }
            // The peer has announced enough keys, but they are not the keys that we computed.
            if announced.keys.len() >= self.current.end && plan.share_of(peer).is_some() {
                return Err(Failure { culprits: Vec::new(), cause: Cause::ShareKeys(peer) });
            }
            missing.push(peer);
        }
        Ok(missing)
    }

    /// Whether `peer` has announced the expected public key share for the validator at `position`.
    fn has_announced_share_key(
        &self,
        plan: &Plan,
        peer: PeerIndex,
        announced: &ShareKeys,
        position: usize,
    ) -> bool {
        let Some(share) = plan.share_of(peer) else {
            // The peer is leaving, and announces that it has no share. Phalanx nodes do not wait for that message. With Charon, this node
            // must wait, or Charon would mistake our next deals for that message.
            return announced.none > position || plan.is_phalanx_only();
        };
        match self.instances[position].keys() {
            Some(keys) => {
                let expected = keys.shares[usize::from(share.number()) - 1];
                announced.keys.contains(&expected.to_bytes())
            }
            // This node is leaving and computes no keys, so it can only count the peer's announcements.
            None => announced.keys.len() > position,
        }
    }
}

impl ShareKeys {
    /// Records an announced public key share. Keeps at most one key per validator, so that a peer cannot exhaust our memory.
    fn take(&mut self, key: Option<[u8; 48]>, validators: usize) {
        match key {
            Some(key) if self.keys.len() < validators => {
                self.keys.insert(key);
            }
            Some(_) => {}
            None => self.none += 1,
        }
    }
}

/// Returns the public keys of an operator's old shares, which the operator announces before a resharing.
fn old_shares(plan: &Plan, peer: PeerIndex) -> Vec<[u8; 48]> {
    let shares = (0..plan.validators()).filter_map(|validator| plan.old_share(peer, validator));
    shares.map(|share| share.to_bytes()).collect()
}
