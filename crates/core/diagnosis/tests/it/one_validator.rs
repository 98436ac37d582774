//! The situations of a cluster whose next block is months away.

use diagnosis::status::Subject;
use duty::DutyKind;
use duty::beacon_nodes::Role;
use eth::{Address, Slot};
use sim::world::beacon::Builds;
use sim::world::client::Client;
use sim::world::{BeaconSetup, Node, Settings};

use crate::operator::follow;
use crate::rules::{Trial, home_staker};
use crate::situations::{ALL, assert_all};

type Plant = fn(&mut Node);

const BUILDS_NOTHING: Plant = |node| node.beacon.builds_nothing = true;
const SIGNS_NO_BLOCKS: Plant = |node| node.client = Client::SignsNoBlocks;
const LOST_BLOCK: Subject = Subject::Loss(DutyKind::Proposer);

/// Runs until half an epoch after the validator's next block, and returns its slot.
fn propose(trial: &mut Trial) -> Result<Slot, String> {
    let slot = Slot(trial.cluster.world.slot().0 + 2 * trial.epoch() + 9);
    trial.cluster.world.chain.given_blocks.insert(slot);
    trial.run(2 * trial.epoch() + 25)?;
    Ok(slot)
}

fn after_a_block(settings: Settings, plant: Plant, at: &[usize]) -> Result<(Trial, Slot), String> {
    let mut trial = Trial::settled(settings)?;
    for node in at {
        plant(&mut trial.cluster.world.nodes[*node]);
    }
    let slot = propose(&mut trial)?;
    Ok((trial, slot))
}

fn alarms(trial: &Trial, node: usize) -> Vec<String> {
    trial.cluster.read_books(node, |books| books.alerts.alarms.clone())
}

fn remembered_until_fixed(plant: Plant, at: &[usize], subject: Subject) -> Result<(), String> {
    let (mut trial, _) = after_a_block(home_staker(), plant, at)?;
    trial.require_memory(at, subject)?;
    if alarms(&trial, at[0]).len() != 1 {
        return Err(format!("the alerts are {:?}", alarms(&trial, at[0])));
    }

    for node in at {
        for finding in trial.cluster.verdict(*node).problems {
            follow(&mut trial.cluster, *node, &finding);
        }
    }
    propose(&mut trial)?;
    trial.require_good()
}

#[test]
#[ignore = "takes over five seconds"]
fn a_fault_on_the_way_of_a_block_alerts_once_and_is_remembered_until_it_is_fixed() {
    let building = Subject::Building(0);
    let situations: [(&str, Plant, &[usize], Subject); 7] = [
        ("no beacon node builds", BUILDS_NOTHING, ALL, LOST_BLOCK),
        ("only a peer's beacon node builds", BUILDS_NOTHING, &[0, 1, 2], building),
        ("all build slowly", |node| node.beacon.build_ms = 5_000, ALL, LOST_BLOCK),
        ("one builds slowly", |node| node.beacon.build_ms = 3_500, &[0], building),
        ("all build without transactions", |node| node.beacon.builds = Builds::EmptyPayload, ALL, building),
        (
            "one builds for another address",
            |node| node.beacon.fee_recipient = Address([3; 20]),
            &[0],
            building,
        ),
        ("one client signs no blocks", SIGNS_NO_BLOCKS, &[3], Subject::Unsigned(3)),
    ];
    assert_all(
        situations
            .map(|(name, plant, at, subject)| (name.to_owned(), remembered_until_fixed(plant, at, subject))),
    );
}

#[test]
fn the_word_of_the_operator_whose_client_has_failed_ends_the_finding_at_all_nodes() -> Result<(), String> {
    let (mut trial, slot) = after_a_block(home_staker(), SIGNS_NO_BLOCKS, &[3])?;
    for node in ALL {
        let verdict = trial.cluster.verdict(*node);
        assert!(verdict.has(Subject::Unsigned(3)) && verdict.is_working, "{verdict:?}");
        assert!(verdict.problems[0].step.ends_with(&format!("run `phalanx status --dismiss {slot}`.")));
    }

    trial
        .cluster
        .change_observations(3, |observed| observed.attempts.dismiss(|attempt| attempt.slot == slot));
    trial.run(2)?;
    trial.require_good()
}

#[test]
fn the_failure_of_a_second_beacon_node_counts_until_it_is_removed() -> Result<(), String> {
    let settings =
        Settings { beacon_nodes: vec![BeaconSetup::of(&[Role::Main, Role::Main])], ..home_staker() };
    let (mut trial, _) = after_a_block(settings, |node| node.beacon_at_mut(1).builds_nothing = true, &[0])?;
    assert_eq!(alarms(&trial, 0), ["building/1"]);

    trial.cluster.change_observations(0, |observed| observed.beacon_endpoints[1] = "http://third".to_owned());
    trial.run(1)?;
    trial.require_good()
}

#[test]
fn a_component_that_was_down_at_the_block_leaves_no_finding_when_it_is_back() -> Result<(), String> {
    let (mut trial, _) = after_a_block(home_staker(), |node| node.beacon.is_up = false, &[0])?;
    trial.cluster.world.nodes[0].beacon.is_up = true;
    trial.run(2 * trial.epoch())?;
    trial.require_good()?;

    trial.cluster.world.crash(1);
    propose(&mut trial)?;
    trial.cluster.world.start(1);
    trial.run(3 * trial.epoch())?;
    trial.require_good()
}

#[test]
fn the_accounts_explain_a_lost_block_and_outlast_the_file_of_attempts() -> Result<(), String> {
    let (mut trial, _) = after_a_block(home_staker(), BUILDS_NOTHING, ALL)?;
    trial.run(4 * trial.epoch())?;
    let verdict = trial.cluster.verdict(0);
    let steps: Vec<_> = verdict.to_do().filter(|finding| finding.failed_slot.is_some()).collect();
    assert!(
        matches!(steps[..], [step] if step.key == Subject::Building(0)),
        "one fault has one step: {steps:?}"
    );
    assert!(steps[0].consequence.starts_with("The block in slot"), "{steps:?}");

    trial.cluster.change_observations(0, |observed| observed.attempts = Default::default());
    trial.run(1)?;
    assert!(trial.cluster.verdict(0).has(LOST_BLOCK));

    let summary = trial.cluster.read_books(0, |books| books.latest.summary()).expect("a summary");
    let text = summary.proposals[0].steps.as_ref().expect("its steps").text();
    assert!(
        text.starts_with("The block was requested at 0.")
            && text.contains("and not built. The beacon node did not"),
        "{text}"
    );
    Ok(())
}

#[test]
fn a_block_that_is_lost_in_an_outage_names_the_outage() -> Result<(), String> {
    let mut trial = Trial::settled(home_staker())?;
    let slot = Slot(trial.cluster.world.slot().0 + 2 * trial.epoch() + 9);
    trial.cluster.world.chain.given_blocks.insert(slot);
    trial.run(2 * trial.epoch() + 5)?;

    [2, 3].into_iter().for_each(|node| trial.cluster.world.crash(node));
    trial.run(8)?;
    [2, 3].into_iter().for_each(|node| trial.cluster.world.start(node));
    trial.run(5 * trial.epoch())?;

    let problems = trial.cluster.verdict(0).problems;
    let lost = problems.iter().find(|finding| finding.key == LOST_BLOCK).ok_or("the block is forgotten")?;
    let away = "operator 2 (cleo, key-2) and operator 3 (dana, key-3)";
    assert_eq!(lost.cause, format!("Too few nodes were online: {away} did not respond or could not sign."));
    Ok(())
}

#[test]
fn heads_that_keep_arriving_late_are_named() -> Result<(), String> {
    let mut trial = Trial::settled(home_staker())?;
    for node in &mut trial.cluster.world.nodes {
        node.beacon.block_ms = Some(7_000);
    }
    trial.run(2 * trial.epoch())?;
    trial.require_help(ALL, "beacon nodes", "late")
}

#[test]
#[ignore = "takes over five seconds"]
fn every_third_attestation_that_is_lost_alerts_and_stays_a_finding_between_the_losses() -> Result<(), String>
{
    let mut trial = Trial::settled(home_staker())?;
    trial.cluster.lose_attestations(3);
    // The first loss is a stray one, which the first rule would count.
    for _ in 0..16 * trial.epoch() {
        trial.cluster.run_slot();
    }
    assert_eq!(alarms(&trial, 0)[0], "votes");

    trial.cluster.world.crash(0);
    trial.cluster.world.start(0);
    for _ in 0..6 * trial.epoch() {
        trial.run(1)?;
        assert_ne!(trial.cluster.verdict(0).level, diagnosis::status::Level::Good);
    }
    assert!(trial.cluster.verdict(0).has(Subject::Rewards));
    Ok(())
}
