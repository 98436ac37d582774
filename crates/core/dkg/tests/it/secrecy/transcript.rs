//! All that a ceremony sends in the clear or to all operators.

use std::collections::{BTreeMap, BTreeSet};

use bls::Proof;
use dkg::{
    Announcement, Deal, Deals, Digest, EncodedAnnouncement, EndorsedAnnouncement, FrostCommitment, FrostKey,
    Justification, Justifications, Output, PedersenKeys, PedersenMessage, Response, Responses, Share,
    SignatureSet,
};
use qbft::PeerIndex;

use sim::ceremony::Simulation;

#[derive(Default)]
pub(crate) struct Transcript {
    /// Every string of bytes.
    pub(crate) fields: BTreeSet<Vec<u8>>,
    pub(crate) openings: BTreeMap<(PeerIndex, u32), FrostCommitment>,
    pub(crate) deals: BTreeMap<(PeerIndex, Digest), Deals>,
    /// Shares that a dealer revealed after a complaint: dealer, session, member's share number.
    pub(crate) shown: BTreeMap<(PeerIndex, Digest, u8), [u8; 32]>,
    /// The first half of each node's signatures, with the signed hash.
    nonces: BTreeMap<Vec<u8>, Digest>,
    /// What the listener does not see: the shares that a dealer sends to one member.
    pub(crate) private_shares: BTreeMap<(PeerIndex, PeerIndex), Vec<Share>>,
}

impl Transcript {
    pub(crate) fn of(simulation: &mut Simulation) -> Transcript {
        let mut transcript = Transcript::default();
        simulation.run_with(&mut |from, output| {
            transcript.receive(from, &output);
            vec![output]
        });
        transcript
    }

    /// Names all fields, so that a new one cannot be forgotten.
    pub(crate) fn receive(&mut self, from: PeerIndex, output: &Output) {
        match output {
            Output::RequestEndorsement { of: _, announcement } => self.announcement(from, announcement),
            Output::Endorse { request_id: _, signature } => self.field(signature),
            Output::Announce { to: _, announcement } => {
                let EndorsedAnnouncement { announcement, signatures } = &**announcement;
                self.announcement(from, announcement);
                for signature in signatures {
                    self.field(signature);
                    let signed = self.nonces.insert(signature[..32].to_vec(), announcement.digest);
                    assert!(
                        signed.is_none_or(|signed| signed == announcement.digest),
                        "two signatures with one nonce tell a node's key"
                    );
                }
            }
            Output::Shares { to, shares } => {
                self.private_shares.insert((from, *to), shares.clone());
            }
            Output::Pedersen { to: _, message } => self.message(from, message),
            Output::Signatures { to: _, set } => {
                let SignatureSet { object: _, signatures } = &**set;
                for (key, signature) in signatures {
                    self.field(&key.0.0);
                    self.field(signature);
                }
            }
            Output::Failed(failure) => self.field(failure.cause.to_string().as_bytes()),
            // These do not leave the node.
            Output::Step(_)
            | Output::Encode(_)
            | Output::RequestSignedUpTo
            | Output::PromiseHandover(_)
            | Output::WithdrawHandover
            | Output::Store(_)
            | Output::Finished => {}
        }
    }

    fn announcement(&mut self, from: PeerIndex, announcement: &EncodedAnnouncement) {
        // The encoding repeats the content.
        let EncodedAnnouncement { content, digest, wire: _ } = announcement;
        self.field(digest);
        match content {
            Announcement::FrostCommitments(openings) => {
                for opening in openings {
                    let FrostCommitment { validator, proof: Proof { challenge, response }, commitment } =
                        opening;
                    self.field(challenge);
                    self.field(response);
                    commitment.iter().for_each(|point| self.field(point));
                    self.openings.insert((from, *validator), opening.clone());
                }
            }
            Announcement::FrostKeys(keys) => {
                for FrostKey { validator: _, group, share } in keys {
                    self.field(group);
                    self.field(share);
                }
            }
            Announcement::NodeSignature(signature) => self.field(signature),
            Announcement::PedersenKeys(PedersenKeys { key, shares }) => {
                self.field(key);
                shares.iter().for_each(|share| self.field(share));
            }
            Announcement::SignedUpTo { epoch: _, session } => self.field(session),
        }
    }

    fn message(&mut self, from: PeerIndex, message: &PedersenMessage) {
        match message {
            PedersenMessage::Deals(said) => {
                let Deals { dealer: _, deals, commitment, session, signature } = said;
                for Deal { member: _, sealed } in deals {
                    self.field(sealed);
                    self.field(&sealed[..48]);
                }
                commitment.iter().for_each(|point| self.field(point));
                self.field(session);
                self.field(signature);
                self.deals.insert((from, *session), said.clone());
            }
            PedersenMessage::Responses(Responses { member: _, responses, session, signature }) => {
                for Response { dealer: _, is_right: _ } in responses {}
                self.field(session);
                self.field(signature);
            }
            PedersenMessage::Justifications(said) => {
                let Justifications { dealer: _, justifications, session, signature } = said;
                for Justification { member, share } in justifications {
                    self.field(share);
                    self.shown.insert((from, *session, *member as u8 + 1), *share);
                }
                self.field(session);
                self.field(signature);
            }
            PedersenMessage::ShareKey(key) => key.iter().for_each(|key| self.field(key)),
        }
    }

    fn field(&mut self, bytes: &[u8]) {
        if !self.fields.contains(bytes) {
            self.fields.insert(bytes.to_vec());
        }
    }
}
