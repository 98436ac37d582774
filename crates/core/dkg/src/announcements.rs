//! Announcements are the ceremony's consistent broadcast. An operator sends one message to all peers, and a peer accepts the message only
//! if every operator has signed (*endorsed*) it.
//!
//! Our own announcement takes four steps:
//!
//! 1. The ceremony has its caller serialize the announcement (output `Encode`), and gets the bytes back (input `Encoded`).
//! 2. The ceremony requests a signature from each peer (output `RequestEndorsement`).
//! 3. Each peer returns its signature (input `Endorsement`).
//! 4. The ceremony sends the announcement with all signatures to each peer (output `Announce`).
//!
//! A peer's announcement arrives twice: first as a request for our signature (input `Endorse`), and later with all signatures (input
//! `Announced`), when we check and accept it.
//!
//! An operator endorses only one announcement per peer and topic, so two different announcements cannot both collect all signatures. A peer
//! therefore cannot announce different things to different operators.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::k1::SIGNATURE_LENGTH;
use qbft::PeerIndex;

use crate::{
    Announcement, Cause, Digest, EncodedAnnouncement, EndorsedAnnouncement, Failure, Output, Plan, RequestId,
    Topic,
};

/// Tracks the key ceremony's broadcast messages (announcements), both ours and our peers'.
///
/// Every operator must sign an announcement before it is accepted, and signs only one per sender and kind. So a sender cannot give
/// different operators different content.
#[derive(Debug, Default)]
pub(crate) struct Announcements {
    /// The peers' broadcast messages that we have signed (endorsed), as each message's digest and our signature. Keyed by sender and kind
    /// of message (`Topic`), because we sign only one message for each such pair.
    endorsed: BTreeMap<(PeerIndex, Topic), (Digest, [u8; SIGNATURE_LENGTH])>,
    /// The digest of each broadcast message that this node has accepted, by sender and topic. Peers resend their broadcasts when they
    /// reconnect, and a message found here is not verified again.
    accepted: BTreeMap<(PeerIndex, Topic), Digest>,
    /// The messages that this node wants to broadcast, but that are still waiting to be serialized. The code that drives the ceremony
    /// serializes each message, and passes the bytes back in `Input::Encoded`. The broadcast then continues.
    drafts: BTreeMap<Topic, Announcement>,
    own: BTreeMap<Topic, OwnAnnouncement>,
}

/// A message that this node wants to broadcast, with the operators' signatures collected so far. Peers accept a broadcast only if every
/// operator has signed it.
#[derive(Debug)]
struct OwnAnnouncement {
    announcement: EncodedAnnouncement,
    signatures: BTreeMap<PeerIndex, Vec<u8>>,
    fully_endorsed: Option<Arc<EndorsedAnnouncement>>,
}

impl Announcements {
    /// Starts broadcasting `content`, by pushing an `Output::Encode` to `out`.
    ///
    /// The code that drives the ceremony responds with the serialized content. [`Self::begin`] then continues the broadcast, by asking
    /// every operator to sign those bytes. The signatures prove that all operators receive the same content.
    pub(crate) fn begin_broadcast(&mut self, content: Announcement, out: &mut Vec<Output>) {
        self.drafts.insert(content.topic(), content.clone());
        out.push(Output::Encode(content));
    }

    /// Returns the messages that this node wants to broadcast, but that are not serialized yet. The key ceremony leaves the wire encoding
    /// to its caller, and requests it with `Output::Encode`.
    pub(crate) fn drafts(&self) -> impl Iterator<Item = &Announcement> {
        self.drafts.values()
    }

    /// Starts collecting signatures for a message that this node wants to broadcast: signs it, and asks every peer to sign it too. Peers
    /// accept a broadcast only if all operators have signed it.
    pub(crate) fn begin(&mut self, plan: &Plan, announcement: EncodedAnnouncement, out: &mut Vec<Output>) {
        let topic = announcement.content.topic();
        self.drafts.remove(&topic);
        let signature = plan.key.sign(&announcement.digest).to_vec();
        let signatures = BTreeMap::from([(plan.me(), signature)]);
        let own = OwnAnnouncement { announcement, signatures, fully_endorsed: None };
        out.extend(plan.others().map(|peer| own.endorsement_request(peer)));
        self.own.insert(topic, own);
        self.send_if_endorsed(plan, topic, out);
    }

    /// Signs a message that peer `from` wants to broadcast, and returns the signature through `out`. Fails if we have already signed a
    /// different message of the same kind for that peer, so it cannot broadcast two versions.
    pub(crate) fn endorse(
        &mut self,
        plan: &Plan,
        from: PeerIndex,
        (announcement, request_id): (&EncodedAnnouncement, RequestId),
        out: &mut Vec<Output>,
    ) -> Result<(), Cause> {
        let topic = announcement.content.topic();
        let digest = announcement.digest;
        let sign_digest = || (digest, plan.key.sign(&digest));
        let (known, signature) = self.endorsed.entry((from, topic)).or_insert_with(sign_digest);
        if *known != digest {
            return Err(Cause::Equivocation(topic));
        }
        out.push(Output::Endorse { request_id, signature: *signature });
        Ok(())
    }

    /// Verifies and stores peer `by`'s signature (endorsement) of the message of kind `topic` that we want to broadcast. Once all operators
    /// have signed, sends the message to every peer with all the signatures attached.
    pub(crate) fn add_endorsement(
        &mut self,
        plan: &Plan,
        by: PeerIndex,
        (topic, signature): (Topic, Vec<u8>),
        out: &mut Vec<Output>,
    ) -> Result<(), Cause> {
        let Some(own) = self.own.get_mut(&topic) else { return Ok(()) };
        if own.signatures.get(&by) == Some(&signature) {
            return Ok(());
        }
        if !is_signed(plan, by, &own.announcement.digest, &signature) {
            return Err(Cause::Endorsement(topic));
        }
        own.signatures.insert(by, signature);
        self.send_if_endorsed(plan, topic, out);
        Ok(())
    }

    /// Verifies a message that peer `from` has broadcast, and returns its content.
    ///
    /// Fails unless the message carries every operator's signature. Also fails if this node's own signature dates from an earlier attempt
    /// at the key ceremony.
    pub(crate) fn accept(
        &mut self,
        plan: &Plan,
        from: PeerIndex,
        announcement: EndorsedAnnouncement,
    ) -> Result<Announcement, Failure> {
        let signatures = announcement.signatures;
        let EncodedAnnouncement { content, digest, .. } = announcement.announcement;
        let topic = content.topic();
        if self.accepted.get(&(from, topic)) == Some(&digest) {
            return Ok(content);
        }
        let has_all_signatures = signatures.len() == usize::from(plan.operators());
        let mut signed_by = plan.participants().zip(&signatures);
        let is_endorsed = has_all_signatures
            && signed_by.all(|(signer, signature)| is_signed(plan, signer, &digest, signature));
        if !is_endorsed {
            return Err(Failure::by(from, Cause::NotEndorsed(topic)));
        }
        // Require that we endorsed this digest in the current attempt. Otherwise the sender could reuse our endorsement from an earlier
        // attempt. The sender would then have two endorsed announcements on one topic.
        let endorsed_digest = self.endorsed.get(&(from, topic)).map(|(known, _)| *known);
        if endorsed_digest != Some(digest) {
            return Err(Failure::by(from, Cause::EarlierAttempt(topic)));
        }
        self.accepted.insert((from, topic), digest);
        Ok(content)
    }

    /// Resends this node's broadcast messages (announcements) to a peer that has reconnected.
    ///
    /// Every operator must sign (endorse) an announcement before it is sent. If one is not fully signed yet and this peer's signature is
    /// missing, the peer is asked again to sign it.
    pub(crate) fn resend(&self, to: PeerIndex, out: &mut Vec<Output>) {
        for ours in self.own.values() {
            let has_peer_endorsed = ours.signatures.contains_key(&to);
            if let Some(announcement) = &ours.fully_endorsed {
                out.push(Output::Announce { to, announcement: Arc::clone(announcement) });
            } else if !has_peer_endorsed {
                out.push(ours.endorsement_request(to));
            }
        }
    }

    /// Returns the peers that have yet to sign this node's pending broadcast message. If several messages are pending, only the first in
    /// `Topic` order counts.
    ///
    /// A broadcast needs every operator's signature. Each operator signs only one version, so all operators receive the same content.
    pub(crate) fn missing(&self, plan: &Plan) -> Vec<PeerIndex> {
        let Some(incomplete) = self.own.values().find(|own| own.fully_endorsed.is_none()) else {
            return Vec::new();
        };
        plan.others().filter(|peer| !incomplete.signatures.contains_key(peer)).collect()
    }

    /// Sends our broadcast message of kind `topic` to all peers, if every operator has signed it and it has not been sent yet. The
    /// signatures prove to each peer that all operators get the same content.
    fn send_if_endorsed(&mut self, plan: &Plan, topic: Topic, out: &mut Vec<Output>) {
        let Some(own) = self.own.get_mut(&topic) else { return };
        if own.fully_endorsed.is_some() || own.signatures.len() < usize::from(plan.operators()) {
            return;
        }
        let signatures = own.signatures.values().cloned().collect();
        let fully_endorsed =
            Arc::new(EndorsedAnnouncement { announcement: own.announcement.clone(), signatures });
        out.extend(
            plan.others().map(|to| Output::Announce { to, announcement: Arc::clone(&fully_endorsed) }),
        );
        own.fully_endorsed = Some(fully_endorsed);
    }
}

impl OwnAnnouncement {
    /// Returns the output that asks the peer `endorser` to sign our announcement. Peers accept an announcement only if every operator has
    /// signed it, which shows that they all got the same content.
    fn endorsement_request(&self, endorser: PeerIndex) -> Output {
        Output::RequestEndorsement { of: endorser, announcement: self.announcement.clone() }
    }
}

fn is_signed(plan: &Plan, by: PeerIndex, digest: &Digest, signature: &[u8]) -> bool {
    signature.len() == SIGNATURE_LENGTH && plan.node(by).is_some_and(|node| node.verify(digest, signature))
}
