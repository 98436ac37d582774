//! An operator who lies in any field of its envelopes, and seals the lie with its own keys.

use fastrand::Rng;

use super::fixture::{Fixture, HIGHEST_FLOORS};
use crate::ledger::Floors;
use crate::{Envelope, Leaf, Subject};

/// The envelope with a lie in one field. If that field is the sender, the recipient must find the envelope not authentic.
pub(super) fn lie(random: &mut Rng, fixture: &Fixture, envelope: &Envelope) -> Envelope {
    let operators = fixture.secrets.len();
    let mut channels = fixture.sealing_keys(envelope).clone();
    let mut recipient = envelope.recipient;
    let mut subject = envelope.subject.clone();
    let mut content = fixture.content(envelope);
    match random.u8(..8) {
        0 => {
            let victim = (envelope.sender + random.usize(1..operators)) % operators;
            let key = random.choice(channels.keys.values()).expect("a key");
            channels = fixture.channels(victim, recipient, key);
        }
        1 => recipient = *random.choice(channels.keys.keys()).expect("a peer"),
        2 => subject = other_kind(subject),
        3 | 4 => change_subject(random, &mut subject),
        5 => content.resize(random.usize(..2 * content.len() + 2), 0),
        _ if subject == Subject::Report => {
            content = Floors(HIGHEST_FLOORS.map(|highest| random.u64(..=highest + 1))).to_bytes();
        }
        _ => change_one_bit(random, &mut content),
    }
    Envelope::seal(&channels, &fixture.hasher, recipient, subject, &content)
}

fn other_kind(subject: Subject) -> Subject {
    match subject {
        Subject::Vote { leaf, message } => Subject::Release { leaf, message },
        Subject::Release { leaf, message } => Subject::Vote { leaf, message },
        Subject::Stock { chunk } => Subject::Remask { chunk },
        Subject::Remask { chunk } => Subject::Stock { chunk },
        Subject::Joint { .. } => Subject::Report,
        Subject::Report => Subject::Vote { leaf: Leaf::top(1), message: Vec::new() },
    }
}

/// The false values lie near the true ones, so that they meet the recipient's other sessions and rounds.
fn change_subject(random: &mut Rng, subject: &mut Subject) {
    match subject {
        Subject::Vote { leaf, message } | Subject::Release { leaf, message } => match random.u8(..4) {
            0 => leaf.index ^= 1,
            1 => *leaf = Leaf::top(random.u32(..2)),
            2 => message.fill(random.u8(1..=2)),
            _ => message.resize(random.usize(..100), 0),
        },
        Subject::Joint { computation, round } => match random.u8(..3) {
            0 => change_one_bit(random, computation),
            1 => *round += 1,
            _ => *round = usize::MAX,
        },
        Subject::Stock { chunk } | Subject::Remask { chunk } => change_one_bit(random, chunk),
        Subject::Report => {}
    }
}

fn change_one_bit(random: &mut Rng, bytes: &mut [u8]) {
    if let Some(byte) = random.choice(bytes) {
        *byte ^= 1 << random.u8(..8);
    }
}
