//! An operator who records the traffic between the others, and tries all its keys and all public values on it.

use std::collections::{BTreeMap, BTreeSet};

use super::fixture::{Fixture, SMALL};
use super::keepers::Keepers;
use crate::bytes::{Secret, derive, xor_into};
use crate::{Envelope, Input, OperatorSet, Subject};

/// Two random strings of this length are never equal by chance.
const PREFIX_BYTES: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Leak {
    /// One of the eavesdropper's keys opens an envelope between two others.
    Key,
    /// The key stream is zero, or has covered another envelope.
    KeyStream,
    /// A term of the search's start equals that of another seed, leaf or message.
    Start,
}

pub(super) struct Eavesdropper {
    fixture: Fixture,
    operator: usize,
    keys: Vec<Secret>,
    tags: BTreeSet<[u8; 32]>,
    key_streams: BTreeSet<Vec<u8>>,
    /// Each term of a start, with the name of its seed and the subject of its vote.
    start_terms: BTreeMap<Vec<u8>, (OperatorSet, Subject)>,
}

impl Eavesdropper {
    pub(super) fn new(fixture: &Fixture, operator: usize) -> Eavesdropper {
        let generation = fixture.secrets[operator].generation();
        let mut keys = fixture.lasting_keys(operator);
        keys.extend(fixture.one_time_keys(operator));
        for public in [[0; 32], generation.id] {
            keys.push(public.into());
        }
        // These would be the channel keys if the generation's public name had served as entropy.
        for pair in generation.operators().without(operator).subsets(2) {
            keys.push(derive(&generation.id, "channel key", &[&generation.id, &pair.to_bytes()]).into());
        }
        Eavesdropper {
            fixture: fixture.clone(),
            operator,
            keys,
            tags: BTreeSet::new(),
            key_streams: [vec![0; PREFIX_BYTES]].into(),
            start_terms: BTreeMap::new(),
        }
    }

    /// Examines an envelope that was made without a lie.
    pub(super) fn observe(&mut self, envelope: &Envelope) -> Result<(), Leak> {
        if envelope.sender == self.operator || envelope.recipient == self.operator {
            return Ok(());
        }
        let is_new = self.tags.insert(envelope.tag);
        if !is_new {
            return Ok(());
        }
        if self.keys.iter().any(|key| self.fixture.open_with(key, envelope).is_some()) {
            return Err(Leak::Key);
        }
        let content = self.fixture.content(envelope);
        self.check_key_stream(envelope, &content)?;
        if matches!(envelope.subject, Subject::Vote { .. }) {
            self.check_start(envelope, &content)?;
        }
        Ok(())
    }

    /// An operator gets the same votes and releases as its peers, so it knows the key streams of their envelopes.
    fn check_key_stream(&mut self, envelope: &Envelope, content: &[u8]) -> Result<(), Leak> {
        if content.len() < PREFIX_BYTES {
            return Ok(());
        }
        let mut key_stream = content[..PREFIX_BYTES].to_vec();
        xor_into(&mut key_stream, &envelope.sealed[..PREFIX_BYTES]);
        let is_new = self.key_streams.insert(key_stream);
        if !is_new {
            return Err(Leak::KeyStream);
        }
        Ok(())
    }

    fn check_start(&mut self, vote: &Envelope, content: &[u8]) -> Result<(), Leak> {
        let names = self.fixture.secrets[vote.sender].seeds.keys();
        for (name, term) in names.zip(content.chunks(self.fixture.hasher.scheme().hash_bytes)) {
            let origin = (*name, vote.subject.clone());
            let first_origin = self.start_terms.entry(term.to_vec()).or_insert(origin.clone());
            if *first_origin != origin {
                return Err(Leak::Start);
            }
        }
        Ok(())
    }
}

/// Lets the eavesdropper observe the signatures of two messages at one leaf.
fn observe_signatures(mut eavesdropper: Eavesdropper) -> Result<(), Leak> {
    let fixture = eavesdropper.fixture.clone();
    for byte in [1, 2] {
        let mut keepers = Keepers::new(&fixture);
        keepers.run(&Input::Sign { index: 0, message: fixture.message(byte) });
        for envelope in keepers.traffic() {
            eavesdropper.observe(&envelope)?;
        }
    }
    Ok(())
}

#[test]
fn an_operator_reads_the_traffic_of_others_only_with_a_second_operators_keys() {
    let fixture = Fixture::new(SMALL, 4, 1);
    for operator in 0..4 {
        assert_eq!(observe_signatures(Eavesdropper::new(&fixture, operator)), Ok(()));
    }
    let mut with_two_operators = Eavesdropper::new(&fixture, 0);
    with_two_operators.keys.extend(fixture.lasting_keys(1));
    assert_eq!(observe_signatures(with_two_operators), Err(Leak::Key));
}
