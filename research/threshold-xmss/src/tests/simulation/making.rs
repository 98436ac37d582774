//! A joint computation on a network that loses, repeats and reorders envelopes, with crashes and a liar.

use std::collections::BTreeMap;

use fastrand::Rng;

use crate::tests::eavesdropper::Eavesdropper;
use crate::tests::fixture::Fixture;
use crate::tests::joint::{ONE_CHAIN, leaves_of, round_of};
use crate::tests::keepers::reseal;
use crate::tests::liar::lie;
use crate::{Envelope, Error, Joint, OperatorSet, StoredLeaf, Subject, Tree};

/// No run needs this many deliveries.
const MAX_DELIVERIES: usize = 200_000;

#[derive(Clone, Copy)]
enum Fault {
    /// A participant crashes when it reaches this round, so that all must start again.
    Crash {
        round: usize,
    },
    /// The liar changes one bit of each message from this round on.
    Lie {
        liar: usize,
        round: usize,
    },
    /// The liar lies in any field of any message.
    AnyLie {
        liar: usize,
    },
    None,
}

struct Making {
    name: String,
    random: Rng,
    fixture: Fixture,
    participants: OperatorSet,
    dealt: Vec<StoredLeaf>,
    eavesdropper: Eavesdropper,
    /// The tag of each envelope in all attempts, by sender, recipient and subject.
    tags: BTreeMap<(usize, usize, Subject), [u8; 32]>,
}

/// Makes a leaf in several attempts: one ends in a crash, others end in lies, and one succeeds.
pub(super) fn run(operators: usize, seed: u64) {
    let mut random = Rng::with_seed(seed);
    let fixture = Fixture::new(ONE_CHAIN, operators, seed);
    let candidates = OperatorSet::all(operators).subsets(3 * qbft::faults(operators) + 1);
    let participants = random.choice(candidates).expect("a set of participants");
    let liar = random.choice(participants.iter().collect::<Vec<_>>()).expect("a participant");
    let faults = [
        Fault::Crash { round: random.usize(..=72) },
        Fault::Lie { liar, round: random.usize(..=72) },
        Fault::None,
    ];
    let mut making = Making {
        name: format!("{operators} operators, seed {seed}"),
        random,
        dealt: fixture.deal(Tree::Bottom(1), 1),
        eavesdropper: Eavesdropper::new(&fixture, liar),
        fixture,
        participants,
        tags: BTreeMap::new(),
    };
    for fault in faults {
        making.attempt(fault);
    }
    for _ in 0..10 {
        making.attempt(Fault::AnyLie { liar });
    }
}

impl Making {
    fn attempt(&mut self, fault: Fault) {
        let mut joints = BTreeMap::new();
        for operator in self.participants.iter() {
            let joint = Joint::start(
                &self.fixture.secrets[operator],
                &self.fixture.hasher,
                self.participants,
                &leaves_of(&self.dealt),
            );
            joints.insert(operator, joint.expect("a valid request"));
        }
        let mut in_flight = Vec::new();
        let mut finished = OperatorSet::default();
        for _ in 0..MAX_DELIVERIES {
            if in_flight.is_empty() {
                in_flight.extend(joints.values().flat_map(Joint::recent_envelopes));
            }
            let mut envelope = in_flight.swap_remove(self.random.usize(..in_flight.len()));
            self.assert_equals_earlier_attempts(&envelope);
            assert_eq!(self.eavesdropper.observe(&envelope), Ok(()), "{}", self.name);
            let true_sender = envelope.sender;
            if self.random.u8(..20) == 0 {
                continue;
            }
            match fault {
                Fault::Crash { round } if round_of(&envelope) == round => return,
                Fault::Lie { liar, round } if envelope.sender == liar && round_of(&envelope) >= round => {
                    envelope = self.change_one_bit(envelope);
                }
                Fault::AnyLie { liar } if envelope.sender == liar && self.random.bool() => {
                    envelope = lie(&mut self.random, &self.fixture, &envelope);
                }
                _ => {}
            }
            let Some(joint) = joints.get_mut(&envelope.recipient) else { continue };
            match joint.receive(&envelope) {
                Ok(progress) => {
                    in_flight.extend(progress.envelopes);
                    if let Some(stock) = progress.stock {
                        assert_eq!(stock, self.dealt, "{}", self.name);
                        finished = finished.with(envelope.recipient);
                    }
                }
                Err(Error::NotAuthentic) if envelope.sender != true_sender => {}
                Err(error) => return self.assert_blames_the_liar(fault, error),
            }
            if finished == self.participants {
                assert!(matches!(fault, Fault::None), "{}: the fault had no effect", self.name);
                return;
            }
        }
        panic!("{}: the computation is stuck", self.name);
    }

    /// A pad that covered two different sums would reveal their difference.
    fn assert_equals_earlier_attempts(&mut self, envelope: &Envelope) {
        let first_tag = self
            .tags
            .entry((envelope.sender, envelope.recipient, envelope.subject.clone()))
            .or_insert(envelope.tag);
        assert_eq!(*first_tag, envelope.tag, "{}", self.name);
    }

    fn change_one_bit(&mut self, envelope: Envelope) -> Envelope {
        if envelope.sealed.is_empty() {
            return envelope;
        }
        let bit = self.random.usize(..8 * envelope.sealed.len());
        reseal(&self.fixture, &envelope, |content| content[bit / 8] ^= 1 << (bit % 8))
    }

    fn assert_blames_the_liar(&self, fault: Fault, error: Error) {
        let is_right = match (fault, error) {
            (Fault::Lie { liar, round: first_lie }, Error::Mismatch { round, suspects }) => {
                suspects.contains(liar) && round == first_lie
            }
            (Fault::AnyLie { liar }, Error::Mismatch { suspects, .. }) => suspects.contains(liar),
            (Fault::AnyLie { liar }, Error::Malformed { sender }) => sender == liar,
            _ => false,
        };
        assert!(is_right, "{}: {error}", self.name);
    }
}
