//! What has to stay secret, and who knows it, computed with the seeds and keys of all nodes.

use std::collections::{BTreeMap, BTreeSet};

use aes_gcm::{AeadInOut, Aes256Gcm, KeyInit};
use bls::{PublicKey, SecretKey, ShareIndex, recover};
use cluster::NewCluster;
use dkg::{Deals, Digest};
use hkdf::Hkdf;
use qbft::PeerIndex;
use sha2::Sha256;

use sim::ceremony::{Simulation, ceremony_key, drawn_key};

use super::number::{Number, coefficients, interpolate};
use super::transcript::Transcript;

/// A family of numbers, each at its place, that may be values of one polynomial.
pub(crate) type Family = (String, u8);

/// A number that only its owners may know.
#[derive(Clone, Debug)]
pub(crate) struct Secret {
    pub(crate) what: String,
    pub(crate) owners: Vec<PeerIndex>,
    pub(crate) value: Number,
    pub(crate) families: Vec<Family>,
}

/// The Diffie-Hellman secret that decrypts a share.
pub(crate) struct Agreed {
    pub(crate) owners: [PeerIndex; 2],
    pub(crate) point: [u8; 48],
    pub(crate) sealed: [u8; 96],
}

#[derive(Default)]
pub(crate) struct Secrets {
    pub(crate) numbers: Vec<Secret>,
    pub(crate) agreed: Vec<Agreed>,
    /// Other secrets of nodes, which are no scalars.
    pub(crate) texts: Vec<(String, Vec<u8>)>,
    known: BTreeMap<Number, String>,
}

impl Secrets {
    /// The secrets of a successful ceremony, with those of the cluster before its change.
    pub(crate) fn of(
        simulation: &Simulation,
        transcript: &Transcript,
        running: Option<&NewCluster>,
    ) -> Secrets {
        let mut secrets = Secrets::default();
        for (node, position) in running.iter().flat_map(|running| running.nodes.iter().zip(0..)) {
            let is_here = |here: &&sim::ceremony::Node| here.plan.key.public_key() == node.key.public_key();
            let owner = simulation.nodes.iter().find(is_here).map(|node| node.plan.me());
            secrets.shares("old share", owner, position, &node.shares);
        }
        let made = simulation.nodes.iter().filter_map(|node| Some((node, node.made.as_ref()?)));
        for ((node, made), position) in made.clone().zip(0..) {
            secrets.shares("share", Some(node.plan.me()), position, &made.shares);
        }
        let threshold = made.clone().next().expect("a result").1.lock.definition.threshold as usize;
        let validators = made.clone().next().expect("a result").1.shares.len();
        for validator in 0..validators {
            let share = |(position, (_, made)): (u8, (_, &dkg::CeremonyResult))| {
                (place(position), made.shares[validator].clone())
            };
            let shares: Vec<_> = (0..).zip(made.clone()).map(share).take(threshold).collect();
            let whole = recover(&shares).expect("enough shares");
            secrets.add(format!("the key of validator {validator}"), &[], number(&whole), &[]);
        }
        for node in &simulation.nodes {
            let me = node.plan.me();
            secrets.texts.push((format!("the seed of {me}"), node.seed.to_bytes().to_vec()));
            secrets.texts.push((format!("the node key of {me}"), node.plan.key.to_bytes().to_vec()));
        }
        secrets.dealt_by_frost(transcript);
        secrets.dealt_by_pedersen(simulation, transcript);
        secrets
    }

    fn shares(&mut self, what: &str, owner: Option<PeerIndex>, position: u8, shares: &[SecretKey]) {
        for (validator, share) in shares.iter().enumerate() {
            let family = format!("{what}s of validator {validator}");
            let owners: Vec<PeerIndex> = owner.into_iter().collect();
            let name = format!("{what} {} of validator {validator}", position + 1);
            self.add(name, &owners, number(share), &[(family, position + 1)]);
        }
    }

    fn dealt_by_frost(&mut self, transcript: &Transcript) {
        for ((dealer, validator), opening) in &transcript.openings {
            let dealt = transcript.private_shares.iter().filter(|((from, _), _)| from == dealer);
            let dealt = dealt.map(|((_, to), shares)| {
                let share = shares.iter().find(|share| share.validator == *validator).expect("one for each");
                (to.0 + 1, *to, Number::from_bytes(&share.secret))
            });
            let constant = self.polynomial(
                &validator.to_string(),
                (*dealer, dealer.0 + 1),
                &dealt.collect::<Vec<_>>(),
                &opening.commitment,
            );
            self.add(format!("what {dealer} deals of validator {validator}"), &[*dealer], constant, &[]);
            let [challenge, response] =
                [opening.proof.challenge, opening.proof.response].map(|bytes| Number::from_bytes(&bytes));
            let nonce = response.subtract(challenge.multiply(constant));
            self.add(format!("the nonce of {dealer} for validator {validator}"), &[*dealer], nonce, &[]);
        }
    }

    fn dealt_by_pedersen(&mut self, simulation: &Simulation, transcript: &Transcript) {
        if transcript.deals.is_empty() {
            return;
        }
        let keys: BTreeMap<PeerIndex, SecretKey> =
            simulation.nodes.iter().map(|node| (node.plan.me(), ceremony_key(&node.seed))).collect();
        for (peer, key) in &keys {
            self.add(format!("the DKG key of {peer}"), &[*peer], number(key), &[]);
        }
        let members: Vec<PeerIndex> = simulation
            .nodes
            .iter()
            .filter(|node| !node.ceremony.is_leaving())
            .map(|node| node.plan.me())
            .collect();
        let sessions: BTreeSet<Digest> = transcript.deals.keys().map(|(_, session)| *session).collect();
        for ((dealer, session), deals) in &transcript.deals {
            let which = sessions.iter().position(|known| known == session).expect("a session");
            let dealt = self.open(simulation, *dealer, deals, &members, &keys);
            let own = members.iter().zip(1..).find(|(member, _)| *member == dealer).map_or(0, |(_, own)| own);
            let constant = self.polynomial(&which.to_string(), (*dealer, own), &dealt, &deals.commitment);
            // In a change it is the dealer's old share, which is known already.
            if !self.known.contains_key(&constant) {
                self.add(format!("what {dealer} deals in {which}"), &[*dealer], constant, &[]);
            }
        }
    }

    /// Decrypts a dealer's shares, by the members' share numbers and names.
    fn open(
        &mut self,
        simulation: &Simulation,
        dealer: PeerIndex,
        deals: &Deals,
        members: &[PeerIndex],
        keys: &BTreeMap<PeerIndex, SecretKey>,
    ) -> Vec<(u8, PeerIndex, Number)> {
        let seed =
            &simulation.nodes.iter().find(|node| node.plan.me() == dealer).expect("it takes part").seed;
        let mut dealt = Vec::new();
        for deal in &deals.deals {
            let member = members[deal.member as usize];
            let point =
                PublicKey::from_bytes(&deal.sealed[..48].try_into().expect("48 bytes")).expect("a key");
            let agreed = *keys[&member].agree(&point).expect("a point");
            let share = open(&deal.sealed, &agreed).expect("the member can open it");
            dealt.push((deal.member as u8 + 1, member, Number::from_bytes(&share)));
            self.agreed.push(Agreed { owners: [dealer, member], point: agreed, sealed: deal.sealed });
            let mut once =
                (0..8).map(|validator| drawn_key(seed, "envelope", validator << 8 | u32::from(member.0)));
            let once = once.find(|key| key.public_key() == point).expect("the key of this envelope");
            self.add(format!("the key of {dealer}'s envelope for {member}"), &[dealer], number(&once), &[]);
        }
        dealt
    }

    /// Adds all secrets of a dealer's polynomial except its value at 0, which is returned.
    fn polynomial(
        &mut self,
        which: &str,
        (dealer, own): (PeerIndex, u8),
        dealt: &[(u8, PeerIndex, Number)],
        commitment: &[[u8; 48]],
    ) -> Number {
        let name = format!("{dealer}'s polynomial {which}");
        let points: Vec<(u8, Number)> = dealt.iter().map(|(place, _, value)| (*place, *value)).collect();
        let points = &points[..commitment.len()];
        let coefficients = coefficients(points);
        for (coefficient, point) in coefficients.iter().zip(commitment) {
            let secret = SecretKey::from_bytes(&coefficient.to_bytes()).expect("not zero");
            assert_eq!(secret.public_key().to_bytes(), *point, "{name}");
        }
        for (degree, coefficient) in (0..).zip(&coefficients).skip(1) {
            let family = (format!("coefficients of {name}"), degree);
            self.add(format!("coefficient {degree} of {name}"), &[dealer], *coefficient, &[family]);
        }
        let mut all: Vec<(u8, PeerIndex, Number)> = dealt.to_vec();
        if own > 0 {
            all.push((own, dealer, interpolate(points, own)));
        }
        for (place, member, value) in all {
            let families = [(name.clone(), place), (format!("dealt to {member} of {which}"), dealer.0 + 1)];
            self.add(format!("{name} at {place}"), &[dealer, member], value, &families);
        }
        coefficients[0]
    }

    /// No two secrets are equal. An operator that knew one would know the other, too.
    fn add(&mut self, what: String, owners: &[PeerIndex], value: Number, families: &[Family]) {
        if let Some(other) = self.known.insert(value, what.clone()) {
            panic!("one number is two secrets: {other}, and {what}");
        }
        self.numbers.push(Secret { what, owners: owners.to_vec(), value, families: families.to_vec() });
    }
}

pub(crate) fn number(key: &SecretKey) -> Number {
    Number::from_bytes(&key.to_bytes())
}

fn place(position: u8) -> ShareIndex {
    ShareIndex::new(position + 1).expect("not zero")
}

/// Decrypts a share with the Diffie-Hellman secret (docs/protocol/wire.md 6.5), independently of the product.
pub(crate) fn open(sealed: &[u8; 96], agreed: &[u8]) -> Option<[u8; 32]> {
    let mut derived = [0; 44];
    Hkdf::<Sha256>::new(None, agreed).expand(&[], &mut derived).expect("44 bytes are not too many");
    let key: &[u8; 32] = derived[..32].try_into().expect("32 bytes");
    let nonce: [u8; 12] = derived[32..].try_into().expect("12 bytes");
    let mut text: [u8; 32] = sealed[48..80].try_into().expect("32 bytes");
    let tag: [u8; 16] = sealed[80..].try_into().expect("16 bytes");
    let cipher = Aes256Gcm::new(key.into());
    cipher.decrypt_inout_detached(&nonce.into(), &[], text.as_mut_slice().into(), &tag.into()).ok()?;
    Some(text)
}
