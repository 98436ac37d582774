//! An operator who repairs what a step names, and nothing else. It does not know what was planted.

use diagnosis::status::Finding;
use diagnosis::{Readiness, Step};
use duty::Reason;
use sim::faults::Fault;
use sim::world::beacon::{Beacon, FEE_RECIPIENT};
use sim::world::client::Client;
use sim::world::clock::Clock;
use sim::world::{Disk, World};

use crate::cluster::Cluster;

/// A repair, with the words without which no reader of the step would make it.
type Repair<Action> = Option<(&'static str, Action)>;

fn of_beacon_node(step: &Step) -> Repair<fn(&mut Beacon)> {
    Some(match step {
        Step::StartBeaconNode => ("running and reachable", |beacon| {
            beacon.is_up = true;
            beacon.is_hung = false;
        }),
        Step::AwaitSync => ("to sync", |beacon| {
            if beacon.is_syncing {
                beacon.is_syncing = false;
                beacon.stalled_at = None;
            }
        }),
        Step::CatchUp => ("reports being synced", |beacon| beacon.stalled_at = None),
        Step::CatchUpInSplit => ("not importing blocks", |beacon| beacon.stalled_at = None),
        Step::CompareWithExplorer => ("block explorer", |beacon| beacon.stalled_at = None),
        Step::RelieveBeaconNode => ("log and system load", |beacon| beacon.invalid_data = None),
        Step::RepairExecutionClient => ("execution client is running", |beacon| beacon.unverified = None),
        Step::SettleSplit => ("before changing", |beacon| beacon.fork = 0),
        Step::SpeedUpHeads => ("bandwidth", |beacon| beacon.block_ms = None),
        Step::RepairBuilding => ("error in the logs", |beacon| beacon.builds_nothing = false),
        Step::SpeedUpBuilding | Step::EndReason(Reason::BlockLate, _) => {
            ("its builders", |beacon| beacon.build_ms = 0)
        }
        Step::FillTransactionPool => ("transaction pool", |beacon| beacon.builds = Beacon::default().builds),
        Step::CorrectFeeRecipient => ("fee recipient", |beacon| beacon.fee_recipient = FEE_RECIPIENT),
        Step::EndReason(Reason::WrongFeeRecipient, _) => {
            ("Check the fee recipient", |beacon| beacon.fee_recipient = FEE_RECIPIENT)
        }
        Step::EndReason(Reason::BeaconNodeSilent, _) => ("synced and responsive", |beacon| {
            beacon.build_ms = 0;
            beacon.aggregates = true;
        }),
        _ => return None,
    })
}

fn of_machine(step: &Step) -> Repair<fn(&mut World, usize)> {
    Some(match step {
        Step::CheckOwnNetwork => ("this node's network", start_and_connect),
        Step::StartPeer(_) => ("their node is running", start_and_connect),
        Step::StartSigner | Step::BecomeReady(Readiness::KeysMissing) => {
            ("this node's key shares", repair_client)
        }
        Step::BecomeReady(Readiness::ValidatorClientSilent) => ("validator client is running", repair_client),
        Step::ReadSignerLog => ("update the signer", repair_client),
        Step::BecomeReady(Readiness::LedgerClosed) => {
            ("has free space", |world, node| world.nodes[node].disk = Disk::Good)
        }
        Step::BecomeReady(Readiness::ClockWrong) => ("time synchronisation", |world, node| {
            world.crash(node);
            world.nodes[node].clock = Clock::default();
            world.start(node);
        }),
        Step::StopSecondNode(_) => ("one of the two nodes", |world, _| world.crash(world.settings.nodes)),
        Step::ReleaseBrake(_) => ("slashing resume --slashed", World::acknowledge_slashing),
        Step::SettleTwoClientRule => ("remove --two-client-rule", |world, node| {
            world.crash(node);
            world.nodes[node].endpoints.setup.rules.two_clients = false;
            world.start(node);
        }),
        // Only waiting helps, until the other validators of the network are back.
        Step::AwaitFinality => {
            ("until the chain finalizes", |world, node| _ = world.inject_fault(Fault::RegainsFinality, node))
        }
        _ => return None,
    })
}

fn start_and_connect(world: &mut World, node: usize) {
    world.inject_fault(Fault::Start, node);
    world.heal();
}

fn repair_client(world: &mut World, node: usize) {
    world.nodes[node].client = Client::Honest;
}

fn act(cluster: &mut Cluster, node: usize, Finding { action, step, .. }: &Finding) {
    if let Some((words, repair)) = of_beacon_node(action)
        && step.contains(words)
    {
        cluster.world.nodes[node].beacons_mut().for_each(repair);
    }
    if let Some((words, repair)) = of_machine(action)
        && step.contains(words)
    {
        repair(&mut cluster.world, node);
    }
    if *action == Step::ConnectBeaconNode && step.contains("beacon node and its peers") {
        cluster.lose_attestations(0);
    }
}

/// Follows the step of a finding at this node. Returns the causes that the operators have read on the way.
pub(crate) fn follow(cluster: &mut Cluster, node: usize, finding: &Finding) -> String {
    let mut causes = finding.cause.clone();
    let is_named = |peer: &usize| finding.cause.to_lowercase().contains(&format!("operator {peer} "));
    let named = (0..cluster.world.settings.nodes).filter(is_named);

    match finding.action {
        Step::StartPeer(_) => named.for_each(|peer| act(cluster, peer, finding)),
        Step::CallOperators
        | Step::CheckPeerStatus(_)
        | Step::CheckPeerStatusInSplit(_)
        | Step::FixPeerSigning(_) => {
            for peer in named {
                if cluster.running().contains(&peer) {
                    let own = cluster.verdict(peer).problems.first().cloned().unwrap_or_default();
                    causes.push_str(&format!(" {}", own.cause));
                    act(cluster, peer, &own);
                } else if finding.action == Step::CallOperators {
                    start_and_connect(&mut cluster.world, peer);
                }
            }
        }
        _ => act(cluster, node, finding),
    }
    causes
}
