//! The keepers' first exchange, which gives each pair of them a channel key.
//!
//! Nothing authenticates it, because an intruder in the network processes has the nodes' identity keys. So the operators compare a hash of
//! the whole exchange outside Phalanx, before any seed moves.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use eth::Root;
use serde::{Deserialize, Serialize};

use crate::derive::{Secret, hash};
use crate::session::{Ephemeral, encapsulate};

/// The hash that the operators compare. An intruder can vary all sides' views, so half of its 160 bits count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Code(#[serde(with = "const_hex::serde")] [u8; 20]);

impl fmt::Display for Code {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = const_hex::encode(self.0);
        let groups = Vec::from_iter((0..digits.len()).step_by(5).map(|start| &digits[start..start + 5]));
        formatter.write_str(&groups.join("-"))
    }
}

impl FromStr for Code {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Code, &'static str> {
        let digits = text.replace(|letter: char| letter == '-' || letter.is_whitespace(), "");
        const_hex::decode_to_array(digits)
            .map(Code)
            .map_err(|_| "a verification code has eight groups of five hex digits")
    }
}

/// What a keeper tells all others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Greeting {
    pub(crate) terms: Root,
    /// A fresh X-Wing key. It is also the keeper's nonce.
    #[serde(with = "const_hex::serde")]
    pub(crate) offer: Vec<u8>,
    /// Present once the keeper has everybody's offer.
    pub(crate) answer: Option<Answer>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Answer {
    /// The hash of all offers.
    offers: Root,
    /// A capsule for each operator with a higher number, in a row.
    #[serde(with = "const_hex::serde")]
    capsules: Vec<u8>,
}

/// A finished exchange: everybody's greeting, in the operators' order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Paired(pub(crate) Vec<Greeting>);

impl Paired {
    pub(crate) fn hash(&self) -> Root {
        let mut parts = Vec::new();
        for Greeting { terms, offer, answer } in &self.0 {
            parts.extend([&terms.0[..], offer, answer.as_ref().map_or(&[], |answer| &answer.capsules)]);
        }
        hash("pairing", &parts)
    }

    pub(crate) fn code(&self) -> Code {
        Code(crate::scheme::cut(&self.hash().0))
    }
}

/// An exchange in progress. It lives only in memory, so a restart makes a new offer, and all others answer again.
pub(crate) struct Pairing {
    me: u8,
    operators: u8,
    random: Secret,
    greetings: BTreeMap<u8, Greeting>,
}

impl Pairing {
    pub(crate) fn new(terms: Root, me: u8, operators: u8, random: Secret) -> Pairing {
        let own = Greeting { terms, offer: own_key(&random).offer(), answer: None };
        Pairing { me, operators, random, greetings: BTreeMap::from([(me, own)]) }
    }

    pub(crate) fn own(&self) -> &Greeting {
        &self.greetings[&self.me]
    }

    /// The peers from which a greeting is missing. While an offer is missing, nobody else can answer.
    pub(crate) fn missing(&self) -> Vec<u8> {
        let offers = self.own().answer.as_ref().map(|answer| answer.offers);
        let is_enough =
            |greeting: &Greeting| offers.is_none() || greeting.answer.as_ref().map(|it| it.offers) == offers;
        (0..self.operators).filter(|peer| !self.greetings.get(peer).is_some_and(is_enough)).collect()
    }

    /// Returns whether the greeting is news.
    pub(crate) fn receive(&mut self, peer: u8, greeting: Greeting) -> bool {
        let capsule_bytes = usize::from(self.operators - 1 - peer) * x_wing::CIPHERTEXT_SIZE;
        let is_valid = greeting.terms == self.own().terms
            && greeting.offer.len() == x_wing::ENCAPSULATION_KEY_SIZE
            && greeting.answer.as_ref().is_none_or(|answer| answer.capsules.len() == capsule_bytes);
        if !is_valid || self.greetings.get(&peer) == Some(&greeting) {
            return false;
        }

        self.greetings.insert(peer, greeting);
        let answer = self.answer().map(|(answer, _)| answer);
        self.greetings.entry(self.me).and_modify(|own| own.answer = answer);
        true
    }

    /// Returns the finished exchange with each peer's channel key, once all have answered the same offers.
    pub(crate) fn finish(&self) -> Option<(Paired, BTreeMap<u8, Secret>)> {
        let (_, mut secrets) = self.missing().is_empty().then(|| self.answer())??;

        let own = own_key(&self.random);
        for peer in 0..self.me {
            let mut capsules =
                self.greetings[&peer].answer.as_ref()?.capsules.chunks(x_wing::CIPHERTEXT_SIZE);
            secrets.insert(peer, own.decapsulate(capsules.nth(usize::from(self.me - peer - 1))?)?);
        }

        let paired = Paired(self.greetings.values().cloned().collect());
        let hash = paired.hash();
        let keys =
            secrets.into_iter().map(|(peer, secret)| (peer, channel_key(&secret, &hash, [peer, self.me])));
        Some((paired, keys.collect()))
    }

    /// The same offers always get the same answer, with the same secrets.
    fn answer(&self) -> Option<(Answer, BTreeMap<u8, Secret>)> {
        let all: Option<Vec<&[u8]>> =
            (0..self.operators).map(|at| Some(&self.greetings.get(&at)?.offer[..])).collect();
        let (mut answer, mut secrets) =
            (Answer { offers: hash("offers", &all?), capsules: Vec::new() }, BTreeMap::new());

        for (peer, greeting) in self.greetings.range(self.me + 1..) {
            let (capsule, secret) =
                encapsulate(&greeting.offer, &self.random.derive("capsule", &[&answer.offers.0, &[*peer]]))?;
            answer.capsules.extend(capsule);
            secrets.insert(*peer, secret);
        }
        Some((answer, secrets))
    }
}

pub(crate) fn channel_key(secret: &Secret, pairing: &Root, mut ends: [u8; 2]) -> Secret {
    ends.sort_unstable();
    secret.derive("channel", &[&pairing.0, &ends])
}

fn own_key(random: &Secret) -> Ephemeral {
    Ephemeral::new(&random.derive("offer", &[]))
}
