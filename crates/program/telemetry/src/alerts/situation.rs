//! Derives the problems and events that deserve an alert at one moment. This is a pure function that does not know which alerts were
//! already sent.

mod blocks;

use std::collections::BTreeSet;

use cluster::GroupKey;
use cluster::words::count;
use diagnosis::attempts::{Fault, Miss};
use diagnosis::explanation::{explain, in_general};
use diagnosis::facts::Tally;
use diagnosis::findings::{gap_names, of_loss, remembered};
use diagnosis::forks::Gap;
use diagnosis::losses::{Loss, losses};
use diagnosis::risk::{Degradation, Risk};
use diagnosis::status::{Change, ClusterState, Finding, Level, NodeState, Subject, Verdict};
use diagnosis::validator_status::{Stage, ValidatorSummary};
use diagnosis::words::capitalized;
use diagnosis::{Facts, Readiness, diagnose, is_proven_able, is_proven_over};
use duty::DutyKind;
use earnings::{Fee, Summary};
use eth::{Slot, Spec};

use self::blocks::{lost_fee, paid_blocks, seen_block};
use super::message::{Alert, State, inert};

/// How many seconds a problem must last before it is reported. Restarting a node takes less time than this, and so triggers no alert.
const DEBOUNCE_S: u64 = 20;

/// A peer that has announced its shutdown may be offline for this many slots without an alert, if the cluster can spare it.
const CLEAN_RESTART_SLOTS: u64 = 10;

const OWN_NODE: &str = "not_ready";
const START: &str = "start";

/// A startup that takes more than this many epochs triggers an alert.
const START_EPOCHS: u64 = 5;

const ENOUGH_NODES: &str = "The cluster is back online";

/// The node state that is needed to work out which alerts are due. `earnings` and `validators` are empty until the node has loaded them.
pub(super) struct Sources<'a> {
    pub(super) facts: Facts,
    pub(super) peer_names: &'a [String],
    pub(super) spec: &'a Spec,
    pub(super) slot: Slot,
    /// The last slot in which this node could not do its duties, carried over from the previous alert check. Up to that slot, the node may
    /// not have seen what its peers did, so a duty that they completed may look missed.
    pub(super) blind_until: Slot,
    pub(super) earnings: Option<&'a Summary>,
    pub(super) fees: Vec<Fee>,
    pub(super) validators: &'a [ValidatorSummary],
    pub(super) own_exits: BTreeSet<GroupKey>,
}

#[derive(Debug, Default)]
pub(super) struct Situation<'a> {
    pub(super) concerns: Vec<Concern>,
    /// A snapshot of the node and its cluster, and the problems diagnosed from it. `None` while the node is starting. There is then no
    /// evidence that a problem has ended, so no alert is resolved.
    diagnosis: Option<(Facts, Verdict)>,
    /// Whether the earnings have been loaded since the node started.
    knows_earnings: bool,
    /// Alerts about one-off events, such as a proposed or missed block, each with the event's Unix time. Some may already have been sent to
    /// the operator.
    pub(super) events: Vec<(u64, Alert)>,
    /// The validators to check for a change of status, such as an activation or exit, that needs an alert. Empty while such alerts are
    /// suppressed, such as when the cluster is down.
    pub(super) validators: &'a [ValidatorSummary],
    pub(super) own_exits: BTreeSet<GroupKey>,
    /// The names of the nodes, in the operators' order. Empty while the node starts.
    pub(super) peer_names: &'a [String],
    pub(super) margin: Option<String>,
    /// The last slot in which this node itself could not do its duties, for example because its beacon node was down. Up to that slot, its
    /// record of what its peers did may be incomplete.
    pub(super) blind_until: Slot,
    pub(super) is_working: bool,
}

/// A current problem, and the rules for alerting about it.
#[derive(Clone, Debug)]
pub(super) struct Concern {
    pub(super) alert: Alert,
    /// The title of the alert sent when the problem is resolved. If empty, no such alert is sent.
    pub(super) ending: String,
    pub(super) debounce_s: u64,
    /// The names of the problem's causes, if it can have several. A new cause triggers the alert again.
    pub(super) causes: BTreeSet<String>,
    /// Whether this alert is about a peer that is online but cannot sign. If so, the alert is resolved only once that peer can sign again,
    /// and a restart or reconnection is not enough.
    pub(super) is_of_running_peer: bool,
}

impl Concern {
    fn new(key: &str, level: Level, title: &str, help: &str, ending: &str) -> Concern {
        let (key, title, help) = (key.to_owned(), title.to_owned(), help.to_owned());
        let alert = Alert { key, state: State::Begun, level, title, help };
        Concern {
            alert,
            ending: ending.to_owned(),
            debounce_s: DEBOUNCE_S,
            causes: BTreeSet::new(),
            is_of_running_peer: false,
        }
    }

    fn after(self, debounce_s: u64) -> Concern {
        Concern { debounce_s, ..self }
    }
}

impl<'a> Situation<'a> {
    /// Returns the problems to alert on while the node is still starting and has not connected to its peers. The only possible one is an
    /// unreachable beacon node.
    pub(super) fn starting(has_beacon_node: bool) -> Situation<'a> {
        let waits = (!has_beacon_node).then(|| own_node(&in_general(Readiness::BeaconNodeDown).sentences()));
        Situation { concerns: waits.into_iter().collect(), ..Situation::default() }
    }

    pub(super) fn of(mut sources: Sources<'a>) -> Situation<'a> {
        make_inert(&mut sources.facts);
        let facts = &sources.facts;
        let verdict = diagnose(facts);
        let is_able = verdict.nodes.get(facts.me).is_some_and(|node| node.state == NodeState::Able);
        let blind_until = if is_able { sources.blind_until } else { sources.slot };
        let seen = |tallies: &[Tally]| tallies.partition_point(|tally| tally.slot > blind_until);
        let mut concerns: Vec<Concern> = verdict
            .problems
            .iter()
            .chain(verdict.tasks.iter())
            .filter_map(|finding| concern(finding, &verdict, &sources))
            .collect();
        concerns.extend(long_starts(&verdict, &sources));
        // Having too few nodes is reported as one problem, regardless of which duties it costs.
        if verdict.margin.able >= verdict.margin.needed {
            concerns.extend(losses(facts, blind_until).map(lasting_loss));
        }
        concerns.extend(fork_readiness(&verdict, facts));
        let approvals = verdict.tasks.iter().filter(|task| task.key == Subject::Approval);
        concerns
            .extend(facts.changes.iter().filter(|change| change.waits_for_me).zip(approvals).map(approval));

        let mut events = sources.earnings.map_or_else(Vec::new, |summary| paid_blocks(summary, facts));
        events.extend(
            facts.blocks[..seen(&facts.blocks)].iter().filter_map(|block| seen_block(block, &sources)),
        );
        events.extend(sources.fees.iter().filter_map(lost_fee));

        let of_concerns =
            concerns.iter_mut().flat_map(|it| [&mut it.alert.title, &mut it.alert.help, &mut it.ending]);
        for text in of_concerns.chain(events.iter_mut().map(|(_, alert)| &mut alert.help)) {
            *text = facts.roster.nicknames_first(text);
        }

        Situation {
            concerns,
            knows_earnings: sources.earnings.is_some(),
            events,
            // A positive validator alert must not look like the end of a cluster outage.
            validators: if verdict.state == ClusterState::Stopped { &[] } else { sources.validators },
            own_exits: sources.own_exits,
            peer_names: sources.peer_names,
            margin: Some(verdict.margin.text.clone()),
            blind_until,
            is_working: verdict.is_working,
            diagnosis: Some((sources.facts, verdict)),
        }
    }

    /// Whether there is positive evidence that the problem in alert `key` is over, for example that an offline peer is connected again.
    ///
    /// Set `is_of_running_peer` if the alert is about a peer that was online but could not sign. A connection then proves nothing, so the
    /// function also requires evidence that the peer can sign.
    pub(super) fn proves_end_of(&self, key: &str, is_of_running_peer: bool) -> bool {
        let Some((facts, verdict)) = &self.diagnosis else { return false };
        let subject = if key == START { Subject::NotReady } else { Subject::from(key.to_owned()) };

        is_proven_over(subject, facts, verdict)
            && match subject {
                Subject::Peer(position) if is_of_running_peer => is_proven_able(position, facts, verdict),
                Subject::Rewards => self.knows_earnings,
                _ => true,
            }
    }
}

/// Sanitises the strings in `facts` that come from peers and beacon nodes, so that a chat app that shows an alert finds no mention, link or
/// command in them.
fn make_inert(facts: &mut Facts) {
    let operators = facts.nodes.iter_mut().map(|node| &mut node.operator);
    let of_changes = facts
        .changes
        .iter_mut()
        .flat_map(|change| [&mut change.title, &mut change.author].into_iter().chain(&mut change.missing));
    let away = facts.blocks.iter_mut().filter_map(|block| block.away.as_mut());
    let away_before = facts.failures.iter_mut().filter_map(|failure| match &mut failure.fault {
        Fault::Missed(Miss::NodesAway(names)) => Some(names),
        _ => None,
    });
    let refusals = facts.fork_gaps.iter_mut().filter_map(|gap| match gap {
        Gap::BuilderRefusesPreferences(.., reason) | Gap::BeaconNodeRefusesPreferences(_, reason) => {
            Some(reason)
        }
        _ => None,
    });

    let of_duties = away.chain(away_before).chain(refusals);
    for text in operators.chain(facts.degradations.values_mut()).chain(of_changes).chain(of_duties) {
        *text = inert(text);
    }
}

fn own_node(help: &str) -> Concern {
    Concern::new(
        OWN_NODE,
        Level::Wrong,
        "This node cannot perform its duties",
        help,
        "This node is working again",
    )
}

fn epoch_s(spec: &Spec) -> u64 {
    spec.slots_per_epoch * spec.slot_duration_ms / 1_000
}

/// Returns up to two alerts about a slow start: that this node takes too long to start signing, and that the cluster waits too long for
/// enough nodes to start.
///
/// The cluster's alert has the same identifier (`Alert::key`) as the alert for an outage. If nodes restart during an outage, the outage
/// alert therefore stays open until they sign again. With separate identifiers, the outage would be reported as resolved too early.
fn long_starts(verdict: &Verdict, Sources { facts, spec, .. }: &Sources) -> Vec<Concern> {
    let debounce_s = START_EPOCHS * epoch_s(spec);
    let mut concerns = Vec::new();
    if facts.wait.is_some() {
        let concern = own_node(&explain(facts).sentences()).after(debounce_s);
        concerns.push(Concern { alert: Alert { key: START.to_owned(), ..concern.alert }, ..concern });
    }
    if verdict.margin.able < verdict.margin.needed
        && !verdict.has(Subject::Standstill)
        && facts.readiness != Readiness::Brake
        && !facts.is_fork_unsupported()
    {
        let (key, title) =
            (String::from(Subject::Standstill), "The cluster is still waiting for nodes to start");
        let help = "Ask their operators to run `phalanx status`.";
        concerns.push(Concern::new(&key, Level::Wrong, title, help, ENOUGH_NODES).after(debounce_s));
    }
    concerns
}

fn concern(finding: &Finding, verdict: &Verdict, Sources { facts, spec, .. }: &Sources) -> Option<Concern> {
    let epoch_s = epoch_s(spec);
    let help = match finding.key {
        // The outage alert's own help text says whom to contact.
        Subject::Peer(_) | Subject::PeerSigning(_) if verdict.has(Subject::Standstill) => String::new(),
        // The titles of these say too little about their cost.
        Subject::Degradation(_)
        | Subject::Risk(_)
        | Subject::Disk
        | Subject::Finality
        | Subject::Fork
        | Subject::ForkSchedule
        | Subject::TwoClientRule => format!("{} {}", finding.consequence, finding.help),
        _ => finding.help.clone(),
    };
    let with = |key: &str, ending: &str| Concern::new(key, finding.level, &finding.title, &help, ending);
    let own_as = |key: String| {
        let concern = own_node(&finding.help);
        Concern { alert: Alert { key, ..concern.alert }, ..concern }
    };
    let key = String::from(finding.key);
    let operator = |position: usize| capitalized(&facts.nodes[position].operator);
    Some(match (finding.key, facts.readiness) {
        (Subject::Brake, _) => {
            with(&key, "The slashing brake was released, so this node can sign again").after(0)
        }
        (Subject::Slashed, _) => with(&format!("{key}/{}", facts.slashed), "").after(0),
        (Subject::OwnLock, _) => with(&key, "This node's cluster lock matches its peers' again"),
        (Subject::SharesEnd, _) => with(&key, "This node's key shares are no longer set to expire"),
        (Subject::Standstill, _) => with(&key, ENOUGH_NODES),
        // These waits belong to a start, and may still end by themselves.
        (Subject::NotReady, Readiness::LedgerUnwitnessed | Readiness::DoppelgangerCheck) => {
            own_as(START.to_owned()).after(START_EPOCHS * epoch_s)
        }
        (Subject::NotReady, Readiness::ValidatorClientSilent | Readiness::KeysMissing) => {
            own_as(Subject::PeerSigning(facts.me).into())
        }
        (Subject::NotReady, _) => own_node(&finding.help),
        (Subject::Split, _) => with(&key, "The beacon nodes agree again"),
        (Subject::Peer(position), _) => {
            let is_planned = facts.nodes[position].may_be_restarting && !verdict.has(Subject::Standstill);
            let grace_s = if is_planned { CLEAN_RESTART_SLOTS * spec.slot_duration_ms / 1_000 } else { 0 };
            let is_offline =
                matches!(verdict.nodes[position].state, NodeState::Disconnected | NodeState::Silent);

            let concern =
                with(&key, &format!("{} is back online", operator(position))).after(DEBOUNCE_S + grace_s);
            Concern { is_of_running_peer: !is_offline, ..concern }
        }
        // A peer that has just started may have been taken for a settled one: its clock or its program may hide its start.
        (Subject::PeerSigning(position), _) => {
            with(&key, &format!("{} is signing again", operator(position))).after(2 * epoch_s)
        }
        (Subject::Relayed | Subject::Relaying, _) => {
            with(&key, "The nodes have redundant connections again").after(2 * epoch_s)
        }
        // A missed block and a lost fee are reported as events. Blocks may arrive late across the whole network, so only their cost is
        // reported.
        (Subject::Duties | Subject::Loss(DutyKind::Proposer) | Subject::Fees | Subject::LateHeads, _) => {
            return None;
        }
        // `lasting_loss` reports an ongoing loss, as far as this node has seen it.
        (Subject::Loss(_), _) if finding.failed_slot.is_none() => return None,
        // The alert for the missed block already includes this help text.
        (Subject::Building(_) | Subject::Publishing(_) | Subject::Unsigned(_), _)
            if is_of_missed_block(finding, facts) =>
        {
            return None;
        }
        (
            Subject::Loss(_)
            | Subject::Building(_)
            | Subject::Publishing(_)
            | Subject::Unsigned(_)
            | Subject::Bids,
            _,
        ) => with(&key, &format!("Resolved: {}", finding.title)),
        // A problem with the only beacon node is also this node's problem, so it is reported only once.
        (Subject::BeaconNode(_), _) if facts.beacon_nodes.len() == 1 => {
            with(OWN_NODE, "This node is working again")
        }
        (Subject::BeaconNode(position), _) => {
            let mut concern =
                with(&key, &format!("Beacon node {} is healthy again", facts.beacon_nodes[position].0));
            // The peer count may arrive after the first alert, and changes the advice.
            if facts.isolation.positions.contains(&position) {
                concern.causes.insert("no_peers".to_owned());
            }
            concern
        }
        (Subject::Degradation(Degradation::Events(_)), _) => with(&key, "Receiving beacon node events again"),
        (Subject::Degradation(Degradation::FeeRecipients(_)), _) => {
            with(&key, "The beacon node is accepting the fee recipients again")
        }
        (Subject::Degradation(Degradation::BlockSearch), _) => {
            with(&key, "The block search is working again")
        }
        (Subject::Degradation(Degradation::Registrations), _) => {
            with(&key, "Builder registrations are being accepted again")
        }
        (Subject::BuilderSetting, _) => with(&key, "This node's builder setting is OK again").after(epoch_s),
        (Subject::RemovedValidator, _) => with(&key, "No removed validator is missing its duties any more"),
        (Subject::PqKeyFiles, _) => with(&key, "The post-quantum keys are available again"),
        (Subject::PqKeyLife, _) => with(&key, "Every post-quantum key has enough signatures"),
        (Subject::PqRegistration, _) => {
            with(&key, "Every validator has registered this cluster's post-quantum key")
        }
        (Subject::PqKeys, _) => with(&key, ""),
        (Subject::Disk, _) => with(&key, "Disk space is sufficient again"),
        (Subject::Stall, _) => with(&key, "The beacon nodes are receiving blocks again"),
        (Subject::Finality, _) => with(&key, "The chain is finalizing again"),
        (Subject::TwoClientRule, _) => {
            with(&key, "The two-client rule is no longer blocking any node").after(epoch_s)
        }
        // The accounts show the end of a stop up to three epochs late.
        (Subject::Rewards, _) => with(&key, "").after(4 * epoch_s),
        (Subject::Exit, _) => with(&key, "").after(epoch_s),
        // Only the operator can resolve this, so the resolution is not reported.
        (Subject::Backup, _) => with(&key, "").after(3_600),
        (Subject::Permissions, _) => with(&key, "Other users can no longer read this node's secrets"),
        (Subject::ClientRestart, _) => with(&key, ""),
        (Subject::ProposerConfig, _) => with(&key, "The proposer config matches the cluster again"),
        // A message about a failing receiver would mostly go to that receiver.
        (
            Subject::Risk(Risk::AlertUndelivered(_))
            | Subject::Deposit
            | Subject::Settings
            | Subject::SyncCommittee
            | Subject::DoppelgangerCheck
            | Subject::RemovedShares
            | Subject::Unknown,
            _,
        ) => return None,
        // Nothing can prove that this is resolved, so its expiry is not reported.
        (Subject::Risk(Risk::SecondSigner) | Subject::GasLimit, _) => with(&key, ""),
        (Subject::Risk(_), _) => with(&key, &format!("Resolved: {}", finding.title)),
        // Only `phalanx check` has these.
        (Subject::Probe | Subject::Untested | Subject::Starting | Subject::Stopped, _) => return None,
        // `fork_readiness` and `approval` make the alerts of these.
        (Subject::ForkReadiness | Subject::Approval, _) => return None,
        (Subject::Fork, _) => {
            let mut concern = with(&key, "This release supports all scheduled forks");
            // The warning is sent again when the fork begins, and for each further fork.
            concern.causes.extend(facts.forks.unsupported.iter().map(|it| it.fork.name.clone()));
            if facts.is_fork_unsupported() {
                concern.causes.insert("active".to_owned());
            }
            concern
        }
        (Subject::ForkSchedule, _) => with(&key, "The beacon nodes agree on the fork schedule again"),
        (Subject::LidoFees, _) => with(&key, "All Lido validators have the correct fee recipient again"),
    })
}

/// Whether `failure`, such as a signer's error, happened in a slot in which the cluster missed a block. Does not check that the failure
/// caused the miss.
///
/// This searches `facts` rather than the list of current problems, which omits missed blocks while the cluster is down.
fn is_of_missed_block(failure: &Finding, facts: &Facts) -> bool {
    remembered(facts).iter().any(|other| {
        other.key == Subject::Loss(DutyKind::Proposer) && other.failed_slot == failure.failed_slot
    })
}

fn lasting_loss(loss: Loss) -> Concern {
    let Finding { key, level, title, help, .. } = of_loss(&loss);
    Concern::new(key.name(), level, &title, &help, &format!("{} are succeeding again", loss.rule.what))
}

/// Combines all problems with the cluster's readiness for the forks into one alert. The alert is sent again whenever another
/// requirement turns out to be unmet or untested.
fn fork_readiness(verdict: &Verdict, facts: &Facts) -> Option<Concern> {
    let findings: Vec<&Finding> =
        verdict.problems.iter().filter(|problem| problem.key == Subject::ForkReadiness).collect();
    let fixes: Vec<&str> = findings.iter().map(|finding| finding.help.as_str()).collect();
    let Finding { key, level, title, .. } = findings.first()?;
    let concern = Concern::new(
        key.name(),
        *level,
        title,
        &fixes.join(" "),
        "No remaining problems found for the scheduled forks",
    );
    Some(Concern { causes: gap_names(facts), ..concern })
}

/// Builds the alert for a cluster change that awaits this operator's approval. No message is sent when the alert clears, because that is
/// usually the result of the operator's own decision.
fn approval((change, task): (&Change, &Finding)) -> Concern {
    let help = format!("Suggested by {}. {}", change.author, task.step);
    Concern::new(&format!("change/{}", change.id), task.level, &task.title, &help, "").after(0)
}

/// Builds the alert for a proposed or missed block. The node can learn of the block from its own duties or from the beacon node's rewards
/// data. Both produce the same alert key, so only the first is reported.
impl Situation<'_> {
    /// Whether the validator's status on chain (its `stage`) deserves an alert. A status that results from the operator's own deposit or
    /// exit does not. Neither does a slashing, which has its own alert.
    pub(super) fn is_noteworthy(&self, validator: &ValidatorSummary) -> bool {
        match validator.stage {
            Stage::Unknown | Stage::Queued | Stage::Activating | Stage::Slashed => false,
            Stage::Exiting => !self.own_exits.contains(&validator.key),
            Stage::Unpaid | Stage::Underpaid | Stage::Active | Stage::Exited | Stage::Withdrawn => true,
        }
    }
}

/// Builds the alert that these validators have a new status on chain, such as active or exited. The status is taken from the first
/// validator.
pub(super) fn new_stage(validators: &[&ValidatorSummary]) -> Option<Alert> {
    let first = validators.first()?;
    let subject = match (validators.len(), first.index) {
        (1, Some(index)) => format!("Validator {index} is"),
        (1, None) => format!("Validator {:.12}… is", first.key.to_string()),
        (number, _) => format!("{} are", count(number, "validator")),
    };
    let stage = first.stage.name();
    let is_unpaid = matches!(first.stage, Stage::Unpaid | Stage::Underpaid);
    Some(Alert {
        key: format!("stage/{stage}/{}", first.key),
        state: State::Event,
        level: if is_unpaid { Level::Poor } else { Level::Good },
        title: format!("{subject} now {}", first.stage.label()),
        help: "Run `phalanx validators` to see what happens next, and when.".to_owned(),
    })
}
