//! Keys without a dealer, among operators that crash, stay away or lie.

use std::collections::{BTreeSet, VecDeque};

use super::*;
use crate::batch::{BATCH_LEAVES, Batch, Place, ROW_CHAINS};
use crate::derive::Secret;
use crate::joint::{Attempt, Invitation, Members, Message, Request, Step};
use crate::opening::Opening;
use crate::scheme::{Parameter, STEPS};
use crate::seeds::Seeds;

const PARAMETER: Parameter = Parameter([7; 20]);

/// The rounds of messages between two polls, which are a second apart.
const HOPS: usize = 40;

/// Whether every value of every leaf leads to its chain's end, once all masks are off.
fn is_sound(batch: &Batch, parameter: Parameter, seeds: &[Seeds]) -> bool {
    let places = || (0..ROW_CHAINS).flat_map(|chain| (0..STEPS).map(move |step| Place { chain, step }));
    batch.leaves().all(|leaf| {
        let opening = Opening::at(parameter, leaf, places().collect());
        let terms = (1..)
            .zip(&seeds[1..])
            .map(|(peer, seeds)| (peer, Vec::from_iter(opening.terms(batch, seeds, peer).lacked_by(0))));
        let own = opening.terms(batch, &seeds[0], 0);
        opening.unmask_by_any_quorum((0, seeds.len() as u8), batch, &own, &terms.collect()).is_some()
    })
}

/// Runs one attempt, in which each member has the order that `order` gives it. `network` gets each message with its sender and receiver,
/// and returns what arrives. Returns each member's batch, and all operators' seeds.
fn attempt(
    operators: u8,
    order: impl Fn(u8) -> Vec<u8>,
    mut network: impl FnMut(u8, u8, Message) -> Vec<Message>,
) -> (BTreeMap<u8, Batch>, Vec<Seeds>) {
    let mut random = fastrand::Rng::with_seed(operators.into());
    let mut draw = || std::array::from_fn(|_| random.u8(..));
    let all = Seeds::draw(operators, &mut draw);
    let seeds = Vec::from_iter((0..operators).map(|operator| all.of(operator)));

    let mut members = BTreeMap::from_iter(order(0).into_iter().map(|me| {
        let invitation = Invitation { job: 0, members: order(me), nonce: Root::ZERO };
        (
            me,
            Attempt::new(
                invitation,
                (me, operators),
                (PARAMETER, 3),
                &seeds[usize::from(me)],
                Secret(draw()),
            ),
        )
    }));

    let (mut queue, mut batches) = (VecDeque::new(), BTreeMap::new());
    for (sender, member) in &mut members {
        queue.extend(member.outbox.drain(..).map(|(receiver, message)| (*sender, receiver, message)));
    }
    while let Some((sender, receiver, message)) = queue.pop_front() {
        for message in network(sender, receiver, message) {
            let Some(member) = members.get_mut(&receiver) else { continue };
            let result = member.receive(sender, message);
            queue.extend(member.outbox.drain(..).map(|(to, message)| (receiver, to, message)));

            if !matches!(result, Ok(None)) {
                members.remove(&receiver);
                batches.extend(result.ok().flatten().map(|batch| (receiver, batch)));
            }
        }
    }
    (batches, seeds)
}

fn among_four(network: impl FnMut(u8, u8, Message) -> Vec<Message>) -> BTreeMap<u8, Batch> {
    attempt(4, |_| vec![0, 1, 2], network).0
}

#[test]
fn members_make_a_batch_whose_chains_are_keccaks() {
    for (operators, members) in
        [(3, vec![2, 0, 1]), (4, vec![3, 0, 1]), (5, vec![1, 2, 4, 0]), (7, vec![6, 0, 2, 3, 5])]
    {
        let (batches, seeds) = attempt(operators, |_| members.clone(), |_, _, message| vec![message]);
        assert_eq!(batches.len(), members.len());
        assert!(batches.values().all(|it| it.bytes == batches[&0].bytes && it.number == 3));
        assert_eq!(Members::of_batch(&batches[&0]), Members::of(members));
        assert!(is_sound(&batches[&0], PARAMETER, &seeds), "{operators}");
    }
}

/// With its own choice of the chains' ends, it would know a leaf of the key.
#[test]
fn the_last_member_cannot_change_its_share_after_seeing_the_others() {
    let batches = among_four(|sender, _, mut message| {
        if (sender, message.step) == (2, Step::SHARE) {
            message.body[6_000] ^= 1;
        }
        assert!(sender == 2 || message.step != Step::CONFIRM, "it has taken the share");
        vec![message]
    });
    assert!(batches.is_empty());
}

#[test]
fn no_share_leaves_before_all_commitments_have_come() {
    among_four(|sender, _, message| {
        assert!(sender == 2 || message.step != Step::SHARE);
        Vec::from_iter(((sender, message.step) != (2, Step::COMMIT)).then_some(message))
    });
}

#[test]
fn a_member_that_opens_different_shares_to_two_others_leaves_neither_a_batch() {
    let (mut commitment, mut confirmations) = (None, 0);
    let batches = among_four(|sender, receiver, mut message| match (sender, receiver, message.step) {
        (0, 1, Step::CONFIRM) | (1, 0, Step::CONFIRM) => {
            confirmations += 1;
            vec![message]
        }
        (2, 1, Step::COMMIT) => Vec::from_iter(commitment.replace(message)),
        (2, 1, Step::SHARE) => {
            message.body[0] ^= 1;
            let mut commitment = commitment.take().expect("it came first");
            commitment.body.copy_from_slice(&derive::hash("share", &[&message.salt, &[2], &message.body]).0);
            vec![commitment, message]
        }
        _ => vec![message],
    });
    assert_eq!((confirmations, batches.len()), (2, 0));
}

#[test]
fn members_that_disagree_on_their_order_compute_nothing() {
    let order = |me| if me == 2 { vec![0, 2, 1] } else { vec![0, 1, 2] };
    attempt(4, order, |_, _, message| {
        assert_eq!(message.step, Step::HELLO);
        vec![message]
    });
}

/// Two answers under the same pads would show the king the state.
#[test]
fn a_round_is_answered_once() {
    let mut answers = 0;
    let batches = among_four(|sender, receiver, message| {
        answers += usize::from((sender, message.step) == (1, Step(6)));
        let mut changed = message.clone();
        changed.body.iter_mut().for_each(|byte| *byte ^= 1);
        if (sender, receiver, message.step) == (0, 1, Step(5)) {
            vec![message, changed]
        } else {
            vec![message]
        }
    });
    assert_eq!((answers, batches.len()), (1, 0));
}

/// A cluster without a dealer, and what its network has seen.
struct World {
    cluster: Cluster,
    away: BTreeSet<u8>,
    /// An operator that gives no more responses, once the members compute.
    mute: Option<u8>,
    /// Changes a keeper's message before it is encrypted.
    cheat: fn(u8, &mut Message),
    /// Whether the next message makes its receiver crash.
    crashes: Box<dyn FnMut() -> bool>,
    /// The hashes of the trials whose terms a keeper has given out.
    opened: BTreeSet<Root>,
    /// The first message of each member after the hellos. It depends on all that the member has drawn.
    inputs: BTreeSet<Vec<u8>>,
    seconds: u64,
}

impl World {
    fn new(operators: u8, keys: u8, batches: u32) -> World {
        let mut terms = terms(operators, keys);
        (terms.plan.dealer, terms.plan.leaves) = (None, batches * BATCH_LEAVES);

        World {
            cluster: Cluster::confirmed(terms),
            away: BTreeSet::new(),
            mute: None,
            cheat: |_, _| {},
            crashes: Box::new(|| false),
            opened: BTreeSet::new(),
            inputs: BTreeSet::new(),
            seconds: 0,
        }
    }

    fn present(&self) -> BTreeSet<u8> {
        (0..self.cluster.terms.operators).filter(|operator| !self.away.contains(operator)).collect()
    }

    fn second(&mut self) {
        self.seconds += 1;
        self.cluster.disks.iter().for_each(|disk| disk.borrow_mut().now_ms += 1_000);

        let network = Network { reachable: self.present(), backlog_ms: 0 };
        for requester in self.present() {
            self.cluster.keeper(requester).set_network(&network);
            self.cluster.work(requester);

            for responder in self.present() {
                let mut watch = |response: &mut InFlight| {
                    if self.mute == Some(responder) && !self.inputs.is_empty() {
                        response.bytes.clear();
                    }
                    if let Topic::Making(Request::Trial { hash }) = response.topic {
                        self.opened.extend((!response.bytes.is_empty()).then_some(hash));
                    }
                };
                for _ in 0..3 {
                    if !self.cluster.exchange(requester, responder, &mut watch) {
                        break;
                    }
                }
            }
        }
        (0..HOPS).for_each(|_| self.present().into_iter().for_each(|sender| self.send(sender)));
    }

    fn send(&mut self, sender: u8) {
        let outbox =
            self.cluster.keeper(sender).making.iter_mut().flat_map(|making| &mut making.attempts.outbox);
        for (receiver, message) in outbox {
            (self.cheat)(sender, message);
            if message.step == Step(1) && !message.body.is_empty() {
                assert!(
                    self.inputs.insert([&[*receiver], &message.body[..32]].concat()),
                    "an input is hashed twice"
                );
            }
        }

        for (receiver, bytes) in self.cluster.keeper(sender).take_messages() {
            if !self.away.contains(&receiver)
                && (self.cluster.keeper(receiver).deliver(sender, &bytes).is_err() || (self.crashes)())
            {
                self.cluster.restart(receiver);
            }
        }
    }

    #[track_caller]
    fn run_until(&mut self, is_reached: impl Fn(&mut Cluster) -> bool) {
        while !is_reached(&mut self.cluster) {
            assert!(
                self.seconds < 400,
                "{:?}",
                Vec::from_iter(self.cluster.keepers.iter_mut().map(Ceremony::progress))
            );
            self.second();
        }
    }

    /// Returns whether each batch of the keys is sound. None of them was a trial.
    #[track_caller]
    fn finish(&mut self) -> Vec<bool> {
        self.run_until(|cluster| cluster.keepers.iter().all(|keeper| !keeper.record.keys.is_empty()));
        let keys = self.cluster.finish();

        let (mut salts, mut sound) = (BTreeSet::new(), Vec::new());
        for (key, parameter) in keys.iter().map(|key| key.public_key.parameter()).enumerate() {
            let seeds =
                Vec::from_iter(self.cluster.keepers.iter().map(|keeper| keeper.secrets.seeds[key].clone()));
            assert!(
                (0..)
                    .zip(&seeds)
                    .all(|(operator, it)| it.are_those_of(operator, self.cluster.terms.operators))
            );

            for number in 0..self.cluster.terms.plan.batches() {
                let batch = Batch {
                    number,
                    bytes: self.cluster.keeper(0).host.read_batch(key, number).expect("stored"),
                };
                assert!(
                    !self.opened.contains(&batch.hash(&parameter)) && salts.insert(batch.salt().to_vec())
                );
                sound.push(is_sound(&batch, parameter, &seeds));
            }
        }
        assert!(
            self.cluster.keepers.iter().all(|keeper| keeper.secrets.source.is_none() && !keeper.is_making())
        );
        sound
    }
}

fn batches_of(cluster: &mut Cluster, operator: u8) -> u64 {
    cluster.keeper(operator).progress().stored_bytes / BATCH_BYTES as u64
}

#[test]
#[ignore = "takes over five seconds"]
fn four_operators_make_two_keys_and_discard_their_trials() {
    let mut world = World::new(4, 2, 3);
    assert_eq!(world.finish(), [true; 6]);
    assert!(!world.opened.is_empty());
}

#[test]
fn two_operators_need_a_dealer() {
    let plan = Plan { dealer: None, ..terms(2, 1).plan };
    assert!(plan.check(2).is_err_and(|why| why.contains("add --dealer")) && plan.check(3).is_ok());
}

#[test]
#[ignore = "takes over five seconds"]
fn clusters_of_three_to_seven_make_a_key_that_the_verifier_accepts() {
    for operators in [3, 5, 7] {
        assert_eq!(World::new(operators, 1, 2).finish(), [true; 2], "{operators}");
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_cluster_of_ten_does_so_too() {
    assert_eq!(World::new(10, 1, 2).finish(), [true; 2]);
}

#[test]
fn three_of_four_make_every_batch_and_the_fourth_catches_up() {
    let mut world = World::new(4, 1, 4);
    world.run_until(|cluster| cluster.keepers.iter().all(Ceremony::is_making));

    world.away.insert(1);
    world.run_until(|cluster| batches_of(cluster, 0) == 4);
    assert_eq!(world.cluster.keeper(0).progress().waiting_for, [1]);

    // A restart loses no finished batch.
    let before = world.inputs.len();
    (0..4).for_each(|operator| world.cluster.restart(operator));
    world.away.clear();
    assert_eq!((world.finish(), world.inputs.len()), (vec![true; 4], before));
}

#[test]
#[ignore = "takes over five seconds"]
fn crashes_at_any_message_and_power_cuts_hash_no_input_twice() {
    for seed in 0..6 {
        let (mut world, mut random) = (World::new(4, 1, 3), fastrand::Rng::with_seed(seed));
        world.cluster.disks.iter().for_each(|disk| disk.borrow_mut().writes_left = Some(random.u32(1..12)));

        let mut left = 6;
        world.crashes = Box::new(move || {
            let crashes = left > 0 && random.u32(0..if left % 2 == 0 { 10 } else { 500 }) == 0;
            left -= u32::from(crashes);
            crashes
        });
        assert_eq!(world.finish(), [true; 3], "{seed}");
    }
}

#[test]
fn a_keeper_whose_clock_has_jumped_answers_no_round() {
    let mut world = World::new(4, 1, 2);
    world.run_until(|cluster| cluster.keepers.iter().all(Ceremony::is_making));
    world.run_until(|cluster| {
        cluster.keepers.iter().flat_map(|it| &it.making).any(|it| !it.attempts.outbox.is_empty())
    });

    world.cluster.disks.iter().for_each(|disk| disk.borrow_mut().now_ms += 21_000);
    assert!((0..4).all(|operator| world.cluster.keeper(operator).take_messages().is_empty()));
    assert_eq!(world.finish(), [true; 2]);
}

/// It spoils the first chain of each batch, and leaves the coin alone.
fn spoil(sender: u8, message: &mut Message) {
    if sender == 2 && message.step == Step(30) && !message.body.is_empty() {
        message.body[0] ^= 1;
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn trials_name_an_operator_that_spoils_leaves_and_the_others_make_them_again() {
    let mut world = World { cheat: spoil, ..World::new(4, 1, 24) };
    world.run_until(|cluster| cluster.keeper(0).progress().making.is_some_and(|it| it.failed_trials == 3));
    assert_eq!(world.cluster.keeper(0).progress().making.map(|it| it.suspects), Some(vec![2]));
    assert_eq!(world.finish(), [true; 24]);
}

/// It could then open the coin alone, and show it only if the batch is no trial.
#[test]
fn a_member_that_spoils_the_coin_and_withholds_its_terms_is_accused() {
    let spoil_coin = |sender, message: &mut Message| {
        if (sender, message.step) == (2, Step(60)) && !message.body.is_empty() {
            message.body[8 * (ROW_CHAINS - 1)] ^= 1;
        }
    };
    let mut world = World { cheat: spoil_coin, mute: Some(2), ..World::new(4, 1, 8) };

    world.run_until(|cluster| cluster.keeper(0).progress().making.is_some_and(|it| it.suspects.contains(&2)));
    assert!(world.seconds < 60);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_king_goes_on_without_an_operator_that_answers_queries_but_no_round() {
    let stall = |sender, message: &mut Message| {
        if sender == 2 && message.step > Step::HELLO {
            message.attempt = Root::ZERO;
        }
    };
    let mut world = World { cheat: stall, ..World::new(4, 1, 8) };

    world.run_until(|cluster| {
        cluster.keeper(1).is_making() && cluster.keeper(1).progress().waiting_for == [2]
    });
    world.run_until(|cluster| batches_of(cluster, 0) == 8);
}

#[test]
fn three_operators_give_up_at_their_first_spoiled_trial() {
    let mut world = World { cheat: spoil, ..World::new(3, 1, 1_000) };
    world.run_until(|cluster| {
        cluster.keepers.iter().all(|keeper| keeper.record.outcome != Outcome::Unfinished)
    });

    assert!(
        world
            .cluster
            .keepers
            .iter()
            .any(|keeper| keeper.record.outcome == Outcome::Failed(Failure::Spoiled(0b111)))
    );
    assert!(
        world
            .cluster
            .disks
            .iter()
            .all(|disk| disk.borrow().stock.is_empty() && disk.borrow().draft.is_empty())
    );
}

#[test]
fn no_keeper_gives_out_the_masks_of_a_batch_that_is_no_trial() {
    let mut world = World::new(4, 1, 6);
    world.run_until(|cluster| batches_of(cluster, 0) > 0);

    let keeper = world.cluster.keeper(0);
    let hashes = keeper.host.read_draft().as_chunks::<DRAFT_ENTRY_BYTES>().0.to_vec();
    let making = keeper.making.as_mut().expect("it needs more");

    let mut served = 0;
    for (job, hash) in (0..).zip(hashes.iter().map(|entry| Root(*entry.first_chunk().expect("it fits")))) {
        served += usize::from(making.respond(1, Request::Batch { job, hash }, &mut keeper.host).is_some());
        assert!(making.respond(1, Request::Trial { hash }, &mut keeper.host).is_none());
    }
    assert!(served > 0);
}
