//! One run of Pedersen's algorithm, for one validator.
//!
//! ```text
//! 1. Deals            Each dealer sends a commitment, and an encrypted share for each member.
//! 2. Responses        Each member complains about every dealer whose share is missing or invalid.
//! 3. Justifications   An accused dealer reveals the disputed shares. A member adopts a valid revealed share.
//!                     An invalid revealed share proves that the dealer is at fault.
//! 4. ShareKey         Each member sends the public key of its new share.
//!                     This exposes a dealer that sent different commitments to members A and B:
//!                     the key that A computes for B differs from the key that B announces.
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use bls::{Commitment, GroupPublicKey, Polynomial, PublicKey, SecretKey, recover};
use qbft::PeerIndex;

use super::ecies;
use super::received::{CeremonyKeys, Received, ReceivedDeal, Recorded, member_number};
use crate::keys::Keys;
use crate::plan::share_index;
use crate::{
    Cause, Deal, Deals, Digest, Failure, Justification, Justifications, Output, PedersenMessage, Plan,
    Response, Responses, Seed,
};

/// The state of the key generation or resharing for one validator.
#[derive(Debug)]
pub(super) struct Instance {
    validator: u32,
    session: Digest,
    /// Our secret polynomial. It is kept so that we can respond to complaints.
    polynomial: Option<Polynomial>,
    received: Received,
    /// The messages that we have sent, in order. They are kept so that they can be resent to a peer that reconnects.
    sent: Vec<Arc<PedersenMessage>>,
    keys: Option<Keys>,
    is_settled: bool,
    /// Whether all operators have finished generating or resharing this validator's key. From then on, the instance keeps only the public
    /// keys and this node's secret share. The polynomial and the messages are dropped.
    is_finished_by_all: bool,
}

impl Instance {
    pub(super) fn new(validator: u32, session: Digest) -> Instance {
        Instance {
            validator,
            session,
            polynomial: None,
            received: Received::default(),
            sent: Vec::new(),
            keys: None,
            is_settled: false,
            is_finished_by_all: false,
        }
    }

    /// If this node is a dealer, generates its random polynomial. Then sends the commitment and the encrypted shares.
    pub(super) fn begin(
        &mut self,
        plan: &Plan,
        ceremony_keys: &CeremonyKeys,
        seed: &Seed,
        out: &mut Vec<Output>,
    ) -> Result<(), bls::Error> {
        if !plan.is_dealer(plan.me()) {
            return Ok(());
        }
        let randomness = &mut seed.stream("pedersen polynomial", self.validator);
        let polynomial = match plan.cluster_to_reshare() {
            Some(old) => {
                Polynomial::through(&old.shares[self.validator as usize], plan.threshold(), randomness)?
            }
            None => Polynomial::random(plan.threshold(), randomness)?,
        };
        let commitment = polynomial.commitment()?;

        // Encrypt a share for each other member.
        let mut deals = Vec::new();
        for member in plan.members().iter().filter(|member| **member != plan.me()) {
            let member_share = polynomial.share(plan.share_of(*member).expect("a member has a share"))?;
            // Each (validator, member) pair gets its own random stream. The member's peer index fills the lowest byte.
            let stream_number = (self.validator << 8) | u32::from(member.0);
            let sealed = ecies::encrypt(
                &member_share,
                &ceremony_keys.keys[member],
                &mut seed.stream("envelope", stream_number),
            )?;
            deals.push(Deal { member: member_number(plan, *member), sealed });
        }

        // Build and sign the message.
        let encoded_commitment = commitment.points().iter().map(PublicKey::to_bytes).collect();
        let dealer = plan.me().0.into();
        let session = self.session;
        let mut message =
            Deals { dealer, deals, commitment: encoded_commitment, session, signature: [0; 96] };
        let digest = message.digest();
        message.signature = ceremony_keys.own.sign_basic(&digest).to_bytes();

        // Record our own deal as if we had received it. A dealer that is leaving the cluster gets no share.
        let own_share = plan.share_of(plan.me()).map(|own| polynomial.share(own)).transpose()?;
        let own_deal = ReceivedDeal { commitment, share: own_share };
        self.received.deals.insert_if_absent(plan.me(), Recorded { digest, content: own_deal });
        self.polynomial = Some(polynomial);
        self.send(plan, PedersenMessage::Deals(message), out);
        Ok(())
    }

    /// Checks and stores a peer's key generation message. An `Instance` handles one validator's key, and ignores further messages once all
    /// operators have their shares of that key.
    pub(super) fn take(
        &mut self,
        plan: &Plan,
        ceremony_keys: &CeremonyKeys,
        from: PeerIndex,
        message: PedersenMessage,
    ) -> Result<(), Cause> {
        if self.is_finished_by_all {
            return Ok(());
        }
        self.received.verify_and_store((plan, ceremony_keys, self.validator), from, message)
    }

    /// Advances one validator's key generation as far as the received messages allow. This node first reports which of the secret shares it
    /// received are valid. It then reveals any shares that it sent and whose recipients rejected them. Finally, it computes the keys.
    pub(super) fn advance(
        &mut self,
        plan: &Plan,
        ceremony_keys: &CeremonyKeys,
        out: &mut Vec<Output>,
    ) -> Result<(), Failure> {
        let is_deal_missing = !self.received.deals.missing(plan.dealers()).is_empty();
        if self.is_settled || is_deal_missing {
            return Ok(());
        }
        let is_member = plan.share_of(plan.me()).is_some();
        if is_member && self.received.responses.of(plan.me()).is_none() {
            self.send_responses(plan, ceremony_keys, out);
        }
        let has_all_responses = self.received.responses.missing(plan.members().iter().copied()).is_empty();
        if !has_all_responses {
            return Ok(());
        }
        let accusations = self.received.accusations();
        // A dealer responds to each complaint by revealing a share. Revealing `threshold` shares would expose the dealer's secret, so the
        // ceremony fails if that many members complain about one dealer.
        if let Some((dealer, _)) =
            accusations.iter().find(|(_, accusers)| accusers.len() >= plan.threshold().into())
        {
            return Err(Failure::by(*dealer, Cause::TooManyComplaints(self.validator)));
        }
        if let Some(accusers) = accusations.get(&plan.me())
            && self.received.justifications.of(plan.me()).is_none()
        {
            self.send_justifications(plan, ceremony_keys, accusers, out).map_err(Failure::without_culprit)?;
        }
        let has_all_justifications =
            self.received.justifications.missing(accusations.keys().copied()).is_empty();
        if !has_all_justifications {
            return Ok(());
        }
        self.check_justifications(plan, &accusations)?;
        if is_member {
            self.keys = Some(self.compute_keys(plan).map_err(Failure::without_culprit)?);
        }
        self.is_settled = true;
        let own_share_key = self.keys.as_ref().map(|keys| keys.secret.public_key().to_bytes());
        self.send(plan, PedersenMessage::ShareKey(own_share_key), out);
        Ok(())
    }

    /// Reports to all operators whether each secret share that this node received was valid. There is one verdict per dealer (an operator
    /// that hands out shares).
    fn send_responses(&mut self, plan: &Plan, ceremony_keys: &CeremonyKeys, out: &mut Vec<Output>) {
        let mut responses = Vec::new();
        let mut accused = Vec::new();
        for (dealer, deal) in self.received.deals.iter() {
            // A stored deal has a share only if that share was valid.
            let is_right = deal.content.share.is_some();
            responses.push(Response { dealer: dealer.0.into(), is_right });
            if !is_right {
                accused.push(dealer);
            }
        }
        let member = member_number(plan, plan.me());
        let session = self.session;
        let mut message = Responses { member, responses, session, signature: [0; 96] };
        let digest = message.digest();
        message.signature = ceremony_keys.own.sign_basic(&digest).to_bytes();
        self.received.responses.insert_if_absent(plan.me(), Recorded { digest, content: accused });
        self.send(plan, PedersenMessage::Responses(message), out);
    }

    /// Reveals the shares that we dealt to `accusers`, the members that have complained about us. There must be fewer accusers than the
    /// threshold. Otherwise, the revealed shares would expose our secret.
    fn send_justifications(
        &mut self,
        plan: &Plan,
        ceremony_keys: &CeremonyKeys,
        accusers: &[PeerIndex],
        out: &mut Vec<Output>,
    ) -> Result<(), bls::Error> {
        let polynomial = self.polynomial.as_ref().expect("only dealers are accused");
        let reveal = |member: &PeerIndex| {
            let share = polynomial.share(plan.share_of(*member).expect("only members accuse"))?;
            Ok(Justification { member: member_number(plan, *member), share: *share.to_bytes() })
        };
        let justifications = accusers.iter().map(reveal).collect::<Result<Vec<_>, bls::Error>>()?;
        let dealer = plan.me().0.into();
        let session = self.session;
        let mut message = Justifications { dealer, justifications, session, signature: [0; 96] };
        let digest = message.digest();
        message.signature = ceremony_keys.own.sign_basic(&digest).to_bytes();
        self.received
            .justifications
            .insert_if_absent(plan.me(), Recorded { digest, content: message.by_member() });
        self.send(plan, PedersenMessage::Justifications(message), out);
        Ok(())
    }

    /// Checks the secret shares that were revealed in answer to complaints. `accusations` maps each operator that handed out shares to the
    /// recipients that reported theirs as invalid or missing. If this node is one of those recipients, it adopts the revealed share.
    fn check_justifications(
        &mut self,
        plan: &Plan,
        accusations: &BTreeMap<PeerIndex, Vec<PeerIndex>>,
    ) -> Result<(), Failure> {
        for (dealer, accusers) in accusations {
            let revealed = &self.received.justifications.of(*dealer).expect("all have answered").content;
            let deal = &mut self.received.deals.of_mut(*dealer).expect("all have dealt").content;
            for member in accusers {
                let Some(share_bytes) = revealed.get(&member_number(plan, *member)) else {
                    // The dealer has not responded to this member's complaint. But the member may have sent the complaint to us and not to
                    // the dealer, so blame neither of them.
                    return Err(Failure {
                        culprits: Vec::new(),
                        cause: Cause::UnansweredComplaint(*dealer, *member),
                    });
                };
                let index = plan.share_of(*member).expect("only members accuse");
                let valid_share = SecretKey::from_bytes(share_bytes)
                    .ok()
                    .filter(|decoded| deal.commitment.confirms(index, decoded));
                let share = valid_share.ok_or(Failure::by(*dealer, Cause::Justification(self.validator)))?;
                if *member == plan.me() {
                    deal.share = Some(share);
                }
            }
        }
        Ok(())
    }

    /// Computes the validator's public keys and our secret share from the dealers' commitments and shares. Call this only once every dealer
    /// has given this node a valid share.
    fn compute_keys(&self, plan: &Plan) -> Result<Keys, bls::Error> {
        // All complaints are resolved, so every deal has a valid share for this node.
        let own_share = |deal: &Recorded<ReceivedDeal>| {
            deal.content.share.clone().expect("settled: all shares are right")
        };
        let (commitment, secret) = match plan.cluster_to_reshare() {
            // A resharing interpolates the new keys from the deals of `old.threshold` dealers. All operators must pick the same dealers, so
            // take those with the lowest indices.
            Some(old) => {
                let mut commitments = Vec::new();
                // The exact capacity prevents a reallocation, which would leave copies of the shares in freed memory.
                let mut shares = Vec::with_capacity(old.threshold.into());
                for (dealer, deal) in self.received.deals.iter().take(old.threshold.into()) {
                    commitments.push((share_index(dealer), &deal.content.commitment));
                    shares.push((share_index(dealer), own_share(deal)));
                }
                (Commitment::interpolate(&commitments)?, recover(&shares)?)
            }
            // A new key is the sum of all dealers' contributions.
            None => {
                let commitments: Vec<_> =
                    self.received.deals.iter().map(|(_, deal)| &deal.content.commitment).collect();
                let shares: Vec<_> = self.received.deals.iter().map(|(_, deal)| own_share(deal)).collect();
                (Commitment::sum(&commitments)?, SecretKey::sum(&shares)?)
            }
        };
        let share_numbers = plan.members().iter().filter_map(|member| plan.share_of(*member));
        let share_keys = share_numbers.map(|index| commitment.share_key(index)).collect::<Result<_, _>>()?;
        Ok(Keys { group: GroupPublicKey(commitment.constant()), shares: share_keys, secret })
    }

    /// Returns the validator's keys. Returns `None` until all complaints are resolved. A node that is leaving the cluster never gets keys.
    pub(super) fn keys(&self) -> Option<&Keys> {
        self.keys.as_ref()
    }

    pub(super) fn is_settled(&self) -> bool {
        self.is_settled
    }

    /// Returns the messages that we have sent, in order.
    pub(super) fn sent(&self) -> &[Arc<PedersenMessage>] {
        &self.sent
    }

    /// Whether `peer` has begun the DKG for this validator's key. True once it has sent either its encrypted shares (a deal) or its
    /// verdicts on the shares that it received (a response).
    pub(super) fn has_received(&self, peer: PeerIndex) -> bool {
        self.received.deals.of(peer).is_some() || self.received.responses.of(peer).is_some()
    }

    /// Returns the operators that the current round of this validator's key generation is waiting for.
    pub(super) fn missing(&self, plan: &Plan) -> Vec<PeerIndex> {
        self.received.missing(plan)
    }

    /// Drops all protocol state, and keeps only the result: the validator's public keys and this node's secret share. Call this once every
    /// operator has its share of this validator's key.
    pub(super) fn drop_all_but_keys(&mut self) {
        let keys = self.keys.take();
        *self = Instance { keys, is_finished_by_all: true, ..Instance::new(self.validator, self.session) };
    }

    fn send(&mut self, plan: &Plan, message: PedersenMessage, out: &mut Vec<Output>) {
        let message = Arc::new(message);
        out.extend(plan.others().map(|to| Output::Pedersen { to, message: Arc::clone(&message) }));
        self.sent.push(message);
    }
}
