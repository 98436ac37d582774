//! Pedersen's algorithm, which makes new keys or new shares of existing keys (Pedersen 1991; Gennaro, Jarecki, Krawczyk and Rabin 1999).
//! docs/protocol/wire.md 6.5 specifies the messages.
//!
//! ```text
//! 1. Every operator announces an ephemeral key. These keys determine one session hash for each validator.
//! 2. The operators run the algorithm for a batch of validators. `instance.rs` has the run for one validator.
//! 3. Every operator announces the public keys of its new shares. Then the next batch begins.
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

/// How many validators' keys are generated or reshared in parallel, if all nodes run Phalanx. Charon handles one validator at a time, so
/// ceremonies that may include Charon nodes do the same.
const PHALANX_BATCH_SIZE: usize = 64;

/// One node's state in the Pedersen key generation or resharing, for all validators.
#[derive(Debug)]
pub(crate) struct Pedersen {
    batch_size: usize,
    /// Our secret key for this key ceremony only. It signs our messages, and decrypts the secret shares that peers send us. `None` until
    /// `announce_key` generates it.
    ephemeral_secret: Option<SecretKey>,
    keys: PerOperator<PublicKey>,
    /// The ephemeral keys of the ceremony, once all operators have announced their public keys.
    ceremony_keys: Option<CeremonyKeys>,
    sessions: BTreeMap<Digest, usize>,
    instances: Vec<Instance>,
    /// The batch of validators whose keys are being generated or reshared now, as a range of indices into `instances`. All validators at
    /// lower indices are finished.
    current: Range<usize>,
    /// Keys are generated for one batch of validators at a time. This is the batch that this node finished last, as a range of indices into
    /// `instances`. A slower peer may still be working on it.
    previous: Range<usize>,
    /// Messages that arrived before all operators' ephemeral public keys were known, and so cannot be processed yet.
    ///
    /// Each peer may queue at most `2 * batch_size` messages. That is all an honest peer can send so early: the first two rounds of key
    /// generation, for the first `batch_size` validators.
    early_messages: Vec<(PeerIndex, PedersenMessage)>,
    share_keys: BTreeMap<PeerIndex, ShareKeys>,
    generated: Vec<Keys>,
}

#[derive(Debug, Default)]
struct ShareKeys {
    keys: BTreeSet<[u8; 48]>,
    /// How many times the peer has announced that it gets no new key share. A departing operator does so once per validator, in order, so
    /// the count shows which validator it has reached.
    empty_count: usize,
}

impl Pedersen {
    pub(crate) fn new(plan: &Plan) -> Pedersen {
        Pedersen {
            batch_size: if plan.is_phalanx_only() { PHALANX_BATCH_SIZE } else { 1 },
            ephemeral_secret: None,
            keys: PerOperator::default(),
            ceremony_keys: None,
            sessions: BTreeMap::new(),
            instances: Vec::new(),
            current: 0..0,
            previous: 0..0,
            early_messages: Vec::new(),
            share_keys: BTreeMap::new(),
            generated: Vec::new(),
        }
    }

    pub(crate) fn announce_key(&mut self, plan: &Plan, seed: &Seed) -> Result<Announcement, bls::Error> {
        let ephemeral_secret = SecretKey::random(&mut seed.stream("pedersen key", 0))?;
        let key = ephemeral_secret.public_key();
        self.ephemeral_secret = Some(ephemeral_secret);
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

    /// Handles a peer's key generation message.
    ///
    /// A `ShareKey` message announces the public key of one of the peer's new key shares, and is recorded at once.
    ///
    /// Any other message goes to the key generation of the validator that it is for. That cannot start until every operator has sent its
    /// ephemeral key, so messages that arrive earlier are queued.
    pub(crate) fn take(
        &mut self,
        plan: &Plan,
        from: PeerIndex,
        message: PedersenMessage,
    ) -> Result<(), Cause> {
        if let PedersenMessage::ShareKey(key) = message {
            let announced = self.share_keys.entry(from).or_default();
            announced.record(key, plan.validators() as usize);
            return Ok(());
        }
        // Some lists in a message have at most one entry per new member, others at most one per participant. Use the larger count as the
        // limit.
        let max_entries = plan.members().len().max(plan.operators().into());
        if message.longest_list_length() > max_entries {
            return Err(Cause::OperatorIndex);
        }
        let Some(ceremony_keys) = &self.ceremony_keys else {
            return self.queue_early_message(from, message);
        };
        let session = message.session().ok_or(Cause::Session)?;
        let position = *self.sessions.get(session).ok_or(Cause::Session)?;
        self.instances[position].take(plan, ceremony_keys, from, message)
    }

    /// Queues a message that has arrived before all ephemeral keys are known. Ignores a duplicate, and fails if the peer has sent too many
    /// messages.
    fn queue_early_message(&mut self, from: PeerIndex, message: PedersenMessage) -> Result<(), Cause> {
        let is_duplicate =
            self.early_messages.iter().any(|(peer, queued)| *peer == from && *queued == message);
        if is_duplicate {
            return Ok(());
        }
        // Only messages of the first batch can arrive early. For each validator in that batch, an honest peer sends at most two: its deals
        // and its responses.
        //
        // Fail if the peer sends more. Dropping the extra message is not an option, because the journal skips resent copies. After a
        // restart, the message would be lost for good.
        let queued_count = self.early_messages.iter().filter(|(peer, _)| *peer == from).count();
        if queued_count >= 2 * self.batch_size {
            // Despite its name, `OperatorIndex` also stands for too many messages.
            return Err(Cause::OperatorIndex);
        }
        self.early_messages.push((from, message));
        Ok(())
    }

    /// Advances key generation as far as the received messages allow, one batch of validators after another. Returns true once all
    /// validators are finished.
    ///
    /// A validator is finished when every operator that gets a key share has announced the share's public key, and each announced key
    /// matches the one that this node computed.
    pub(crate) fn advance(
        &mut self,
        plan: &Plan,
        seed: &Seed,
        out: &mut Vec<Output>,
    ) -> Result<bool, Failure> {
        if self.ceremony_keys.is_none() {
            let have_instances_begun = self.begin_instances(plan)?;
            if !have_instances_begun {
                return Ok(false);
            }
        }
        // `begin_instances` has set `ceremony_keys`, because every operator has announced its ephemeral key.
        let ceremony_keys = self.ceremony_keys.as_ref().expect("known since all announced theirs");
        loop {
            for instance in &mut self.instances[self.current.clone()] {
                instance.advance(plan, ceremony_keys, out)?;
            }
            let is_batch_complete = self.awaited(plan)?.is_empty();
            if !is_batch_complete {
                return Ok(false);
            }
            if self.current.end == self.instances.len() {
                break;
            }
            // All peers have finished the previous batch, so drop its messages. Keep our messages of the current batch, because a slower
            // peer may still need them.
            self.instances[self.previous.clone()].iter_mut().for_each(Instance::drop_all_but_keys);
            let next_end = self.instances.len().min(self.current.end + self.batch_size);
            self.previous = self.current.clone();
            self.current = self.previous.end..next_end;
            for instance in &mut self.instances[self.current.clone()] {
                instance.begin(plan, ceremony_keys, seed, out).map_err(Failure::without_culprit)?;
            }
        }
        if self.generated.is_empty() {
            self.generated = self.instances.iter().filter_map(|instance| instance.keys().cloned()).collect();
        }
        Ok(true)
    }

    /// Returns the generated keys in the validators' order. The list is empty until all validators are complete. The list stays empty if
    /// this node is leaving the cluster.
    pub(crate) fn generated_keys(&self) -> &[Keys] {
        &self.generated
    }

    /// Resends our messages for the current batch of validators to the peer `to`, which has reconnected and may have missed them.
    ///
    /// If the peer has sent nothing for the current batch, it may be stuck in the previous batch. The peer then also gets our last message
    /// for each validator of the previous batch. A peer that has begun the current batch must not get those old messages, because Charon
    /// would take them for messages of the current batch.
    pub(crate) fn resend(&self, to: PeerIndex, out: &mut Vec<Output>) {
        let send = |message: &Arc<PedersenMessage>| Output::Pedersen { to, message: Arc::clone(message) };
        let current = &self.instances[self.current.clone()];
        // A message from the peer shows that the peer has begun the current batch.
        let has_peer_begun_batch = current.iter().any(|instance| instance.has_received(to));
        if !has_peer_begun_batch {
            // The peer may still be waiting for our last message of each instance in the previous batch.
            for instance in &self.instances[self.previous.clone()] {
                out.extend(instance.sent().last().map(send));
            }
        }
        out.extend(current.iter().flat_map(Instance::sent).map(send));
    }

    /// Returns a hash that identifies this key ceremony. It covers the one-time public keys that the operators generated for the ceremony,
    /// so it is `None` until all have arrived.
    ///
    /// The protocol derives a separate session hash for each validator. This returns the first validator's.
    pub(crate) fn session(&self) -> Option<Digest> {
        let keys = &self.ceremony_keys.as_ref()?.keys;
        Some(session::session(0, keys.iter().map(|(peer, key)| (*peer, key))))
    }

    /// Returns the operators that key generation is waiting for right now.
    ///
    /// Key generation begins once every operator has announced its ephemeral key. Until then, the result is the operators that have not
    /// announced one. Afterwards, it is the operators whose next message for the current batch of validators is missing.
    pub(crate) fn missing(&self, plan: &Plan) -> Vec<PeerIndex> {
        if self.ceremony_keys.is_none() {
            // Key generation has not begun, because some operators have yet to announce their ephemeral keys.
            return self.keys.missing(plan.participants());
        }
        self.awaited(plan).unwrap_or_default()
    }

    /// Creates one run of the Pedersen protocol per validator, and processes the messages that arrived before the runs existed.
    ///
    /// Returns false, and does nothing, until every participant has announced its temporary public key for this key ceremony.
    fn begin_instances(&mut self, plan: &Plan) -> Result<bool, Failure> {
        if !self.keys.missing(plan.participants()).is_empty() {
            return Ok(false);
        }
        let keys: BTreeMap<PeerIndex, PublicKey> = self.keys.iter().map(|(peer, key)| (peer, *key)).collect();
        require_distinct_keys(&keys)?;
        for validator in 0..plan.validators() {
            let session = session::session(validator, keys.iter().map(|(peer, key)| (*peer, key)));
            self.sessions.insert(session, self.instances.len());
            self.instances.push(Instance::new(validator, session));
        }
        // Our public key is in `keys`, so our secret key exists too.
        let secret_key = self.ephemeral_secret.clone().expect("ours is among them");
        self.ceremony_keys = Some(CeremonyKeys { own: secret_key, keys });
        // All ceremony keys are known now, so handle the queued messages that arrived early.
        let queued_messages = std::mem::take(&mut self.early_messages);
        for (from, message) in queued_messages {
            self.take(plan, from, message).map_err(|why| Failure::by(from, why))?;
        }
        Ok(true)
    }

    /// Returns the operators whose messages this node still needs for the current batch. Keys are generated for one batch of validators at
    /// a time.
    ///
    /// This node waits first for the operators' key generation messages, and then for the public keys of their new key shares. Fails if a
    /// peer's public keys differ from the ones we computed.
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
            let key_matches = |position| self.has_announced_share_key(plan, peer, announced, position);
            let all_keys_match = self.current.clone().all(key_matches);
            if all_keys_match {
                continue;
            }
            // At least one key is either wrong or still to come. It must be wrong if this peer gets a share and has already sent all its
            // keys for the batch.
            let has_sent_all_keys = announced.keys.len() >= self.current.end;
            let gets_share = plan.share_of(peer).is_some();
            if has_sent_all_keys && gets_share {
                return Err(Failure { culprits: Vec::new(), cause: Cause::ShareKeys(peer) });
            }
            missing.push(peer);
        }
        Ok(missing)
    }

    /// Whether the ceremony can stop waiting for `peer` to announce the public key of its new share of the validator at `position`.
    ///
    /// - A peer that gets a new share must have announced the same key that this node computed for that share.
    /// - A departing peer gets no share, and sends an empty announcement instead. Charon nodes must receive the empty announcement before
    ///   the next validator begins, so this node waits for it too. If all nodes run Phalanx, nobody waits for a departing peer's
    ///   announcement.
    fn has_announced_share_key(
        &self,
        plan: &Plan,
        peer: PeerIndex,
        announced: &ShareKeys,
        position: usize,
    ) -> bool {
        let Some(share) = plan.share_of(peer) else {
            // The peer is leaving, and has no new share. It sends one empty announcement per validator, in order.
            let has_arrived = announced.empty_count > position;
            // A Charon node must get this announcement before our deals for the next validator. So wait for the announcement, unless all
            // nodes run Phalanx.
            return has_arrived || plan.is_phalanx_only();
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
    /// Records the public key that a peer has announced for one of its new key shares. Keeps at most `max_keys` keys, so that a peer cannot
    /// exhaust our memory.
    ///
    /// A departing operator gets no new share and announces `None`, which just increments `empty_count`.
    fn record(&mut self, key: Option<[u8; 48]>, max_keys: usize) {
        let Some(share_key) = key else {
            self.empty_count += 1;
            return;
        };
        if self.keys.len() < max_keys {
            self.keys.insert(share_key);
        }
    }
}

/// Fails if two operators have announced the same ephemeral key.
fn require_distinct_keys(keys: &BTreeMap<PeerIndex, PublicKey>) -> Result<(), Failure> {
    for (peer, key) in keys {
        for (earlier_peer, earlier_key) in keys.range(..*peer) {
            if earlier_key == key {
                // Blame neither operator, because either one may have copied the other's key.
                return Err(Failure { culprits: Vec::new(), cause: Cause::SameKey(*earlier_peer, *peer) });
            }
        }
    }
    Ok(())
}

/// Returns the public keys of an operator's old shares, which the operator announces before a resharing.
fn old_shares(plan: &Plan, peer: PeerIndex) -> Vec<[u8; 48]> {
    let shares = (0..plan.validators()).filter_map(|validator| plan.old_share(peer, validator));
    shares.map(|share| share.to_bytes()).collect()
}
