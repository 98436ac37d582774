//! Keepers sign with real keys. `testing/sim` runs their rules for much longer, without the cryptography.

use std::collections::BTreeSet;

use super::*;
use crate::derive::Secret;
use crate::signing::{
    Dates, DatesFile, Envelope, Event, Kind, Moment, Rules, Signer, Step, Stocks, Subject, Vote, Voter,
};

const SLOTS: u64 = 8;

struct Stock(Rc<RefCell<Disk>>);

impl DatesFile for Stock {
    fn save(&mut self, _: &Dates) -> bool {
        true
    }
}

impl Stocks for Stock {
    fn read_batch(&mut self, _: &PublicKey, number: u32) -> Option<Vec<u8>> {
        self.0.borrow().stock.get(&(0, Some(number))).cloned()
    }
}

/// Signers in epoch 12, with about ten free positions.
struct Signers {
    cluster: Cluster,
    key: Key,
    signers: Vec<Signer<Stock>>,
    now: Moment,
    /// The sender and position of each release.
    released: BTreeSet<(u8, u32)>,
}

fn subject(kind: Kind, byte: u8) -> Subject {
    Subject { slot: 100, kind, source: 0, signing_root: Root([byte; 32]) }
}

impl Signers {
    fn new(operators: u8) -> Signers {
        let mut cluster = Cluster::new(terms(operators, 1));
        let key = cluster.finish().remove(0);

        let signer = |(keeper, disk): (&mut Ceremony<Machine>, _)| {
            let mut stock = Stock(Rc::clone(disk));
            let rules = Rules::start(SLOTS, 0, Dates::default(), &mut stock);
            let mut signer = Signer::new(stock, Voter::new(rules, operators.into(), SLOTS));

            keeper.take_signing_keys().into_iter().for_each(|key| signer.add_key(key));
            (0..=100).for_each(|slot| signer.tick(Moment { slot, ms: 0 }));
            signer
        };
        let signers = cluster.keepers.iter_mut().zip(&cluster.disks).map(signer).collect();
        Signers { cluster, key, signers, now: Moment { slot: 100, ms: 0 }, released: BTreeSet::new() }
    }

    fn sign(&mut self, operators: impl IntoIterator<Item = usize>, subject: Subject) {
        for operator in operators {
            assert!(self.signers[operator].sign(self.now, self.key.public_key, subject, false));
        }
    }

    /// Delivers all messages. `lie` can change the terms that an operator sends. Returns each signature's operator and leaf.
    fn deliver(&mut self, mut lie: impl FnMut(u8, Step, &mut Vec<u8>)) -> BTreeSet<(u8, u32)> {
        let mut signed = BTreeSet::new();
        loop {
            let all = (0..)
                .zip(&mut self.signers)
                .flat_map(|(from, it)| it.take_events().into_iter().map(move |event| (from, event)));
            let events: Vec<(u8, Event)> = all.collect();
            if events.is_empty() {
                return signed;
            }

            for (from, event) in events {
                match event {
                    Event::Send { to, message, .. } => {
                        let key_of =
                            |operator: u8| self.signers[usize::from(operator)].key(&self.key.public_key);
                        let Envelope { step, vote, terms } =
                            Envelope::open(&message, from, |_| key_of(to)).expect("authentic");
                        self.released.extend((step == Step::Release).then_some((from, vote.position)));

                        let mut terms = terms.to_vec();
                        lie(from, step, &mut terms);
                        let message =
                            Envelope { step, vote, terms: &terms }.seal(key_of(from).expect("a key"), to);
                        self.signers[usize::from(to)].receive(self.now, from, &message.expect("a peer"));
                    }
                    Event::Signed { key, subject, signature } => {
                        let message = [subject.signing_root.0.as_slice(), &[0; 8]]
                            .concat()
                            .try_into()
                            .expect("40 bytes");
                        let signature = signature.try_into().expect("2,264 bytes");
                        assert!(eth_xmss_vrf::xmss::verify_bytes(&key.0, &message, &signature).is_ok());
                        signed.insert((from, u32::from_be_bytes(*signature.first_chunk().expect("a leaf"))));
                    }
                    Event::Voted { .. } => {}
                }
            }
        }
    }

    fn settle(&mut self) -> BTreeSet<(u8, u32)> {
        self.deliver(|_, _, _| {})
    }

    fn wait(&mut self, ms: u64) {
        self.now.ms += ms;
        self.signers.iter_mut().for_each(|signer| signer.tick(self.now));
    }
}

pub(super) fn sample_vote() -> Vec<u8> {
    let mut cluster = Cluster::new(terms(2, 1));
    cluster.finish();

    let mut key = cluster.keeper(0).take_signing_keys().remove(0);
    (key.statement, key.shuffle, key.channel_keys) =
        (Root([7; 32]), Root([8; 32]), [(1, Secret([3; 32]))].into());

    let subject = Subject { slot: 130, kind: Kind::Attestation, source: 3, signing_root: Root([5; 32]) };
    let vote = Vote { key: PublicKey([6; 40]), subject, position: 257 };
    Envelope { step: Step::Vote, vote, terms: b"terms" }.seal(&key, 1).expect("a peer")
}

fn signs_with_a_bare_quorum_and_despite_liars(operators: u8) {
    let mut signers = Signers::new(operators);
    let (all, quorum) = (usize::from(operators), qbft::quorum(operators.into()));

    signers.sign(all - quorum + 1..all, subject(Kind::Block, 1));
    assert_eq!((signers.settle().len(), signers.released.len()), (0, 0));
    signers.sign([all - quorum], subject(Kind::Block, 1));
    assert_eq!(signers.settle().len(), quorum);

    let liars = qbft::faults(all);
    signers.sign(0..all, subject(Kind::Envelope, 2));
    let signed = signers.deliver(|from, _, terms| {
        terms.iter_mut().filter(|_| usize::from(from) < liars).for_each(|byte| *byte ^= from + 1)
    });
    assert_eq!(signed.iter().filter(|(operator, _)| usize::from(*operator) >= liars).count(), all - liars);
}

#[test]
fn four_operators_sign() {
    signs_with_a_bare_quorum_and_despite_liars(4);
}

#[test]
#[ignore = "takes over five seconds"]
fn clusters_of_every_other_size_sign() {
    [2, 3, 5, 6, 7, 10].into_iter().for_each(signs_with_a_bare_quorum_and_despite_liars);
}

#[test]
fn votes_for_different_messages_release_nothing_and_a_retry_separates_them() {
    let mut signers = Signers::new(4);
    let (block, attestation) = (subject(Kind::Block, 1), subject(Kind::Attestation, 2));
    for (operators, subject) in [(0..2, block), (2..4, attestation), (0..2, attestation), (2..4, block)] {
        signers.sign(operators, subject);
    }
    assert_eq!((signers.settle().len(), signers.released.len()), (0, 0));

    signers.wait(600);
    let first = signers.settle();
    signers.wait(400);
    let second = signers.settle();
    assert!(first.len() == 4 && second.len() == 4 && first.is_disjoint(&second));
}

#[test]
fn a_hostile_node_cannot_reflect_forward_or_change_a_vote() {
    let mut signers = Signers::new(4);
    signers.sign([0, 1], subject(Kind::Block, 1));

    let to_first = |event| if let Event::Send { to: 0, message, .. } = event { Some(message) } else { None };
    let of_second = signers.signers[1].take_events().into_iter().find_map(to_first).expect("a vote");
    let mut forged = Vec::from_iter(
        (0..of_second.len())
            .map(|at| [&of_second[..at], &[of_second[at] ^ 1], &of_second[at + 1..]].concat()),
    );
    forged.extend(signers.signers[0].take_events().into_iter().filter_map(|event| match event {
        Event::Send { message, .. } => Some(message),
        _ => None,
    }));

    let first = &mut signers.signers[0];
    for peer in 0..5 {
        forged
            .iter()
            .chain((peer != 1).then_some(&of_second))
            .for_each(|message| first.receive(signers.now, peer, message));
    }
    assert_eq!(first.take_events(), []);

    (0..3).for_each(|_| first.receive(signers.now, 1, &of_second));
    assert!(matches!(first.take_events()[..], [Event::Voted { operator: 1, .. }]));
}

#[test]
fn a_keeper_with_a_changed_batch_stays_silent_and_a_late_one_catches_up() {
    let mut signers = Signers::new(4);
    let intact = signers.cluster.disks[0].borrow().clone();
    signers.cluster.disks[0].borrow_mut().stock.values_mut().for_each(|bytes| bytes[40] ^= 1);

    signers.sign(0..4, subject(Kind::Block, 1));
    assert!(signers.settle().iter().map(|(operator, _)| *operator).eq(1..4));
    assert!(signers.released.iter().all(|(operator, _)| *operator != 0));

    *signers.cluster.disks[0].borrow_mut() = intact;
    signers.sign(1..4, subject(Kind::Envelope, 2));
    let (_, leaf) = *signers.settle().first().expect("a signature");
    signers.sign([0], subject(Kind::Envelope, 2));
    assert_eq!(signers.settle(), [(0, leaf)].into());
}

#[test]
fn a_reconnected_peer_gets_what_it_has_missed() {
    let mut signers = Signers::new(2);
    signers.sign(0..2, subject(Kind::Block, 1));
    signers.signers.iter_mut().for_each(|signer| drop(signer.take_events()));

    (0..2).for_each(|operator| signers.signers[operator].resend(1 - operator as u8));
    assert_eq!(signers.settle().len(), 2);
}

#[test]
fn lesser_duties_leave_positions_for_a_proposal() {
    let mut signers = Signers::new(2);
    let (key, now, signer) = (signers.key.public_key, signers.now, &mut signers.signers[0]);
    assert_eq!(signer.rules().free(&key, 12).count(), 12);

    let mut count = |kind, has_proposal| {
        (0..20).filter(|byte| signer.sign(now, key, subject(kind, *byte), has_proposal)).count()
    };
    let counts =
        [Kind::PayloadVote, Kind::Preferences, Kind::Attestation, Kind::Block].map(|kind| count(kind, true));
    assert_eq!(counts, [5, 4, 1, 2]);
}

#[test]
fn a_reveal_comes_only_shortly_before_its_slot_and_survives_the_loss_of_its_cache() {
    let mut signers = Signers::new(2);
    let Key { public_key, vrf_root, .. } = signers.key;
    assert_eq!(signers.signers[0].reveal(signers.now, &public_key, 103), None);

    signers.cluster.disks[0].borrow_mut().vrf_caches.clear();
    signers.cluster.restart(0);
    for is_restored in [false, true] {
        signers
            .cluster
            .keeper(0)
            .take_signing_keys()
            .into_iter()
            .for_each(|key| signers.signers[0].add_key(key));
        let reveal = signers.signers[0].reveal(signers.now, &public_key, 102);
        assert_eq!(reveal.is_some_and(|proof| vrf_root.has_revealed(102, &proof)), is_restored);
        signers.cluster.work(0);
    }
}

#[test]
fn a_restarted_keeper_gets_its_peers_signature_without_voting_or_releasing() {
    let mut signers = Signers::new(4);
    let mut stock = Stock(Rc::clone(&signers.cluster.disks[3]));
    signers.signers[3] = Signer::new(
        Stock(Rc::clone(&stock.0)),
        Voter::new(Rules::start(SLOTS, 100, Dates::default(), &mut stock), 4, SLOTS),
    );
    signers.cluster.restart(3);
    signers.cluster.keeper(3).take_signing_keys().into_iter().for_each(|key| signers.signers[3].add_key(key));

    let operators =
        |signed: BTreeSet<(u8, u32)>| Vec::from_iter(signed.into_iter().map(|(operator, _)| operator));
    let (block, envelope) = (subject(Kind::Block, 1), subject(Kind::Envelope, 2));
    assert!(!signers.signers[3].sign(signers.now, signers.key.public_key, block, false));
    signers.sign(0..3, block);
    assert_eq!(operators(signers.settle()), [0, 1, 2, 3]);

    // It takes nothing that its own slashing check has not allowed, but its request may come last.
    signers.sign(0..3, envelope);
    assert_eq!(operators(signers.settle()), [0, 1, 2]);
    signers.signers[3].sign(signers.now, signers.key.public_key, envelope, false);
    assert_eq!(operators(signers.settle()), [3]);
    assert!(signers.released.iter().all(|(operator, _)| *operator != 3));
}
