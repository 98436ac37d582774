//! Liars: operators whose messages are changed before they are sent.

use std::sync::Arc;

use bls::SecretKey;
use dkg::{Announcement, EncodedAnnouncement, Output, PedersenMessage, Seed};
use eth::Epoch;

use super::{ceremony_key, encode, randomness, sign};
use crate::world::fake::Random;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CeremonyLie {
    /// A share that does not match the commitment.
    WrongShare,
    /// Commitments of another degree.
    OtherDegree,
    BadPoint,
    /// An invalid proof.
    BadProof,
    /// Keys that do not follow from the commitments.
    OtherKeys,
    OtherValidators,
    /// Different announcements for different peers.
    Equivocation,
    FalseEndorsement,
    /// An announcement without all endorsements.
    NotEndorsed,
    WrongSignature,
    /// A node's signature of another lock.
    OtherLock,
    /// No message, for some outputs.
    Silence,
    /// A step that it has not reached.
    EarlyStep,
    /// Every message twice.
    Echo,
    /// A complaint about a right share.
    FalseComplaint,
    /// Wrong keys of its old shares.
    OtherShares,
    /// A wrong last epoch of its old shares.
    OtherEpoch,
}

impl CeremonyLie {
    /// The lies about new keys.
    pub const ALL: [CeremonyLie; 14] = [
        CeremonyLie::WrongShare,
        CeremonyLie::OtherDegree,
        CeremonyLie::BadPoint,
        CeremonyLie::BadProof,
        CeremonyLie::OtherKeys,
        CeremonyLie::OtherValidators,
        CeremonyLie::Equivocation,
        CeremonyLie::FalseEndorsement,
        CeremonyLie::NotEndorsed,
        CeremonyLie::WrongSignature,
        CeremonyLie::OtherLock,
        CeremonyLie::Silence,
        CeremonyLie::EarlyStep,
        CeremonyLie::Echo,
    ];

    /// The lies about new shares of existing keys.
    pub const OF_CHANGES: [CeremonyLie; 15] = [
        CeremonyLie::WrongShare,
        CeremonyLie::OtherDegree,
        CeremonyLie::BadPoint,
        CeremonyLie::OtherKeys,
        CeremonyLie::Equivocation,
        CeremonyLie::FalseEndorsement,
        CeremonyLie::NotEndorsed,
        CeremonyLie::WrongSignature,
        CeremonyLie::OtherLock,
        CeremonyLie::Silence,
        CeremonyLie::EarlyStep,
        CeremonyLie::Echo,
        CeremonyLie::FalseComplaint,
        CeremonyLie::OtherShares,
        CeremonyLie::OtherEpoch,
    ];
}

#[derive(Clone, Debug)]
pub struct LyingOperator {
    pub lies: Vec<CeremonyLie>,
    /// It lies once in so many times.
    pub chance: u64,
    pub lies_told: u64,
    key: Option<SecretKey>,
}

impl LyingOperator {
    pub(super) fn draw(random: &mut Random, kinds: &[CeremonyLie]) -> LyingOperator {
        let lies = (0..=random.below(2)).map(|_| kinds[random.below(kinds.len())]).collect();
        LyingOperator { lies, chance: [1, 2, 8][random.below(3)], lies_told: 0, key: None }
    }

    pub(super) fn learn(&mut self, seed: &Seed) {
        self.key = Some(ceremony_key(seed));
    }

    pub(super) fn send(&mut self, output: Output, random: &mut Random) -> Vec<Output> {
        let lie = self.lies[random.below(self.lies.len())];
        if !random.one_in(self.chance) {
            return vec![output];
        }
        let truth = output.clone();
        let said = match (output, &self.key) {
            (Output::Pedersen { to, message }, Some(key))
                if !matches!(lie, CeremonyLie::Silence | CeremonyLie::Echo) =>
            {
                let mut other = (*message).clone();
                change_message(&mut other, lie, random);
                let message = if other == *message { message } else { Arc::new(sign(other, key)) };
                vec![Output::Pedersen { to, message }]
            }
            (output, _) => lie_to(lie, output, random),
        };
        self.lies_told += u64::from(said != [truth]);
        said
    }
}

fn lie_to(lie: CeremonyLie, output: Output, random: &mut Random) -> Vec<Output> {
    let byte = random.below(32);
    vec![match (lie, output) {
        (CeremonyLie::Silence, output) if is_for_a_peer(&output) => return Vec::new(),
        (CeremonyLie::Echo, output) if is_for_a_peer(&output) => return vec![output.clone(), output],
        (CeremonyLie::EarlyStep, Output::Step(step)) => Output::Step(step + 1 + random.below(5) as u64),
        (CeremonyLie::WrongShare, Output::Shares { to, mut shares }) => {
            shares.iter_mut().for_each(|share| share.secret[byte] ^= 1);
            Output::Shares { to, shares }
        }
        (CeremonyLie::FalseEndorsement, Output::Endorse { request_id, mut signature }) => {
            signature[byte] ^= 1;
            Output::Endorse { request_id, signature }
        }
        (CeremonyLie::NotEndorsed, Output::Announce { to, announcement }) => {
            let mut announcement = (*announcement).clone();
            let signer = random.below(announcement.signatures.len());
            announcement.signatures[signer][byte] ^= 1;
            Output::Announce { to, announcement: Arc::new(announcement) }
        }
        (CeremonyLie::WrongSignature, Output::Signatures { to, set }) => {
            let mut set = (*set).clone();
            let key = SecretKey::random(&mut randomness(random.number())).expect("good randomness");
            set.signatures
                .iter_mut()
                .for_each(|(_, signature)| *signature = key.sign(b"something else").to_bytes());
            Output::Signatures { to, set: Arc::new(set) }
        }
        (CeremonyLie::Equivocation, Output::RequestEndorsement { of, announcement }) => {
            let EncodedAnnouncement { mut content, .. } = announcement.clone();
            change_announcement(&mut content, CeremonyLie::BadProof, random);
            let other = Output::RequestEndorsement { of, announcement: encode(content) };
            return vec![other, Output::RequestEndorsement { of, announcement }];
        }
        (lie, Output::Encode(mut content)) => {
            change_announcement(&mut content, lie, random);
            Output::Encode(content)
        }
        (_, output) => output,
    }]
}

fn is_for_a_peer(output: &Output) -> bool {
    matches!(
        output,
        Output::RequestEndorsement { .. }
            | Output::Endorse { .. }
            | Output::Announce { .. }
            | Output::Shares { .. }
            | Output::Pedersen { .. }
            | Output::Signatures { .. }
    )
}

fn change_announcement(content: &mut Announcement, lie: CeremonyLie, random: &mut Random) {
    let byte = random.below(32);
    match (content, lie) {
        (Announcement::FrostCommitments(openings), CeremonyLie::OtherDegree) => {
            openings.iter_mut().for_each(|opening| opening.commitment.truncate(1));
        }
        (Announcement::FrostCommitments(openings), CeremonyLie::BadPoint) => {
            let point = [[0xff; 48], identity()][random.below(2)];
            openings.iter_mut().for_each(|opening| opening.commitment[0] = point);
        }
        (Announcement::FrostCommitments(openings), CeremonyLie::BadProof) => {
            openings.iter_mut().for_each(|opening| opening.proof.response[byte] ^= 1);
        }
        (Announcement::FrostCommitments(openings), CeremonyLie::OtherValidators) => {
            openings.iter_mut().for_each(|opening| opening.validator += 1);
        }
        (Announcement::FrostKeys(keys), CeremonyLie::OtherKeys) => {
            keys.iter_mut().for_each(|key| key.share = key.group);
        }
        (Announcement::NodeSignature(signature), CeremonyLie::OtherLock | CeremonyLie::BadProof) => {
            signature[byte] ^= 1
        }
        (Announcement::PedersenKeys(keys), CeremonyLie::BadPoint) => keys.key = [0xff; 48],
        (Announcement::PedersenKeys(keys), CeremonyLie::OtherShares) => {
            keys.shares.iter_mut().for_each(|share| *share = keys.key);
        }
        (Announcement::SignedUpTo { epoch, .. }, CeremonyLie::OtherEpoch) => {
            *epoch = Epoch([0, epoch.0 + 5, 1_000_000, u64::MAX][byte % 4]);
        }
        _ => {}
    }
}

fn change_message(message: &mut PedersenMessage, lie: CeremonyLie, random: &mut Random) {
    let place = random.below(32);
    let other = || SecretKey::from_wide_be(&[place as u8 + 1]).expect("not zero").public_key().to_bytes();
    match (message, lie) {
        (PedersenMessage::Deals(deals), CeremonyLie::WrongShare) => {
            deals.deals.iter_mut().for_each(|deal| deal.sealed[48 + place] ^= 1);
        }
        // Not every peer gets the changed message.
        (PedersenMessage::Deals(deals), CeremonyLie::Equivocation) => {
            let count = deals.deals.len();
            deals.deals[place % count].sealed[60] ^= 1;
        }
        (PedersenMessage::Deals(deals), CeremonyLie::OtherDegree) => deals.commitment.truncate(1),
        (PedersenMessage::Deals(deals), CeremonyLie::BadPoint) => {
            let last = deals.commitment.len() - 1;
            deals.commitment[last] = [[0xff; 48], identity()][place % 2];
        }
        (PedersenMessage::Deals(deals), CeremonyLie::OtherShares) => deals.commitment[0] = other(),
        (PedersenMessage::Responses(responses), CeremonyLie::FalseComplaint) => {
            let count = responses.responses.len();
            responses.responses[place % count].is_right = false;
        }
        (PedersenMessage::Justifications(shown), CeremonyLie::WrongShare) => {
            shown.justifications.iter_mut().for_each(|shown| shown.share[31] ^= 1);
        }
        (PedersenMessage::ShareKey(Some(key)), CeremonyLie::OtherKeys) => *key = other(),
        _ => {}
    }
}

/// The identity, which no key may be.
fn identity() -> [u8; 48] {
    let mut point = [0; 48];
    point[0] = 0xc0;
    point
}
