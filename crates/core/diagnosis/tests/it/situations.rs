//! The table of situations: faults in each component, wrong settings, and normal transitions.

use duty::beacon_nodes::Role;
use eth::Address;
use sim::faults::Fault;
use sim::world::beacon::{Builds, InvalidData};
use sim::world::client::Client;
use sim::world::{BeaconSetup, Disk, EndpointFault, Settings, World};

use crate::cluster::EPOCH;
use crate::rules::{Trial, home_staker, usual};

pub(crate) const ALL: &[usize] = &[0, 1, 2, 3];

/// What can fail at an operator whose node still runs and is connected, with words of the cause that this operator has to read.
const AT_AN_OPERATOR: [(Fault, &str); 12] = [
    (Fault::BeaconDown, "http://first is down"),
    (Fault::Endpoint(0, EndpointFault::Hung), "http://first is down"),
    (Fault::Endpoint(0, EndpointFault::Stale), "http://first is behind"),
    (Fault::Endpoint(0, EndpointFault::Syncing), "http://first is syncing"),
    (Fault::Endpoint(0, EndpointFault::Optimistic), "running without a working execution client"),
    (Fault::InvalidData(InvalidData::Zero), "not returning attestation data"),
    (Fault::Client(Client::Absent), "validator client"),
    (Fault::Client(Client::WrongShare), "validator client"),
    (Fault::Client(Client::SignsSomethingElse), "validator client"),
    (Fault::Disk(Disk::Full), "write to the slashing protection database"),
    (Fault::Disk(Disk::Unsynced), "write to the slashing protection database"),
    (Fault::Disk(Disk::Unreadable), "write to the slashing protection database"),
];

struct Situation {
    settings: Settings,
    fault: Fault,
    /// The nodes that have the fault.
    at: &'static [usize],
    /// How long the fault lasts until the operators look.
    epochs: u64,
    /// The operators who read their first finding, and follow its step.
    readers: &'static [usize],
    /// Whom or what that finding has to name.
    component: &'static str,
    /// What they have to read there, or at the peer to which the step sends them.
    cause: &'static str,
}

/// The operators who have the fault read of it themselves.
fn own(fault: Fault, at: &'static [usize], cause: &'static str) -> Situation {
    Situation { settings: usual(), fault, at, epochs: 3, readers: at, component: cause, cause }
}

/// Anna reads of the fault of Ben, and maybe of others.
fn of_peers(fault: Fault, at: &'static [usize], cause: &'static str) -> Situation {
    Situation { readers: &[0], component: "(ben, ", ..own(fault, at, cause) }
}

impl Situation {
    fn run(self) -> Result<(), String> {
        let mut trial = Trial::settled(self.settings)?;
        for node in self.at {
            assert!(trial.cluster.world.inject_fault(self.fault, *node), "{:?} changes nothing", self.fault);
        }
        trial.run(self.epochs * trial.epoch())?;
        trial.require_help(self.readers, self.component, self.cause)
    }
}

pub(crate) fn assert_all(results: impl IntoIterator<Item = (String, Result<(), String>)>) {
    let failures: Vec<String> =
        results.into_iter().filter_map(|(name, result)| Some(format!("{name}: {}", result.err()?))).collect();
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

fn assert_diagnosed(situations: impl IntoIterator<Item = Situation>) {
    assert_all(
        situations
            .into_iter()
            .map(|situation| (format!("{:?} at {:?}", situation.fault, situation.at), situation.run())),
    );
}

#[test]
#[ignore = "takes over five seconds"]
fn a_fault_at_this_operator_is_named() {
    assert_diagnosed(AT_AN_OPERATOR.map(|(fault, cause)| own(fault, &[0], cause)));
}

#[test]
#[ignore = "takes over five seconds"]
fn a_fault_at_one_peer_leads_to_that_peer() {
    assert_diagnosed(AT_AN_OPERATOR.map(|(fault, cause)| of_peers(fault, &[1], cause)));
}

#[test]
#[ignore = "takes over five seconds"]
fn the_same_faults_are_named_with_one_validator() {
    let situations = AT_AN_OPERATOR
        .into_iter()
        .flat_map(|(fault, cause)| [own(fault, &[0], cause), of_peers(fault, &[1, 2], cause)]);
    assert_diagnosed(situations.map(|situation| Situation { settings: home_staker(), ..situation }));
}

#[test]
#[ignore = "takes over five seconds"]
fn a_fault_at_two_peers_leads_to_both() {
    assert_diagnosed(AT_AN_OPERATOR.map(|(fault, cause)| of_peers(fault, &[1, 2], cause)));
}

#[test]
#[ignore = "takes over five seconds"]
fn a_fault_at_all_operators_is_named_to_each() {
    assert_diagnosed(AT_AN_OPERATOR.map(|(fault, cause)| match fault {
        // None is behind another.
        Fault::Endpoint(_, EndpointFault::Stale) => own(fault, ALL, "has received a block for"),
        _ => own(fault, ALL, cause),
    }));
}

#[test]
#[ignore = "takes over five seconds"]
fn faults_of_machines_and_connections_are_named() {
    let seven = || Settings { nodes: 7, ..usual() };
    assert_diagnosed([
        of_peers(Fault::Crash, &[1], "is offline"),
        of_peers(Fault::Crash, &[1, 2], "is offline"),
        Situation { settings: seven(), ..of_peers(Fault::Crash, &[1, 2, 3], "is offline") },
        of_peers(Fault::Isolated, &[1], "is offline"),
        own(Fault::Isolated, &[0], "is offline"),
        own(Fault::ReceivesNothing, &[0], "is not responding"),
        own(Fault::ClockJump(5_000), &[0], "clock differs"),
        of_peers(Fault::ClockJump(-5_000), &[1], "clock differs"),
    ]);
}

#[test]
#[ignore = "takes over five seconds"]
fn faults_of_beacon_nodes_and_of_the_chain_are_named() {
    let with_fallback = |position, fault, cause| Situation {
        settings: Settings { beacon_nodes: vec![BeaconSetup::of(&[Role::Main, Role::Fallback])], ..usual() },
        ..own(Fault::Endpoint(position, fault), &[0], cause)
    };
    assert_diagnosed([
        with_fallback(0, EndpointFault::Down, "http://first is down"),
        with_fallback(0, EndpointFault::Stale, "http://first is behind"),
        with_fallback(1, EndpointFault::Down, "http://second is down"),
        own(Fault::OtherFork, &[0], "split"),
        own(Fault::OtherFork, &[0, 1], "split"),
        own(Fault::BuildsSlowly(13_000), ALL, "beacon node"),
        own(Fault::NoAggregates, ALL, "beacon node"),
        own(Fault::ReportsSlashing, ALL, "has been slashed"),
        Situation { epochs: 6, ..own(Fault::LosesFinality, &[0], "has not finalized") },
    ]);
}

#[test]
#[ignore = "takes over five seconds"]
fn wrong_settings_are_named() {
    let second_node = |of, component| {
        let mut trial = Trial::settled(usual())?;
        let world = &mut trial.cluster.world;
        let second = world.add_duplicate(of, world.backup(of));
        world.start(second);
        trial.run(EPOCH)?;
        trial.require_help(&[0], component, "key")
    };
    let two_client_rule = |at: &[usize]| {
        let mut setup = BeaconSetup::of(&[Role::Main]);
        setup.rules.two_clients = true;
        let mut trial = Trial::new(Settings { beacon_nodes: vec![setup; at.len()], ..usual() });
        trial.run(4 * EPOCH)?;
        trial.require_help(at, "two-client rule", "requires a second client")
    };
    let results = [
        ("a second node with the own key", second_node(0, "A second node")),
        ("a second node with a peer's key", second_node(1, "(ben, ")),
        ("the two-client rule at one node", two_client_rule(&[0])),
        ("the two-client rule at all nodes", two_client_rule(ALL)),
        ("another fee recipient at all beacon nodes", own(Fault::ForeignFees, ALL, "fee recipient").run()),
    ];
    assert_all(results.map(|(name, result)| (name.to_owned(), result)));
}

fn restart(world: &mut World, node: usize) {
    world.crash(node);
    world.start(node);
}

fn inject(world: &mut World, fault: Fault) {
    assert!(world.inject_fault(fault, 0), "{fault:?} changes nothing");
}

#[test]
#[ignore = "takes over five seconds"]
fn normal_transitions_raise_no_alarm() {
    type Steps = &'static [fn(&mut World)];
    let transitions: [(&str, Steps); 11] = [
        ("a restart", &[|world| restart(world, 0)]),
        ("maintenance", &[|world| world.stop(1), |world| world.start(1)]),
        (
            "restarts in turns",
            &[|world| restart(world, 0), |world| restart(world, 1), |world| restart(world, 2)],
        ),
        ("a restart of all nodes at once", &[|world| ALL.iter().for_each(|node| restart(world, *node))]),
        ("a downgrade and an upgrade", &[|world| world.change_release(0), |world| world.change_release(0)]),
        (
            "a ledger from a backup",
            &[
                |world| inject(world, Fault::Backup),
                |world| {
                    [Fault::Crash, Fault::Restore, Fault::Start]
                        .into_iter()
                        .for_each(|fault| inject(world, fault))
                },
            ],
        ),
        ("a second beacon node", &[|world| inject(world, Fault::Fallback), |world| restart(world, 0)]),
        ("a new fee recipient", &[|world| inject(world, Fault::FeeRecipient(Address([7; 20])))]),
        ("an exit", &[|world| inject(world, Fault::Exit)]),
        ("a reorganisation", &[|world| inject(world, Fault::Reorganisation)]),
        ("blocks with many blobs", &[|world| inject(world, Fault::Builds(Builds::Blobs(21)))]),
    ];
    let mut results = Vec::from(transitions.map(|(name, steps)| {
        (name, Trial::settled(usual()).and_then(|mut trial| trial.require_calm(steps)))
    }));
    results.push(("the first start", Trial::new(usual()).require_calm(&[])));
    results.push((
        "the fork to Gloas",
        Trial::new(Settings { forks: "gloas@2,heze@3".parse().expect("a schedule"), ..usual() })
            .require_calm(&[|_| {}]),
    ));
    assert_all(results.into_iter().map(|(name, result)| (name.to_owned(), result)));
}
