//! Power cuts, lost messages and damaged disks.

use super::*;

/// Cuts the power of one operator at each of its writes in turn. Of the batches' writes, which are alike, it takes every eleventh.
fn cut_each_write(operator: u8) {
    let writes = (1..=5).chain([16, 27]).chain(36..);
    for write in writes {
        let mut cluster = Cluster::new(terms(3, 1));
        let disk = Rc::clone(&cluster.disks[usize::from(operator)]);
        disk.borrow_mut().writes_left = Some(write);

        cluster.finish();
        assert!(cluster.keeper(operator).progress().without_stock.is_empty(), "write {write}");
        if disk.borrow().writes_left.is_some() {
            return assert!(write > 40);
        }
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn the_dealer_survives_a_power_cut_at_each_write() {
    cut_each_write(0);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_receiver_survives_a_power_cut_at_each_write() {
    cut_each_write(2);
}

#[test]
#[ignore = "takes over five seconds"]
fn restarts_and_lost_responses_change_no_key() {
    for seed in 0..4 {
        let (mut cluster, mut random) = (Cluster::new(terms(4, 1)), fastrand::Rng::with_seed(seed));
        let mut first_key = None;

        for _ in 0..25 {
            cluster.round(&mut |response| {
                response.bytes.truncate(if random.u8(..10) == 0 { 0 } else { usize::MAX })
            });
            if random.u8(..3) == 0 {
                cluster.restart(random.u8(..4));
            }
            first_key = first_key.or(cluster.keepers[0].record.keys.first().and_then(|key| key.roots));
        }

        let key = cluster.finish().remove(0);
        assert!(first_key.is_none_or(|roots| roots.public_key == key.public_key), "seed {seed}");
    }
}

#[test]
fn a_download_resumes_with_the_batches_that_are_missing() {
    let (mut cluster, mut sent) = (Cluster::new(terms(2, 1)), 0);
    let mut count = |most: usize, response: &mut InFlight| {
        if matches!(response.topic, Topic::Batches { .. }) {
            response.bytes.truncate(most.saturating_sub(sent));
            sent += response.bytes.len();
        }
    };

    cluster.run_until(|response| count(10 * BATCH_BYTES, response), |_| false);
    cluster.restart(1);
    assert_eq!(cluster.run_until(|response| count(usize::MAX, response), |_| false), [Outcome::Complete; 2]);
    assert_eq!(sent, 33 * BATCH_BYTES);
}

#[test]
fn a_restored_keeper_and_two_damaged_disks_repair_each_other_without_the_dealer() {
    let mut cluster = Cluster::new(terms(4, 1));
    cluster.finish();
    let whole = cluster.disks[0].borrow().stock.clone();

    cluster.disks[1].borrow_mut().stock.clear();
    cluster.restart(1);
    for (operator, place) in [(2, Some(4)), (2, None), (3, Some(9))] {
        cluster.disks[operator].borrow_mut().stock.entry((0, place)).and_modify(|bytes| bytes[40] ^= 1);
        cluster.keepers[operator].scan_again();
    }

    for _ in 0..8 {
        cluster.round(&mut |response| response.bytes.retain(|_| response.responder != 0));
    }
    assert!(cluster.disks.iter().all(|disk| disk.borrow().stock == whole));
}

#[test]
fn an_abandoned_ceremony_ends_everywhere_and_leaves_no_seed_or_stock() {
    let mut cluster = Cluster::new(terms(3, 1));
    cluster.run_until(|_| {}, |cluster| cluster.keepers[1].record.keys.len() == 1);
    cluster.keeper(2).abandon().expect("saved");

    assert!(cluster.run().iter().all(|outcome| matches!(outcome, Outcome::Failed(_))));
    assert!(cluster.keepers.iter().all(|keeper| keeper.secrets.seeds.is_empty()));
    assert!(cluster.disks.iter().all(|disk| disk.borrow().stock.is_empty()));
}

#[test]
fn complete_keys_cannot_be_abandoned() {
    let mut cluster = Cluster::new(terms(2, 1));
    let keys = cluster.finish();
    cluster.keeper(1).abandon().expect("nothing to save");
    cluster.restart(1);
    assert_eq!(cluster.finish(), keys);
}
