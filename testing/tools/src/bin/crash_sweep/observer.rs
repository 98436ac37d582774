//! The signatures that the victim sent, as its peers and its validator client recorded them.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use cluster::GroupKey;
use devnet::Error;
use devnet::vc::{Kind, UnsignedDataLog};
use duty::{ConsensusMessage, DutyKind, Signed};
use eth::{DomainType, Epoch, Root, Slot, Spec, signing_root};
use qbft::PeerIndex;
use recording::Lines;
use serde::Deserialize;
use serde_json::Value;
use slashing::Signable;
use wire::charon::Codec;

/// Signatures older than this are not checked: a ledger keeps only the newest records.
const KEPT_SLOTS: u64 = 96;

/// A slashable type of signature that the victim sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Released {
    pub(crate) slot: Slot,
    pub(crate) kind: DutyKind,
    pub(crate) key: GroupKey,
    pub(crate) signing_root: Root,
    /// The signed data; none if only its root is known.
    pub(crate) what: Option<Signable>,
}

pub(crate) struct PeerObserver {
    codec: Codec,
    spec: Arc<Spec>,
    victim: PeerIndex,
    recordings: Vec<Recording>,
    client: Arc<UnsignedDataLog>,
    /// The client's data that was read before.
    shown: BTreeSet<(Slot, Root)>,
    /// By validator and root: the victim may send the same signature again.
    released: BTreeMap<(GroupKey, Root), Released>,
    seen: u64,
    /// When the first partial signature of each duty arrived at a peer, nanoseconds since genesis.
    arrived: BTreeMap<(Slot, DutyKind), i64>,
    /// The values that the victim sent in consensus, by duty, round and type of message.
    said: BTreeMap<(Slot, DutyKind, u64, String), BTreeSet<[u8; 32]>>,
    disconnects: Vec<u64>,
}

struct Recording {
    directory: PathBuf,
    read: BTreeMap<PathBuf, Lines>,
}

#[derive(Deserialize)]
struct Line {
    at: i64,
    input: Value,
}

impl PeerObserver {
    pub(crate) fn new(
        codec: Codec,
        spec: Arc<Spec>,
        victim: PeerIndex,
        directories: Vec<PathBuf>,
        client: Arc<UnsignedDataLog>,
    ) -> PeerObserver {
        let disconnects = vec![0; directories.len()];
        let recording = |directory| Recording { directory, read: BTreeMap::new() };
        let recordings = directories.into_iter().map(recording).collect();
        PeerObserver {
            codec,
            spec,
            victim,
            recordings,
            client,
            shown: BTreeSet::new(),
            released: BTreeMap::new(),
            seen: 0,
            arrived: BTreeMap::new(),
            said: BTreeMap::new(),
            disconnects,
        }
    }

    /// Reads everything since the last call. `attesters` and `proposer` return the keys of the validators on duty in a
    /// slot.
    ///
    /// # Errors
    /// A recording cannot be read.
    pub(crate) fn read_new(
        &mut self,
        attesters: impl Fn(Slot) -> Vec<GroupKey>,
        proposer: impl Fn(Slot) -> GroupKey,
    ) -> Result<(), Error> {
        for peer in 0..self.recordings.len() {
            for line in self.recordings[peer].new_lines()? {
                self.take_in(peer, &line);
            }
        }
        for (slot, kind, root) in self.client.roots() {
            if !self.shown.insert((slot, root)) {
                continue;
            }
            let (keys, kind, purpose) = match kind {
                Kind::Attestation => (attesters(slot), DutyKind::Attester, DomainType::BeaconAttester),
                Kind::Block => (vec![proposer(slot)], DutyKind::Proposer, DomainType::BeaconProposer),
                _ => continue,
            };
            let signing_root = signing_root(root, self.spec.domain(purpose, self.spec.epoch_of(slot)));
            for key in keys {
                self.note(Released { slot, kind, key, signing_root, what: None });
            }
        }
        let newest = self.released.values().map(|released| released.slot).max().unwrap_or_default();
        let oldest = Slot(newest.0.saturating_sub(KEPT_SLOTS));
        self.released.retain(|_, released| released.slot >= oldest);
        Ok(())
    }

    /// The signatures that the ledger must have a record of.
    pub(crate) fn released(&self) -> impl Iterator<Item = &Released> {
        self.released.values()
    }

    /// The number of signatures so far.
    pub(crate) fn seen(&self) -> u64 {
        self.seen
    }

    /// When the victim's partial signatures for a duty first arrived at a peer, nanoseconds since genesis.
    pub(crate) fn arrived_ns(&self, slot: Slot, kind: DutyKind) -> Option<i64> {
        self.arrived.get(&(slot, kind)).copied()
    }

    pub(crate) fn disconnects(&self) -> &[u64] {
        &self.disconnects
    }

    /// Pairs of sent messages that contradict each other.
    pub(crate) fn contradictions(&self) -> Vec<String> {
        let mut found = Vec::new();
        let released: Vec<&Released> = self.released.values().collect();
        for (at, one) in released.iter().enumerate() {
            let others = released[at + 1..].iter().filter(|other| other.key == one.key);
            for other in others.filter(|other| contradict(one, other, &self.spec)) {
                found.push(format!("{:?} and {:?} of {} both left", one.what, other.what, one.key));
            }
        }
        for ((slot, kind, round, what), values) in &self.said {
            if values.len() > 1 {
                found.push(format!(
                    "{what} of {} values for {slot}/{} in round {round}",
                    values.len(),
                    kind.name()
                ));
            }
        }
        found
    }

    fn take_in(&mut self, peer: usize, line: &Line) {
        let is_victim = |value: &Value| value.as_u64() == Some(self.victim.0.into());
        if line.input.get("disconnected").is_some_and(is_victim) {
            self.disconnects[peer] += 1;
        } else if let Some(partials) =
            line.input.get("partials").filter(|partials| is_victim(&partials["from"]))
        {
            self.take_in_partials(line.at, &bytes(&partials["set"]));
        } else if let Some(message) = line.input.get("consensus") {
            self.take_in_message(self.codec.consensus_message(&bytes(message)).ok());
        } else if let Some(vote) = line.input.get("vote") {
            self.take_in_message(self.codec.vote(&bytes(&vote["vote"])).ok());
        }
    }

    fn take_in_partials(&mut self, at: i64, set: &[u8]) {
        // The peer decoded the set before recording it. Recordings contain every set as the first peer would send it.
        let Ok(decoded) = self.codec.partial_set(set, PeerIndex(0)) else { return };
        let set = decoded.set;
        let first = self.arrived.entry((set.duty.slot, set.duty.kind)).or_insert(at);
        *first = at.min(*first);
        for (key, partial) in set.partials {
            let what = match &partial.signed {
                Signed::Attestation { data, .. } => {
                    Signable::Attestation { source: data.source.epoch, target: data.target.epoch }
                }
                Signed::Block(proposal) => Signable::Block { slot: proposal.slot() },
                Signed::BlockRoot { slot, .. } => Signable::Block { slot: *slot },
                _ => continue,
            };
            let signing_root = partial.signed.signing_root(&self.spec);
            let (slot, kind) = (set.duty.slot, set.duty.kind);
            self.note(Released { slot, kind, key, signing_root, what: Some(what) });
        }
    }

    fn take_in_message(&mut self, decoded: Option<ConsensusMessage>) {
        let Some(ConsensusMessage { duty, message, .. }) = decoded else { return };
        if let (true, Some(value)) = (message.source == self.victim, message.value) {
            let what = format!("{:?}", message.kind);
            let place = (duty.slot, duty.kind, message.round.number(), what);
            self.said.entry(place).or_default().insert(value.0);
        }
    }

    fn note(&mut self, released: Released) {
        let place = (released.key, released.signing_root);
        let known = self.released.entry(place).or_insert_with(|| {
            self.seen += 1;
            released.clone()
        });
        known.what = known.what.or(released.what);
    }
}

impl Recording {
    fn new_lines(&mut self) -> Result<Vec<Line>, Error> {
        // The directory may not exist yet.
        let entries = std::fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        files.sort();
        let mut found = Vec::new();
        for file in files {
            let failed = |why| Error::File { path: file.clone(), why };
            let lines = match self.read.entry(file.clone()) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(Lines::open(&file).map_err(failed)?),
            };
            for line in lines {
                found.extend(serde_json::from_slice::<Line>(&line.map_err(failed)?));
            }
        }
        Ok(found)
    }
}

fn bytes(hex: &Value) -> Vec<u8> {
    hex.as_str().and_then(|hex| const_hex::decode(hex).ok()).unwrap_or_default()
}

/// Whether signing both is slashable. For data of the client only the slot is known: that is enough to find two attestations for
/// one epoch and two blocks of one slot.
fn contradict(one: &Released, other: &Released, spec: &Spec) -> bool {
    if one.kind != other.kind || one.signing_root == other.signing_root {
        return false;
    }
    if one.kind == DutyKind::Proposer {
        return one.slot == other.slot;
    }
    let (a, b) = (vote(one, spec), vote(other, spec));
    if a.1 == b.1 {
        return true;
    }
    let surrounds = |outer: (Option<Epoch>, Epoch), inner: (Option<Epoch>, Epoch)| {
        outer.0.zip(inner.0).is_some_and(|(out, within)| out < within) && inner.1 < outer.1
    };
    surrounds(a, b) || surrounds(b, a)
}

/// Source, where it is known, and target.
fn vote(released: &Released, spec: &Spec) -> (Option<Epoch>, Epoch) {
    match released.what {
        Some(Signable::Attestation { source, target }) => (Some(source), target),
        _ => (None, spec.epoch_of(released.slot)),
    }
}

#[cfg(test)]
mod tests {
    use cluster::NodeKey;
    use duty::{Duty, Partial, PartialSet};
    use eth::{Fork, Genesis, Preset, PublicKeyBytes, SignatureBytes, Version};
    use serde_json::json;

    use super::*;

    const DUTY: Duty = Duty::new(Slot(9), DutyKind::Proposer);
    const VICTIM: PeerIndex = PeerIndex(3);

    fn node_key(node: u8) -> NodeKey {
        NodeKey::from_bytes(&[node + 1; 32]).expect("a small number")
    }

    fn observer() -> PeerObserver {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        let spec = Arc::new(Spec::local(Preset::Minimal, genesis, 6_000, Fork::Fulu));
        let codec = Codec::new((0..4).map(|node| node_key(node).public_key()).collect(), Arc::clone(&spec));
        PeerObserver::new(codec, spec, VICTIM, Vec::new(), Arc::default())
    }

    #[test]
    fn signatures_that_name_only_the_roots_of_two_blocks_contradict_each_other() {
        let mut observer = observer();
        for (byte, contradictions) in [(1, 0), (2, 1)] {
            let signed = Signed::BlockRoot { slot: DUTY.slot, root: Root([byte; 32]) };
            let share = bls::ShareIndex::new(1).expect("not zero");
            let partial = Partial { share, signed, signature: SignatureBytes([byte; 96]) };
            let set =
                PartialSet { duty: DUTY, partials: [(GroupKey(PublicKeyBytes([7; 48])), partial)].into() };
            let set = const_hex::encode_prefixed(observer.codec.encode_partials(&set));
            observer
                .take_in(0, &Line { at: 5, input: json!({ "partials": { "from": VICTIM.0, "set": set } }) });
            assert_eq!((observer.seen(), observer.contradictions().len()), (byte.into(), contradictions));
        }
        assert!(observer.released().all(|one| one.what == Some(Signable::Block { slot: DUTY.slot })));
    }

    #[test]
    fn votes_without_values_for_two_hashes_in_one_round_contradict_each_other() {
        let mut observer = observer();
        for (byte, contradictions) in [(1, 0), (2, 1)] {
            let draft = qbft::Draft {
                kind: qbft::Kind::Prepare,
                round: qbft::Round::FIRST,
                value: Some(qbft::Hash([byte; 32])),
                prepared_round: 0,
                prepared_value: None,
                justification: Vec::new(),
            };
            let message = wire::charon::sign(&node_key(VICTIM.0), VICTIM, DUTY, draft);
            let vote = wire::phalanx::encode_vote(
                &ConsensusMessage { duty: DUTY, message, values: Vec::new() },
                false,
            );
            observer.take_in(
                0,
                &Line { at: 5, input: json!({ "vote": { "vote": const_hex::encode_prefixed(vote) } }) },
            );
            assert_eq!(observer.contradictions().len(), contradictions);
        }
    }
}
