//! Wraps a ceremony with a write-ahead journal: every input is on disk before the ceremony acts on it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;

use cluster::Lock;
use custody::{KeyCeremony, NodeShares};
use dkg::{Input, Output, Plan, Stage, Waiting, is_final_output};
use eth::Epoch;
use net::ceremony::Config;
use qbft::PeerIndex;
use sha2::{Digest, Sha256};
use wire::ceremony::{Channel, Codec, IncomingMessage};

use super::journal_entry::JournalEntry;
use crate::Error;

/// The base limit on the total size of the key ceremony messages from one peer, in bytes. These messages are all logged to disk.
///
/// `QUOTA_FOR_EACH` is added for each (validator, operator) pair. A ceremony needs about a kilobyte per pair, and peers resend everything
/// after a lost connection.
const MIN_QUOTA: usize = 64 << 20;
const QUOTA_FOR_EACH: usize = 64 << 10;

pub(super) struct JournaledCeremony {
    ceremony: KeyCeremony,
    codec: Codec,
    /// The total size in bytes of the messages received from each peer, which is checked against `quota`.
    received: BTreeMap<PeerIndex, usize>,
    /// The limit on the total size of all key ceremony messages from one peer, in bytes.
    quota: usize,
    /// The hashes of the peer messages that are already logged to disk. They prevent duplicates in the log when a peer reconnects and
    /// resends all its messages.
    known: BTreeSet<[u8; 32]>,
}

impl JournaledCeremony {
    /// Starts a ceremony, or resumes it from its journal. Also returns the initial outputs to execute.
    pub(super) fn open(
        plan: Plan,
        config: &Config,
        path: &Path,
        passphrase: Option<&custody::Passphrase>,
    ) -> Result<(JournaledCeremony, Vec<Output>), Error> {
        let damaged = || {
            Error::Ceremony {
            why: format!(
                "the journal {} is corrupt, so this node's part of the key ceremony is lost. Unless an operator already has the \
                 cluster lock, all operators must stop, delete their journals and start over",
                path.display()
            ).into(),
        }
        };
        let validators = usize::try_from(plan.new_definition().validator_count).unwrap_or(usize::MAX);
        let pairs = validators.saturating_mul(plan.participants().count());
        let quota = MIN_QUOTA.saturating_add(QUOTA_FOR_EACH.saturating_mul(pairs));
        let (ceremony, entries) = KeyCeremony::open(plan, path, passphrase)?.ok_or_else(damaged)?;
        let codec = config.codec();
        let received = BTreeMap::new();
        let known = BTreeSet::new();
        let mut journaled = JournaledCeremony { ceremony, codec, received, quota, known };
        let replayed = entries.iter().map(|entry| JournalEntry::decode(entry).ok_or_else(damaged));
        let mut outputs = Vec::new();
        for entry in replayed.collect::<Result<Vec<_>, _>>()? {
            journaled.is_repeated(&entry);
            journaled.count(&entry);
            journaled.step(entry.into_input(&journaled.codec), &mut outputs);
            // `resume` requests everything else again, and a long journal would fill the memory with outputs.
            outputs.retain(is_final_output);
        }
        if !entries.is_empty() {
            outputs.extend(journaled.apply(vec![JournalEntry::Restarted])?);
        }
        journaled.ceremony.resume(&mut outputs);
        Ok((journaled, outputs))
    }

    pub(super) fn apply(&mut self, mut entries: Vec<JournalEntry>) -> Result<Vec<Output>, Error> {
        let mut encoded = Vec::new();
        for entry in &mut entries {
            if self.is_repeated(entry) {
                continue;
            }
            if let Some(peer) = self.count(entry) {
                *entry = JournalEntry::Excess(peer);
            }
            encoded.push(entry.encode());
        }
        self.ceremony.record(&encoded)?;
        let mut outputs = Vec::new();
        for entry in entries {
            let input = entry.into_input(&self.codec);
            self.step(input, &mut outputs);
        }
        Ok(outputs)
    }

    /// Returns true if `entry` is a peer's message that is already logged to disk. Remembers the hash of a new message. A duplicate may
    /// trigger a reply, but gives the key ceremony no new information.
    ///
    /// Always returns false for `ShareKeys` messages, because their repeats matter: a departing operator sends an identical one for each
    /// validator, and the ceremony counts them.
    fn is_repeated(&mut self, entry: &JournalEntry) -> bool {
        let JournalEntry::Frame(frame) = entry else { return false };
        frame.channel != Channel::ShareKeys && !self.known.insert(digest(frame))
    }

    /// If `entry` is a key ceremony message from a peer, adds its size to the total bytes received from that peer. Returns the peer if its
    /// total now exceeds the per-peer limit, `self.quota`.
    fn count(&mut self, entry: &JournalEntry) -> Option<PeerIndex> {
        let JournalEntry::Frame(frame) = entry else { return None };
        let received = self.received.entry(frame.from).or_default();
        *received = received.saturating_add(frame.bytes.len());
        if *received > self.quota { Some(frame.from) } else { None }
    }

    pub(super) fn waiting(&self) -> Waiting {
        self.ceremony.waiting()
    }

    /// The cluster lock, once it is complete.
    pub(super) fn lock(&self) -> Option<Lock> {
        self.ceremony.lock().cloned()
    }

    /// Returns true if this operator is leaving the cluster. It still contributes its old key shares to the resharing, but receives no new
    /// ones.
    pub(super) fn is_leaving(&self) -> bool {
        self.ceremony.is_leaving()
    }

    /// Returns this node's new key shares, if `lock` is valid and is the result of this ceremony.
    pub(super) fn shares_for_lock(&self, lock: &Lock) -> Option<NodeShares> {
        self.ceremony.shares_for_lock(lock)
    }

    /// Returns the new key shares to write in response to [`Output::Store`].
    pub(super) fn new_shares(&self) -> NodeShares {
        self.ceremony.new_shares()
    }

    /// For a resharing, returns the last epoch in which the key shares being replaced may sign. Returns `None` if this ceremony replaces no
    /// shares.
    pub(super) fn last_old_epoch(&self) -> Option<Epoch> {
        self.ceremony.last_old_epoch()
    }

    /// Returns true if this node has signed the new cluster lock. From then on it must not cancel the key ceremony, because another
    /// operator may already have finished and stored its new key shares.
    pub(super) fn has_signed(&self) -> bool {
        self.ceremony.has_signed()
    }

    /// Whether the journal may be deleted, once this node's key ceremony has succeeded or failed. A restarted node needs the journal to
    /// resume the ceremony.
    ///
    /// Before this node signs the new cluster lock, no operator can finish, so the journal may be deleted. After it has signed, another
    /// operator may finish and depend on this node finishing too. The journal must then be kept until the ceremony reaches its last stage.
    pub(super) fn can_delete_journal(&self) -> bool {
        !self.has_signed() || self.ceremony.waiting().stage == Stage::Leaving
    }

    /// Returns true if the node has only been waiting, and has neither sent nor received any ceremony message.
    pub(super) fn is_blank(&self) -> bool {
        self.ceremony.waiting().stage == Stage::Gathering && self.received.is_empty()
    }

    pub(super) fn delete_journal(self) -> Result<(), Error> {
        Ok(self.ceremony.delete_journal()?)
    }

    fn step(&mut self, input: Input, outputs: &mut Vec<Output>) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let mut produced = Vec::new();
            self.ceremony.step(input, &mut produced);
            for output in produced {
                match output {
                    Output::Encode(content) => inputs.push_back(Input::Encoded(self.codec.encode(&content))),
                    output => outputs.push(output),
                }
            }
        }
    }
}

fn digest(frame: &IncomingMessage) -> [u8; 32] {
    let hash = Sha256::new().chain_update([frame.from.0, frame.channel.number()]).chain_update(&frame.bytes);
    hash.finalize().into()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use cluster::Network;
    use cluster::create::{self, Secrets, create};
    use custody::Protection;
    use eth::Address;

    use super::*;
    use crate::ceremony::{CharonVersion, Options, network};

    fn options() -> Options {
        let chain = Network::from_name("hoodi").expect("a known network");
        let wanted = create::Options::new(chain.clone(), 4, Address([1; 20]), Address([2; 20]));
        let mut randomness = |bytes: &mut [u8]| getrandom::fill(bytes).expect("randomness");
        let cluster = create(&wanted, Secrets::New(1), &mut randomness).expect("good options");
        let key = cluster.nodes[0].key.clone();
        Options {
            plan: Plan::new(cluster.lock.definition, chain, key).expect("an operator's key"),
            journal_file: "journal".into(),
            output_directory: "output".into(),
            protection: Protection::Insecure,
            passphrase: None,
            charon_version: CharonVersion::V1_11,
            nickname: String::new(),
            p2p_tcp_addresses: Vec::new(),
            p2p_external: Vec::new(),
            p2p_relays: Vec::new(),
            p2p_peers: Vec::new(),
            invitations: BTreeMap::new(),
            finished_lock: None,
            ledger: None,
            fee_files: None,
            slots_per_epoch: 32,
            timeout: crate::ceremony::TIMEOUT,
        }
    }

    /// The node sends outputs when `apply` returns, and may be killed right after that.
    #[test]
    fn a_node_resumes_with_all_inputs_that_it_has_acted_on() {
        let (options, place) = (options(), tempfile::tempdir().expect("a directory"));
        let config = network(&options).expect("good addresses");
        let path = |name: &str| place.path().join(name);
        let (mut ceremony, _) =
            JournaledCeremony::open(options.plan.clone(), &config, &path("journal"), None)
                .expect("a new journal");
        let left = JournalEntry::GaveUp(PeerIndex(2), "no space left".to_owned());
        let outputs = ceremony.apply(vec![JournalEntry::Joined(PeerIndex(1)), left]).expect("it is written");
        let failed = |outputs: &[Output]| outputs.iter().any(|output| matches!(output, Output::Failed(_)));
        assert!(failed(&outputs));
        for suffix in ["", "-wal"] {
            let copied = fs::copy(path(&format!("journal{suffix}")), path(&format!("killed{suffix}")));
            copied.expect("what a killed process leaves");
        }
        let (_, outputs) = JournaledCeremony::open(options.plan.clone(), &config, &path("killed"), None)
            .expect("its journal");
        assert!(failed(&outputs), "{outputs:?}");
    }
}
