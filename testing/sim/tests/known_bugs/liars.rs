//! Liars that trigger one bug each.

use cluster::GroupKey;
use duty::{AttesterDatum, ConsensusMessage, Content, Partial, PartialSet, Signed, Value};
use qbft::{Hash, Kind, Message};
use sim::byzantine::{Context, Delivery, Program};
use sim::world::beacon::value;
use sim::world::client::share;
use sim::world::network::Packet;

use crate::duty;
use crate::instance::{message, round, round_change};

#[derive(Debug)]
pub(crate) struct Says(pub(crate) fn(&Context<'_>, usize, Packet) -> Vec<Delivery>);

impl Program for Says {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        out.extend((self.0)(context, to, packet));
    }
}

/// Sends a second proposal after the first.
pub(crate) fn two_proposals(_: &Context<'_>, to: usize, packet: Packet) -> Vec<Delivery> {
    let second = of_kind(&packet, Kind::PrePrepare).map(|message| {
        let packet = about(message, Kind::PrePrepare, other_head(&message.values[0]));
        Delivery { to, after_ms: 45, packet }
    });
    [now(to, packet)].into_iter().chain(second).collect()
}

pub(crate) fn no_value(_: &Context<'_>, to: usize, mut packet: Packet) -> Vec<Delivery> {
    if of_kind(&packet, Kind::PrePrepare).is_some()
        && let Packet::Consensus(message) = &mut packet
    {
        message.message.value = Some(Hash::ZERO);
        message.values.clear();
    }
    vec![now(to, packet)]
}

/// Sends node 1 a COMMIT for a value without any PREPARE.
pub(crate) fn commit_to_another_value(_: &Context<'_>, to: usize, packet: Packet) -> Vec<Delivery> {
    let commit = of_kind(&packet, Kind::Prepare)
        .filter(|_| to == 1)
        .map(|message| now(to, about(message, Kind::Commit, other_head(&message.values[0]))));
    commit.into_iter().chain([now(to, packet)]).collect()
}

/// Leads the first two nodes to one value and the others to another.
pub(crate) fn two_clusters(_: &Context<'_>, to: usize, packet: Packet) -> Vec<Delivery> {
    if [Kind::Prepare, Kind::Commit].iter().any(|kind| of_kind(&packet, *kind).is_some()) {
        return Vec::new();
    }
    let Some(message) = of_kind(&packet, Kind::PrePrepare) else { return vec![now(to, packet)] };
    let right = message.values[0].clone();
    let value = if to < 2 { right } else { other_head(&right) };
    let kinds = [Kind::PrePrepare, Kind::Prepare, Kind::Commit];
    kinds.into_iter().map(|kind| now(to, about(message, kind, value.clone()))).collect()
}

/// Sends partial signatures in the names of all others before they send theirs, and does not send its own.
pub(crate) fn others_partials(context: &Context<'_>, to: usize, packet: Packet) -> Vec<Delivery> {
    if matches!(&packet, Packet::Partials(set) if set.duty == duty()) {
        return Vec::new();
    }
    let mut sent = Vec::new();
    if let Some(message) = of_kind(&packet, Kind::Prepare) {
        let others = context.peers.iter().filter(|other| **other != to);
        sent.extend(others.map(|other| now(to, Packet::Partials(forged(&message.values[0], *other)))));
    }
    sent.push(now(to, packet));
    sent
}

fn forged(value: &Value, node: usize) -> PartialSet {
    let Content::Attester(set) = &value.content else { panic!("it is about attestations") };
    let forge = |(key, datum): (&GroupKey, &AttesterDatum)| {
        let AttesterDatum { data, duty } = datum;
        let (validator, committee) = (Some(duty.validator_index), duty.committee_index);
        let signed = Signed::Attestation { data: *data, validator, committee };
        (*key, Partial { share: share(node), signed, signature: eth::SignatureBytes([6; 96]) })
    };
    PartialSet { duty: duty(), partials: set.iter().map(forge).collect() }
}

/// Makes the first partial signature one of another kind of duty.
pub(crate) fn one_bad_partial(_: &Context<'_>, to: usize, mut packet: Packet) -> Vec<Delivery> {
    if let Packet::Partials(set) = &mut packet
        && set.duty == duty()
        && let Some(mut first) = set.partials.first_entry()
    {
        first.get_mut().signed = Signed::Randao { epoch: eth::Epoch(1) };
    }
    vec![now(to, packet)]
}

pub(crate) fn wrong_partials(_: &Context<'_>, to: usize, mut packet: Packet) -> Vec<Delivery> {
    if let Packet::Partials(set) = &mut packet
        && set.duty == duty()
    {
        set.partials.values_mut().for_each(|partial| partial.signature.0[0] ^= 1);
    }
    vec![now(to, packet)]
}

/// Lets node 0 alone decide in round 1, and leads nodes 1 and 3 to another value in round 3, with a forged proof.
#[derive(Debug)]
pub(crate) struct Splitter {
    /// Makes the false justification from the ROUND_CHANGEs of nodes 1 and 3.
    pub(crate) forge: fn(&[Message], Hash) -> Vec<Message>,
    received: Vec<(usize, ConsensusMessage)>,
}

/// The node that runs it. It leads round 3.
pub(crate) const SPLITTER: usize = 2;

impl Splitter {
    pub(crate) fn new(forge: fn(&[Message], Hash) -> Vec<Message>) -> Splitter {
        Splitter { forge, received: Vec::new() }
    }

    fn propose(&self, right: &Value) -> Vec<Packet> {
        let other = other_head(right);
        let said: Vec<Message> = self.received.iter().map(|(_, said)| said.message.clone()).collect();
        let mut values = vec![other.clone()];
        values.extend(self.received.iter().flat_map(|(_, said)| said.values.clone()));
        let say = |kind, justification| {
            let own = message(kind, SPLITTER as u8, 3, other.hash);
            let message = Message { justification, ..own };
            Packet::Consensus(ConsensusMessage { duty: duty(), message, values: values.clone() })
        };
        vec![
            say(Kind::PrePrepare, (self.forge)(&said, other.hash)),
            say(Kind::Prepare, Vec::new()),
            say(Kind::Commit, Vec::new()),
        ]
    }
}

impl Program for Splitter {
    fn send(&mut self, _: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        let is_said = match &packet {
            Packet::Consensus(message) if message.duty == duty() => match message.message.kind {
                Kind::PrePrepare | Kind::Prepare => true,
                Kind::Commit => to == 0,
                Kind::RoundChange | Kind::Decided => false,
            },
            _ => true,
        };
        out.extend(is_said.then(|| now(to, packet)));
    }

    fn receive(&mut self, _: &mut Context<'_>, from: usize, packet: &Packet, out: &mut Vec<Delivery>) {
        let Some(said) = of_kind(packet, Kind::RoundChange) else { return };
        if said.message.round != round(3) || self.received.iter().any(|(known, _)| *known == from) {
            return;
        }
        self.received.push((from, said.clone()));
        let right = self.received.iter().find_map(|(_, said)| said.values.first());
        if let (2, Some(right)) = (self.received.len(), right) {
            let packets = self.propose(right);
            let to_both = [1, 3].into_iter().flat_map(|to| packets.iter().map(move |one| (to, one.clone())));
            out.extend(to_both.map(|(to, packet)| now(to, packet)));
        }
    }
}

/// Its own ROUND_CHANGE three times, in place of a quorum.
pub(crate) fn itself_three_times(_: &[Message], _: Hash) -> Vec<Message> {
    vec![round_change(SPLITTER as u8, 3); 3]
}

/// The ROUND_CHANGEs of all others and its own, which claims a prepared value with only its own PREPARE.
pub(crate) fn prepared_by_itself(said: &[Message], value: Hash) -> Vec<Message> {
    let own = round_change(SPLITTER as u8, 3);
    let claim = Message { prepared_round: 2, prepared_value: Some(value), ..own };
    let bare = said.iter().map(|said| Message { justification: Vec::new(), ..said.clone() });
    bare.chain([claim, message(Kind::Prepare, SPLITTER as u8, 2, value)]).collect()
}

/// The message, if it is of that kind and of the duty under test.
fn of_kind(packet: &Packet, kind: Kind) -> Option<&ConsensusMessage> {
    match packet {
        Packet::Consensus(message) if message.duty == duty() && message.message.kind == kind => Some(message),
        _ => None,
    }
}

fn now(to: usize, packet: Packet) -> Delivery {
    Delivery { to, after_ms: 0, packet }
}

fn about(like: &ConsensusMessage, kind: Kind, value: Value) -> Packet {
    let mut other = like.clone();
    other.message.kind = kind;
    other.message.value = Some(value.hash);
    other.values.push(value);
    Packet::Consensus(other)
}

/// Returns the same attestations with the epoch's first block as their head, as if there were no later block. Honest nodes accept this
/// value too, without querying their beacon nodes.
pub(crate) fn other_head(right: &Value) -> Value {
    let Content::Attester(set) = &right.content else { panic!("it is about attestations") };
    let change = |(key, datum): (&GroupKey, &AttesterDatum)| {
        let mut datum = datum.clone();
        datum.data.beacon_block_root = datum.data.target.root;
        (*key, datum)
    };
    value(Content::Attester(set.iter().map(change).collect()))
}
