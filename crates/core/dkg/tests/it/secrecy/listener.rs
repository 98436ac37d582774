//! Models what an eavesdropper can compute, alone or with operators that share everything they know with it.

use std::collections::{BTreeMap, BTreeSet};

use bls::{Commitment, PublicKey, SecretKey, ShareIndex};
use qbft::PeerIndex;

use super::number::{Number, interpolate};
use super::secrets::{Family, Secrets, open};
use super::transcript::Transcript;

struct Known {
    what: String,
    value: Number,
    /// One divided by it.
    inverse: Number,
    is_said: bool,
}

pub(crate) struct Listener<'a> {
    transcript: &'a Transcript,
    known: Vec<Known>,
    families: BTreeMap<String, BTreeMap<u8, Number>>,
    /// The highest share number, plus one.
    places: u8,
    /// Secrets of all others, with their negatives.
    hidden: BTreeMap<Number, String>,
    /// Points that decrypt shares of others, without their sign.
    envelope_keys: BTreeMap<[u8; 48], String>,
    pub(crate) found: BTreeSet<String>,
}

impl<'a> Listener<'a> {
    pub(crate) fn new(transcript: &'a Transcript, secrets: &Secrets, friends: &[PeerIndex]) -> Listener<'a> {
        let is_friend = |owners: &[PeerIndex]| owners.iter().any(|owner| friends.contains(owner));
        let mut listener = Listener {
            transcript,
            known: Vec::new(),
            families: BTreeMap::new(),
            places: 6,
            hidden: BTreeMap::new(),
            envelope_keys: BTreeMap::new(),
            found: BTreeSet::new(),
        };
        listener.read();
        let shown: BTreeSet<Number> = transcript.shown.values().map(Number::from_bytes).collect();
        for secret in &secrets.numbers {
            if is_friend(&secret.owners) {
                listener.know(&secret.what, secret.value, false, &secret.families);
            } else if !shown.contains(&secret.value) {
                listener.hidden.insert(secret.value, secret.what.clone());
                listener.hidden.insert(secret.value.minus(), format!("minus {}", secret.what));
            }
        }
        for agreed in secrets.agreed.iter().filter(|agreed| !is_friend(&agreed.owners)) {
            let [from, to] = agreed.owners;
            listener
                .envelope_keys
                .insert(unsigned(agreed.point), format!("what opens {from}'s envelope for {to}"));
        }
        listener
    }

    fn read(&mut self) {
        let transcript = self.transcript;
        for ((dealer, validator), opening) in &transcript.openings {
            let [challenge, response] =
                [opening.proof.challenge, opening.proof.response].map(|bytes| Number::from_bytes(&bytes));
            let quotient = response.multiply(challenge.inverse().expect("a hash"));
            let numbers = [("challenge", challenge), ("response", response), ("quotient", quotient)];
            for (what, value) in numbers {
                let family = (format!("{what}s for validator {validator}"), dealer.0 + 1);
                self.know(&format!("{dealer}'s {what} for {validator}"), value, true, &[family]);
            }
        }
        for ((dealer, session), deals) in &transcript.deals {
            for deal in &deals.deals {
                let text: [u8; 32] = deal.sealed[48..80].try_into().expect("32 bytes");
                let place = deal.member as u8 + 1;
                let families = [
                    (format!("sealed by {dealer} in {session:?}"), place),
                    (format!("sealed for {place} in {session:?}"), dealer.0 + 1),
                ];
                let what = format!("{dealer}'s sealed text for {place}");
                self.know(&what, Number::from_bytes(&text), true, &families);
            }
        }
        for ((dealer, session, place), share) in &transcript.shown {
            let family = (format!("shown by {dealer} in {session:?}"), *place);
            self.know(&format!("{dealer}'s share of {place}"), Number::from_bytes(share), true, &[family]);
        }
    }

    fn know(&mut self, what: &str, value: Number, is_said: bool, families: &[Family]) {
        for (family, place) in families {
            self.families.entry(family.clone()).or_default().insert(*place, value);
        }
        let inverse = value.inverse().expect("nothing here is zero");
        self.known.push(Known { what: what.to_owned(), value, inverse, is_said });
    }

    pub(crate) fn compute(&mut self) {
        self.combine();
        self.combine_proofs();
        self.interpolate();
        self.combine_points();
    }

    /// Whether secrets are sent as plain bytes, forwards or backwards.
    pub(crate) fn read_plain(&mut self, secrets: &Secrets) {
        let mut plain: BTreeMap<Vec<u8>, &str> = BTreeMap::new();
        for secret in secrets.numbers.iter().filter(|secret| self.hidden.contains_key(&secret.value)) {
            plain.insert(secret.value.to_bytes().to_vec(), &secret.what);
        }
        plain.extend(secrets.texts.iter().map(|(what, text)| (text.clone(), what.as_str())));
        let reversed: Vec<(Vec<u8>, &str)> =
            plain.iter().map(|(text, what)| (text.iter().rev().copied().collect(), *what)).collect();
        plain.extend(reversed);
        for field in &self.transcript.fields {
            let said = field.windows(32).filter_map(|window| plain.get(window));
            self.found.extend(said.map(|what| format!("{what}, said as it is")));
        }
    }

    /// Sums, differences, products and quotients of two numbers, and of three if one of them was sent.
    fn combine(&mut self) {
        let mut found = Vec::new();
        let mut look = |value: Number, how: &dyn Fn() -> String| {
            if let Some(secret) = self.hidden.get(&value) {
                found.push(format!("{secret} = {}", how()));
            }
        };
        for a in &self.known {
            look(a.value, &|| a.what.clone());
            look(a.inverse, &|| format!("1 / {}", a.what));
            for b in &self.known {
                let difference = a.value.subtract(b.value);
                look(a.value.add(b.value), &|| format!("{} + {}", a.what, b.what));
                look(difference, &|| format!("{} − {}", a.what, b.what));
                look(a.value.multiply(b.value), &|| format!("{} · {}", a.what, b.what));
                look(a.value.multiply(b.inverse), &|| format!("{} / {}", a.what, b.what));
                for c in self.known.iter().filter(|c| c.is_said) {
                    let names = || [&a.what, &b.what, &c.what];
                    look(a.value.subtract(b.value.multiply(c.value)), &|| {
                        format!("a − b · c of {:?}", names())
                    });
                    look(difference.multiply(c.inverse), &|| format!("(a − b) / c of {:?}", names()));
                }
            }
        }
        self.found.extend(found);
    }

    /// Two proofs with one nonce reveal the secret if they also have one secret.
    fn combine_proofs(&mut self) {
        let proofs: Vec<(Number, Number)> = self
            .transcript
            .openings
            .values()
            .map(|opening| {
                (Number::from_bytes(&opening.proof.challenge), Number::from_bytes(&opening.proof.response))
            })
            .collect();
        for (c, r) in &proofs {
            for (d, s) in &proofs {
                let Some(inverse) = c.subtract(*d).inverse() else { continue };
                self.look(r.subtract(*s).multiply(inverse), || "the difference of two proofs".to_owned());
                let nonce = c.multiply(*s).subtract(d.multiply(*r));
                self.look(nonce.multiply(inverse), || "the nonce of two proofs".to_owned());
            }
        }
    }

    /// Interpolates and adds numbers that may be values of one polynomial.
    fn interpolate(&mut self) {
        for (name, family) in self.families.clone() {
            let family: Vec<(u8, Number)> = family.into_iter().collect();
            for subset in 1..1u32 << family.len() {
                let chosen = family.iter().enumerate().filter(|(position, _)| subset >> position & 1 == 1);
                let chosen: Vec<(u8, Number)> = chosen.map(|(_, point)| *point).collect();
                for at in 0..self.places {
                    self.look(interpolate(&chosen, at), || format!("the value at {at} of {name}"));
                }
                for signs in 0..1u32 << chosen.len() {
                    let signed = chosen.iter().enumerate().map(|(position, (_, value))| {
                        if signs >> position & 1 == 1 { value.minus() } else { *value }
                    });
                    self.look(signed.fold(Number::ZERO, Number::add), || format!("a sum of {name}"));
                }
            }
            // The missing value may be any known number.
            let missing = (1..self.places).filter(|place| family.iter().all(|(known, _)| known != place));
            for place in missing {
                for position in 0..self.known.len() {
                    let guess = [&family[..], &[(place, self.known[position].value)]].concat();
                    self.look(interpolate(&guess, 0), || format!("{name} with something at {place}"));
                }
            }
        }
    }

    /// Whether any point that was sent, or follows from sent points and known numbers, decrypts a share.
    fn combine_points(&mut self) {
        if self.envelope_keys.is_empty() {
            return;
        }
        let said = self.transcript.fields.iter().filter_map(|field| field.as_slice().try_into().ok());
        let mut points: Vec<PublicKey> = said.filter_map(|point| PublicKey::from_bytes(point).ok()).collect();
        for known in &self.known {
            let secret = SecretKey::from_bytes(&known.value.to_bytes()).expect("not zero");
            for point in &points {
                let product = *secret.agree(point).expect("not the identity");
                if let Some(envelope) = self.envelope_keys.get(&unsigned(product)) {
                    self.found.insert(format!("{envelope} = {} times a point", known.what));
                }
            }
        }
        for deals in self.transcript.deals.values() {
            let commitment =
                deals.commitment.iter().map(|point| PublicKey::from_bytes(point).expect("a key"));
            let commitment = Commitment::new(commitment.collect()).expect("points");
            let places = (1..self.places).filter_map(ShareIndex::new);
            points.extend(places.filter_map(|place| commitment.share_key(place).ok()).map(|key| key.0));
        }
        let alone = |point: &PublicKey| Commitment::new(vec![*point]).expect("a point");
        for (position, one) in points.iter().enumerate() {
            self.open(&one.to_bytes(), "a point that was said");
            for other in &points[..position] {
                for other in [other.to_bytes(), opposite(other.to_bytes())] {
                    let other = PublicKey::from_verified_bytes(&other).expect("a point");
                    let Ok(sum) = Commitment::sum(&[&alone(one), &alone(&other)]) else { continue };
                    self.open(&sum.constant().to_bytes(), "a sum of two points");
                }
            }
        }
    }

    /// Tries all bytes that were sent as the key itself.
    pub(crate) fn try_keys(&mut self, secrets: &Secrets) {
        for agreed in &secrets.agreed {
            let [from, to] = agreed.owners;
            if self.transcript.fields.iter().any(|field| open(&agreed.sealed, field).is_some()) {
                self.found.insert(format!("{from}'s envelope for {to} opens with what was said"));
            }
        }
    }

    fn open(&mut self, point: &[u8; 48], how: &str) {
        if let Some(envelope) = self.envelope_keys.get(&unsigned(*point)) {
            self.found.insert(format!("{envelope} = {how}"));
        }
    }

    fn look(&mut self, value: Number, how: impl FnOnce() -> String) {
        if let Some(secret) = self.hidden.get(&value) {
            self.found.insert(format!("{secret} = {}", how()));
        }
    }
}

/// The bit that distinguishes a compressed point from its negation.
const SIGN: u8 = 0x20;

fn unsigned(mut point: [u8; 48]) -> [u8; 48] {
    point[0] &= !SIGN;
    point
}

fn opposite(mut point: [u8; 48]) -> [u8; 48] {
    point[0] ^= SIGN;
    point
}
