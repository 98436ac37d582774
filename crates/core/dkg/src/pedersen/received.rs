//! Verifies and stores the Pedersen DKG messages for one validator's key: the dealt shares, complaints about them, and the replies to those
//! complaints. This node's own messages are stored too.

use std::collections::BTreeMap;

use bls::{Commitment, PublicKey, SecretKey, Signature};
use qbft::PeerIndex;

use super::ecies;
use crate::commitment::{check_length, read_commitment};
use crate::per_operator::PerOperator;
use crate::{Cause, Deals, Digest, Justifications, PedersenMessage, Plan, Response, Responses};

/// Our ephemeral secret key, and the ephemeral public keys of all operators.
#[derive(Debug)]
pub(super) struct CeremonyKeys {
    pub(super) own: SecretKey,
    pub(super) keys: BTreeMap<PeerIndex, PublicKey>,
}

/// The Pedersen messages received for one validator: at most one of each kind from each operator.
#[derive(Debug, Default)]
pub(super) struct Received {
    pub(super) deals: PerOperator<Recorded<ReceivedDeal>>,
    /// For each share recipient, the dealers that it accuses of sending it an invalid share or none.
    pub(super) responses: PerOperator<Recorded<Vec<PeerIndex>>>,
    /// The secret shares that each operator has revealed, after their recipients complained that they were invalid or missing.
    pub(super) justifications: PerOperator<Recorded<RevealedShares>>,
}

/// A received message's content and hash. The hash detects an operator that later sends a different message.
#[derive(Debug)]
pub(super) struct Recorded<T> {
    pub(super) digest: Digest,
    pub(super) content: T,
}

#[derive(Debug)]
pub(super) struct ReceivedDeal {
    pub(super) commitment: Commitment,
    /// Our share from this dealer, if the share matches the commitment.
    pub(super) share: Option<SecretKey>,
}

/// The secret shares that a dealer has revealed to answer complaints that they were invalid or missing. The key is the recipient's
/// zero-based position in the new cluster.
pub(super) type RevealedShares = BTreeMap<u32, [u8; 32]>;

impl Received {
    /// Checks that a peer's Pedersen key generation message is well formed and signed with that peer's one-time key, and stores it. Ignores
    /// a duplicate.
    pub(super) fn verify_and_store(
        &mut self,
        (plan, ceremony_keys, validator): (&Plan, &CeremonyKeys, u32),
        from: PeerIndex,
        message: PedersenMessage,
    ) -> Result<(), Cause> {
        match message {
            PedersenMessage::Deals(deals) => {
                let digest = deals.digest();
                if self.deals.is_first_message(from, digest, validator)? {
                    ceremony_keys.verify_signature(from, &digest, &deals.signature)?;
                    let content = read_deals((plan, ceremony_keys, validator), from, &deals)?;
                    self.deals.insert_if_absent(from, Recorded { digest, content });
                }
            }
            PedersenMessage::Responses(responses) => {
                let digest = responses.digest();
                if self.responses.is_first_message(from, digest, validator)? {
                    ceremony_keys.verify_signature(from, &digest, &responses.signature)?;
                    let content = read_responses(plan, from, &responses)?;
                    self.responses.insert_if_absent(from, Recorded { digest, content });
                }
            }
            PedersenMessage::Justifications(justifications) => {
                let digest = justifications.digest();
                if self.justifications.is_first_message(from, digest, validator)? {
                    ceremony_keys.verify_signature(from, &digest, &justifications.signature)?;
                    if !plan.is_dealer(from) || justifications.dealer != u32::from(from.0) {
                        return Err(Cause::OperatorIndex);
                    }
                    self.justifications
                        .insert_if_absent(from, Recorded { digest, content: justifications.by_member() });
                }
            }
            // `Pedersen::take` records these messages itself, and never passes them here.
            PedersenMessage::ShareKey(_) => {}
        }
        Ok(())
    }

    /// Maps each dealer that is accused of sending an invalid share, or none, to the operators that accuse it.
    pub(super) fn accusations(&self) -> BTreeMap<PeerIndex, Vec<PeerIndex>> {
        let mut accusations: BTreeMap<PeerIndex, Vec<PeerIndex>> = BTreeMap::new();
        for (member, response) in self.responses.iter() {
            let accused_dealers = &response.content;
            for dealer in accused_dealers {
                accusations.entry(*dealer).or_default().push(member);
            }
        }
        accusations
    }

    /// Finds the earliest incomplete round, and returns the operators that this round is waiting for. In the three rounds, operators send
    /// secret shares (deals), report whether those were valid (responses), and reveal the disputed ones (justifications).
    pub(super) fn missing(&self, plan: &Plan) -> Vec<PeerIndex> {
        let dealers = self.deals.missing(plan.dealers());
        if !dealers.is_empty() {
            return dealers;
        }
        let members = self.responses.missing(plan.members().iter().copied());
        if !members.is_empty() {
            return members;
        }
        // A dealer that is accused of a bad deal must respond with a justification. It may be silent because an accuser's complaint never
        // reached it, so list the accusers of each silent dealer too.
        let accusations = self.accusations();
        let silent_dealers = self.justifications.missing(accusations.keys().copied());
        let accusers = silent_dealers.iter().flat_map(|dealer| accusations[dealer].iter().copied());
        let mut missing: Vec<PeerIndex> =
            silent_dealers.iter().copied().chain(accusers).filter(|peer| *peer != plan.me()).collect();
        missing.sort_unstable();
        missing.dedup();
        missing
    }
}

impl<T> PerOperator<Recorded<T>> {
    /// Returns true if no message from operator `from` is stored here yet, and false if the stored one has the same `digest`. Fails if the
    /// digests differ, because an operator may send only one message of each type per validator.
    fn is_first_message(&self, from: PeerIndex, digest: Digest, validator: u32) -> Result<bool, Cause> {
        match self.of(from) {
            None => Ok(true),
            Some(known) if known.digest == digest => Ok(false),
            Some(_) => Err(Cause::Contradiction(validator)),
        }
    }
}

impl CeremonyKeys {
    fn verify_signature(&self, from: PeerIndex, digest: &Digest, signature: &[u8; 96]) -> Result<(), Cause> {
        let signature = Signature::from_bytes(signature).map_err(|_| Cause::Unsigned)?;
        let is_signed = self.keys.get(&from).is_some_and(|key| signature.verify_basic(digest, key));
        if is_signed { Ok(()) } else { Err(Cause::Unsigned) }
    }
}

impl Justifications {
    pub(super) fn by_member(&self) -> RevealedShares {
        self.justifications.iter().map(|revealed| (revealed.member, revealed.share)).collect()
    }
}

/// Validates a dealer's message, and extracts the commitment and our share.
fn read_deals(
    (plan, ceremony_keys, validator): (&Plan, &CeremonyKeys, u32),
    from: PeerIndex,
    deals: &Deals,
) -> Result<ReceivedDeal, Cause> {
    let mut recipients: Vec<u32> = deals.deals.iter().map(|deal| deal.member).collect();
    recipients.sort_unstable();
    let are_in_range = recipients.last().is_none_or(|highest| *highest < plan.members().len() as u32);
    let are_distinct = recipients.windows(2).all(|pair| pair[0] != pair[1]);
    let is_from_dealer = plan.is_dealer(from) && deals.dealer == u32::from(from.0);
    if !is_from_dealer || !are_in_range || !are_distinct {
        return Err(Cause::OperatorIndex);
    }
    check_length(validator, plan.threshold(), &deals.commitment)?;
    let commitment = read_commitment(validator, deals.commitment.iter().map(PublicKey::from_bytes))?;
    // In a resharing, the secret that a dealer splits must be its old share. Any other secret would change the validator's key. The
    // commitment's constant term is the public key of that secret.
    if plan.old_share(from, validator).is_some_and(|share| share.0 != commitment.constant()) {
        return Err(Cause::OldShare(validator));
    }
    let share = own_share(plan, ceremony_keys, deals, &commitment);
    Ok(ReceivedDeal { commitment, share })
}

/// Extracts this node's secret share from `deals`, the encrypted shares that one operator sent. Returns `None` if it is missing, cannot be
/// decrypted, or does not match `commitment`, the sender's polynomial commitment.
fn own_share(
    plan: &Plan,
    ceremony_keys: &CeremonyKeys,
    deals: &Deals,
    commitment: &Commitment,
) -> Option<SecretKey> {
    let share_index = plan.share_of(plan.me())?;
    let deal = deals.deals.iter().find(|deal| deal.member == member_number(plan, plan.me()))?;
    let decryption_key = &ceremony_keys.own;
    ecies::decrypt(&deal.sealed, decryption_key).filter(|share| commitment.confirms(share_index, share))
}

/// Returns the dealers (the operators that distribute shares) from which `from` says that it got no valid share. `responses` should hold a
/// verdict on each dealer, and a missing verdict also counts as a complaint.
fn read_responses(plan: &Plan, from: PeerIndex, responses: &Responses) -> Result<Vec<PeerIndex>, Cause> {
    let dealers = plan.dealers();
    let is_dealer = |dealer: u32| dealers.iter().any(|known| u32::from(known.0) == dealer);
    let names_sender = plan.share_of(from).is_some() && responses.member == member_number(plan, from);
    let names_only_dealers = responses.responses.iter().all(|response| is_dealer(response.dealer));
    let is_well_formed = names_sender && names_only_dealers;
    if !is_well_formed {
        return Err(Cause::OperatorIndex);
    }
    let is_approved = |dealer: PeerIndex| {
        let approval = Response { dealer: dealer.0.into(), is_right: true };
        let complaint = Response { dealer: dealer.0.into(), is_right: false };
        responses.responses.contains(&approval) && !responses.responses.contains(&complaint)
    };
    Ok(dealers.into_iter().filter(|dealer| !is_approved(*dealer)).collect())
}

/// Returns the operator's position, from 0, among those that hold a key share after the key ceremony. Pedersen messages identify share
/// recipients by this number. Returns `u32::MAX` for an operator that gets no share.
pub(super) fn member_number(plan: &Plan, member: PeerIndex) -> u32 {
    plan.share_of(member).map_or(u32::MAX, |share| u32::from(share.number()) - 1)
}
