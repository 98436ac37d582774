//! The algorithm for one validator.
//!
//! ```text
//!  every dealer   Deals           a commitment for all, an encrypted share for each member
//!  every member   Responses       a complaint about each dealer whose share is missing or wrong
//!  accused        Justifications  reveal these shares. Wrong: the dealer is at fault. Right: the member uses it
//!  every member   ShareKey        the public key of its share; it is right only if all have received the same commitments
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use bls::{Commitment, GroupPublicKey, Polynomial, PublicKey, SecretKey, recover};
use qbft::PeerIndex;

use super::ecies;
use super::received::{CeremonyKeys, Received, ReceivedDeal, Recorded, number};
use crate::keys::Keys;
use crate::plan::share_index;
use crate::{
    Cause, Deal, Deals, Digest, Failure, Justification, Justifications, Output, PedersenMessage, Plan,
    Response, Responses, Seed,
};

/// One validator's new keys, or new shares of its key.
#[derive(Debug)]
pub(super) struct Instance {
    validator: u32,
    session: Digest,
    /// Our secret polynomial. It is kept to answer complaints.
    polynomial: Option<Polynomial>,
    received: Received,
    /// Our messages, in order. They are kept to be repeated.
    sent: Vec<Arc<PedersenMessage>>,
    keys: Option<Keys>,
    is_settled: bool,
    /// All operators have completed this validator.
    is_forgotten: bool,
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
            is_forgotten: false,
        }
    }

    /// Sends our deals, if we are a dealer.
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
        let polynomial = match plan.old() {
            Some(old) => {
                Polynomial::through(&old.shares[self.validator as usize], plan.threshold(), randomness)?
            }
            None => Polynomial::random(plan.threshold(), randomness)?,
        };
        let commitment = polynomial.commitment()?;
        let mut deals = Vec::new();
        for member in plan.members().iter().filter(|member| **member != plan.me()) {
            let share = polynomial.share(plan.share_of(*member).expect("a member has a share"))?;
            let randomness = &mut seed.stream("envelope", self.validator << 8 | u32::from(member.0));
            let sealed = ecies::encrypt(&share, &ceremony_keys.keys[member], randomness)?;
            deals.push(Deal { member: number(plan, *member), sealed });
        }
        let points = commitment.points().iter().map(PublicKey::to_bytes).collect();
        let dealer = plan.me().0.into();
        let session = self.session;
        let mut deals = Deals { dealer, deals, commitment: points, session, signature: [0; 96] };
        let digest = deals.digest();
        deals.signature = ceremony_keys.own.sign_basic(&digest).to_bytes();
        let share = plan.share_of(plan.me()).map(|own| polynomial.share(own)).transpose()?;
        self.received.deals.take(plan.me(), Recorded { digest, what: ReceivedDeal { commitment, share } });
        self.polynomial = Some(polynomial);
        self.send(plan, PedersenMessage::Deals(deals), out);
        Ok(())
    }

    /// Takes a peer's message.
    pub(super) fn take(
        &mut self,
        plan: &Plan,
        ceremony_keys: &CeremonyKeys,
        from: PeerIndex,
        message: PedersenMessage,
    ) -> Result<(), Cause> {
        if self.is_forgotten {
            return Ok(());
        }
        self.received.take((plan, ceremony_keys, self.validator), from, message)
    }

    /// Goes as far as possible: our responses, our justifications, the keys.
    pub(super) fn advance(
        &mut self,
        plan: &Plan,
        ceremony_keys: &CeremonyKeys,
        out: &mut Vec<Output>,
    ) -> Result<(), Failure> {
        if self.is_settled || !self.received.deals.missing(plan.dealers()).is_empty() {
            return Ok(());
        }
        if plan.share_of(plan.me()).is_some() && self.received.responses.of(plan.me()).is_none() {
            self.respond(plan, ceremony_keys, out);
        }
        if !self.received.responses.missing(plan.members().iter().copied()).is_empty() {
            return Ok(());
        }
        let accusations = self.received.accusations();
        if let Some((dealer, _)) = accusations.iter().find(|(_, by)| by.len() >= plan.threshold().into()) {
            return Err(Failure::by(*dealer, Cause::TooManyComplaints(self.validator)));
        }
        if let Some(by) = accusations.get(&plan.me())
            && self.received.justifications.of(plan.me()).is_none()
        {
            self.justify(plan, ceremony_keys, by, out).map_err(Failure::without_culprit)?;
        }
        if !self.received.justifications.missing(accusations.keys().copied()).is_empty() {
            return Ok(());
        }
        self.judge(plan, &accusations)?;
        if plan.share_of(plan.me()).is_some() {
            self.keys = Some(self.compute(plan).map_err(Failure::without_culprit)?);
        }
        self.is_settled = true;
        let own = self.keys.as_ref().map(|keys| keys.secret.public_key().to_bytes());
        self.send(plan, PedersenMessage::ShareKey(own), out);
        Ok(())
    }

    fn respond(&mut self, plan: &Plan, ceremony_keys: &CeremonyKeys, out: &mut Vec<Output>) {
        let response = |(dealer, dealt): (PeerIndex, &Recorded<ReceivedDeal>)| Response {
            dealer: dealer.0.into(),
            is_right: dealt.what.share.is_some(),
        };
        let responses: Vec<Response> = self.received.deals.iter().map(response).collect();
        let accused = self.received.deals.iter().filter(|(_, dealt)| dealt.what.share.is_none());
        let accused = accused.map(|(dealer, _)| dealer).collect();
        let member = number(plan, plan.me());
        let session = self.session;
        let mut responses = Responses { member, responses, session, signature: [0; 96] };
        let digest = responses.digest();
        responses.signature = ceremony_keys.own.sign_basic(&digest).to_bytes();
        self.received.responses.take(plan.me(), Recorded { digest, what: accused });
        self.send(plan, PedersenMessage::Responses(responses), out);
    }

    /// Reveals the shares of those who complain. They are fewer than the threshold, so our secret stays unknown.
    fn justify(
        &mut self,
        plan: &Plan,
        ceremony_keys: &CeremonyKeys,
        by: &[PeerIndex],
        out: &mut Vec<Output>,
    ) -> Result<(), bls::Error> {
        let polynomial = self.polynomial.as_ref().expect("only dealers are accused");
        let show = |member: &PeerIndex| {
            let share = polynomial.share(plan.share_of(*member).expect("only members accuse"))?;
            Ok(Justification { member: number(plan, *member), share: *share.to_bytes() })
        };
        let justifications = by.iter().map(show).collect::<Result<Vec<_>, bls::Error>>()?;
        let dealer = plan.me().0.into();
        let session = self.session;
        let mut shown = Justifications { dealer, justifications, session, signature: [0; 96] };
        let digest = shown.digest();
        shown.signature = ceremony_keys.own.sign_basic(&digest).to_bytes();
        self.received.justifications.take(plan.me(), Recorded { digest, what: shown.by_member() });
        self.send(plan, PedersenMessage::Justifications(shown), out);
        Ok(())
    }

    /// Checks that accused dealers have revealed the right shares. We use ours, if we have complained.
    fn judge(
        &mut self,
        plan: &Plan,
        accusations: &BTreeMap<PeerIndex, Vec<PeerIndex>>,
    ) -> Result<(), Failure> {
        for (dealer, by) in accusations {
            let shown = &self.received.justifications.of(*dealer).expect("all have answered").what;
            let dealt = &mut self.received.deals.of_mut(*dealer).expect("all have dealt").what;
            for member in by {
                let Some(share) = shown.get(&number(plan, *member)) else {
                    // The dealer may not have received this complaint.
                    return Err(Failure {
                        culprits: Vec::new(),
                        cause: Cause::UnansweredComplaint(*dealer, *member),
                    });
                };
                let share = SecretKey::from_bytes(share).ok();
                let place = plan.share_of(*member).expect("only members accuse");
                let share = share.filter(|share| dealt.commitment.confirms(place, share));
                let share = share.ok_or(Failure::by(*dealer, Cause::Justification(self.validator)))?;
                if *member == plan.me() {
                    dealt.share = Some(share);
                }
            }
        }
        Ok(())
    }

    fn compute(&self, plan: &Plan) -> Result<Keys, bls::Error> {
        let share =
            |dealt: &Recorded<ReceivedDeal>| dealt.what.share.clone().expect("settled: all shares are right");
        let (sum, secret) = match plan.old() {
            // All operators must use the same dealers: as many as the old threshold, by ascending number.
            Some(old) => {
                let first = || self.received.deals.iter().take(old.threshold.into());
                let commitments: Vec<_> =
                    first().map(|(dealer, dealt)| (share_index(dealer), &dealt.what.commitment)).collect();
                let shares: Vec<_> =
                    first().map(|(dealer, dealt)| (share_index(dealer), share(dealt))).collect();
                (Commitment::interpolate(&commitments)?, recover(&shares)?)
            }
            None => {
                let commitments: Vec<_> =
                    self.received.deals.iter().map(|(_, dealt)| &dealt.what.commitment).collect();
                let shares: Vec<_> = self.received.deals.iter().map(|(_, dealt)| share(dealt)).collect();
                (Commitment::sum(&commitments)?, SecretKey::sum(&shares)?)
            }
        };
        let members = plan.members().iter().filter_map(|member| plan.share_of(*member));
        let shares = members.map(|member| sum.share_key(member)).collect::<Result<_, _>>()?;
        Ok(Keys { group: GroupPublicKey(sum.constant()), shares, secret })
    }

    /// Binds messages to this ceremony and validator.
    pub(super) fn session(&self) -> Digest {
        self.session
    }

    /// The keys, once no complaint is open; none if we leave the cluster.
    pub(super) fn keys(&self) -> Option<&Keys> {
        self.keys.as_ref()
    }

    pub(super) fn is_settled(&self) -> bool {
        self.is_settled
    }

    /// Our messages, in order.
    pub(super) fn sent(&self) -> &[Arc<PedersenMessage>] {
        &self.sent
    }

    /// Whether a peer has begun this validator.
    pub(super) fn has_received(&self, peer: PeerIndex) -> bool {
        self.received.deals.of(peer).is_some() || self.received.responses.of(peer).is_some()
    }

    /// The operators whose messages are missing.
    pub(super) fn missing(&self, plan: &Plan) -> Vec<PeerIndex> {
        self.received.missing(plan)
    }

    /// Deletes everything but the keys: all operators have completed this validator.
    pub(super) fn forget(&mut self) {
        let keys = self.keys.take();
        *self = Instance { keys, is_forgotten: true, ..Instance::new(self.validator, self.session) };
    }

    fn send(&mut self, plan: &Plan, message: PedersenMessage, out: &mut Vec<Output>) {
        let message = Arc::new(message);
        out.extend(plan.others().map(|to| Output::Pedersen { to, message: Arc::clone(&message) }));
        self.sent.push(message);
    }
}
