//! Operators whose keepers lie. Operator 0 is the dealer.

use super::*;
use crate::audit::Round;
use crate::batch::{Batch, Place, ROW_BYTES, SALT_BYTES};
use crate::derive::Secret;
use crate::manifest::Manifest;
use crate::stock::Stock;

/// A cluster whose dealer has made the key, and has told nobody yet.
fn dealt(operators: u8) -> Cluster {
    let mut cluster = Cluster::confirmed(terms(operators, 1));
    cluster.work(0);
    cluster
}

/// Lets the dealer change its batches, and then its new manifest.
fn redeal(
    cluster: &mut Cluster,
    mut change_batch: impl FnMut(&mut Batch),
    change_manifest: impl FnOnce(&mut Vec<u8>),
) {
    let dealer = cluster.keeper(0);
    let mut manifest = Manifest { parameter: dealer.parameter(0), bytes: Vec::new() };
    for number in 0..33 {
        let mut batch = Batch { number, bytes: dealer.host.read_batch(0, number).expect("dealt") };
        change_batch(&mut batch);
        dealer.host.write_batch(0, number, &batch.bytes).expect("written");
        manifest.push(&batch);
    }
    change_manifest(&mut manifest.bytes);

    let record = &mut dealer.record.keys[0];
    (record.manifest, record.roots) = (manifest.hash(), None);
    dealer.stocks.insert(0, Stock::new(0, manifest));
}

fn spoil(batch: &mut Batch, places: &[Place]) {
    for row in batch.bytes[SALT_BYTES..].as_chunks_mut::<ROW_BYTES>().0 {
        places.iter().for_each(|place| row[place.range().start] ^= 1);
    }
}

#[track_caller]
fn assert_fails(cluster: &mut Cluster, failure: Failure) {
    let outcomes = cluster.run();
    assert!(outcomes.iter().all(|outcome| matches!(outcome, Outcome::Failed(_))), "{outcomes:?}");
    assert!(outcomes.contains(&Outcome::Failed(failure)), "{outcomes:?}");
}

#[test]
fn a_root_that_is_not_the_batchs_own_plants_no_leaf() {
    let mut cluster = dealt(4);
    redeal(&mut cluster, |_| {}, |manifest| manifest[52 * 20 + 40] ^= 1);
    assert_fails(&mut cluster, Failure::BadDeal);
}

#[test]
fn a_manifest_with_another_length_is_refused() {
    let mut cluster = dealt(4);
    redeal(&mut cluster, |_| {}, |manifest| manifest.truncate(52 * 32));
    assert_fails(&mut cluster, Failure::BadDeal);
}

#[test]
fn a_wrong_start_never_begins_a_search() {
    let mut cluster = dealt(4);
    redeal(
        &mut cluster,
        |batch| {
            if batch.number > 0 {
                spoil(batch, &[Place::START])
            }
        },
        |_| {},
    );

    let mut releases = 0;
    let outcomes = cluster.run_until(
        |response| {
            releases += usize::from(matches!(response.topic, Topic::Audit { round: Round::Release(_), .. }))
        },
        |_| false,
    );
    assert!(outcomes.contains(&Outcome::Failed(Failure::SpoiledLeaf)) && releases == 0, "{outcomes:?}");
}

#[test]
fn spoiled_chains_fail_the_audit() {
    let mut cluster = dealt(4);
    redeal(
        &mut cluster,
        |batch| spoil(batch, &Vec::from_iter((0..80).map(|chain| Place { chain, step: 1 }))),
        |_| {},
    );
    assert_fails(&mut cluster, Failure::SpoiledLeaf);
}

/// The dealer masks the stock with a seed that it gives to nobody. Its own terms then repair every signature.
#[test]
fn leaves_that_sign_only_with_their_spoilers_help_fail_the_audit() {
    let mut cluster = Cluster::confirmed(terms(4, 1));
    let dealer = cluster.keeper(0);
    dealer.work().expect("the first batches");
    let seeds = dealer.dealer.take().expect("dealing").seeds;

    let mut secret = seeds.clone();
    *secret.masks.iter_mut().find(|(name, _)| name.is_held_by(0)).expect("three").1 = Secret([7; 32]);
    dealer.dealer = Some(Dealer {
        seeds: secret.clone(),
        manifest: Manifest { parameter: dealer.parameter(0), bytes: Vec::new() },
    });
    cluster.work(0);

    cluster.keeper(0).secrets.seeds[0] = seeds;
    let hold_audit =
        |response: &mut InFlight| response.bytes.retain(|_| !matches!(response.topic, Topic::Audit { .. }));
    cluster
        .run_until(hold_audit, |cluster| cluster.keepers.iter().all(|keeper| keeper.record.keys.len() == 1));
    cluster.keeper(0).secrets.seeds[0] = secret;

    assert_fails(&mut cluster, Failure::UnequalTerms);
}

#[test]
fn a_seed_that_lacks_its_hash_is_refused() {
    let mut cluster = dealt(4);
    cluster.keeper(0).secrets.seeds[0].masks.values_mut().for_each(|seed| seed.0[0] ^= 1);
    assert_fails(&mut cluster, Failure::BadDeal);
}

/// The dealer restores its disk from before the dealing, when one of two peers has the first stock.
#[test]
fn a_second_manifest_for_one_parameter_opens_no_leaf() {
    let mut cluster = Cluster::confirmed(terms(3, 1));
    let before = cluster.disks[0].borrow().clone();
    cluster.run_until(|response| response.bytes.retain(|_| response.requester != 2), |_| false);
    let first = cluster.keepers[1].record.keys[0].manifest;

    *cluster.disks[0].borrow_mut() = before;
    cluster.restart(0);
    cluster.work(0);
    assert_ne!(cluster.keepers[0].record.keys[0].manifest, first);

    let mut opened = 0;
    let outcomes = cluster.run_until(
        |it| opened += if let Topic::Audit { .. } = it.topic { it.bytes.len() } else { 0 },
        |_| false,
    );
    assert!(
        opened == 0 && outcomes.iter().all(|outcome| matches!(outcome, Outcome::Failed(_))),
        "{outcomes:?}"
    );
}

#[test]
fn another_vrf_root_at_one_operator_ends_the_ceremony() {
    let mut cluster = dealt(3);
    cluster.keeper(0).record.keys[0].roots.as_mut().expect("computed").vrf_root.0[0] ^= 1;
    assert!(cluster.run().iter().all(|outcome| matches!(outcome, Outcome::Failed(_))));
}

/// Operator 1 asks for terms under a statement of its own, and out of turn.
#[test]
fn terms_are_released_only_for_the_own_statement_and_after_everybodys_votes() {
    let mut cluster = Cluster::new(terms(4, 1));
    let withhold = |it: &mut InFlight| {
        it.bytes
            .retain(|_| !(it.responder == 3 && matches!(it.topic, Topic::Audit { round: Round::Votes, .. })));
    };
    cluster.run_until(withhold, |_| false);
    let own = cluster.keepers[0].record.keys[0].statement().expect("computed");

    let mut is_answered = |statement, round| {
        let topic = Topic::Audit { key: 0, statement, round };
        let query = hostile_node::query_with(&cluster.keepers[1].secrets.channel_keys[&0], 1, 0, topic);
        !cluster.keeper(0).respond(1, &query).is_empty()
    };
    let rounds = [
        (own, Round::Votes),
        (Root([1; 32]), Round::Votes),
        (own, Round::Release(0)),
        (own, Round::Release(255)),
    ];
    assert_eq!(rounds.map(|(statement, round)| is_answered(statement, round)), [true, false, false, false]);
}
