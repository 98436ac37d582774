//! `phalanx fleet status`: queries all nodes concurrently, from this process.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;

use cluster::Roster;
use diagnosis::status::{self, Change, ChangeStage, Finding, NodeStatus, Party};
use eth::Root;
use serde::Deserialize;
use store::{DataDirectory, cluster_files, names};

use super::rows::{self, Cause, Level, Meaning, Row};
use crate::arguments::{FleetChoice, FleetFlags};
use crate::environment::runtime;
use crate::fleet::{Fleet, Member};
use crate::settings::fleet::monitoring_address;
use crate::terminal;

/// The timeout for a node's response. A hanging node must not delay the output for the others.
const TIMEOUT: Duration = Duration::from_millis(1_200);

/// The maximum size of a cluster lock file.
const LOCK_BYTES: usize = 256 << 20;

/// The few fields of a lock that the fleet commands need. Reading the whole lock takes seconds with thousands of validators.
#[derive(Clone, Copy, Deserialize)]
struct LockHead {
    lock_hash: Root,
    cluster_definition: DefinitionHead,
}

#[derive(Clone, Copy, Deserialize)]
struct DefinitionHead {
    threshold: usize,
}

/// One of the operator's nodes, with the monitoring address at which `phalanx fleet status` can query it.
#[derive(Clone, Copy)]
pub(super) struct Node {
    address: SocketAddr,
    lock: LockHead,
}

impl Node {
    /// Returns the operator's nodes in the clusters that `choice` names, or in all clusters if it names none. Each comes with a `Node` to
    /// query, or with a row for the status table that says why it cannot be queried.
    pub(super) fn all(choice: &FleetChoice) -> anyhow::Result<Vec<(Member, Result<Node, Row>)>> {
        let fleet = Fleet::open(&choice.fleet_dir)?;
        let ports = fleet.ports()?;
        let rejections = rows::rejections(&fleet.members(&[])?);
        let find = |member: Member| {
            let node = match rejections.get(&member.name) {
                Some(rejection) => Err(rejection.row()),
                None => {
                    Node::of(&member, monitoring_address(&member.directory, ports.get(&member.name).copied()))
                }
            };
            (member, node)
        };
        Ok(fleet.members(&choice.clusters)?.into_iter().map(find).collect())
    }

    fn of(member: &Member, address: Option<SocketAddr>) -> Result<Node, Row> {
        let path = member.directory.join(names::LOCK);
        if member.directory.join(".charon").exists() {
            return Err(Row::failed(
                "No node",
                "The node's files are in the .charon subdirectory. Stop the node and move them up one level",
            ));
        }
        if matches!(path.try_exists(), Ok(false)) && !member.directory.join(names::LEDGER).exists() {
            return Err(Row::failed(
                "Not set up",
                "Finish the setup with `phalanx up --data-dir NAME` or `phalanx fleet join`, or run `phalanx fleet remove NAME`",
            ));
        }
        let json = match cluster_files::read("cluster lock", &path, "Restore the node's backup", LOCK_BYTES) {
            Ok(json) => json,
            Err(store::Error::Read { cause, .. }) if cause.kind() == ErrorKind::PermissionDenied => {
                return Err(Row::failed(
                    "No access",
                    "This user cannot read the node's files. Run the command as the fleet's user",
                ));
            }
            Err(error) => return Err(Row::failed("Damaged", error.to_string())),
        };
        let lock: LockHead = cluster::text::from_json(&json).map_err(|_| {
            Row::failed("Damaged", "The cluster lock is corrupt. Get a copy from another operator")
        })?;
        if DataDirectory::at(&member.directory).node_state().has_left(lock.lock_hash) {
            let help =
                "You have left this cluster. Remove it from the fleet with `phalanx fleet remove NAME`";
            return Err(Row::new(Level::Poor, "Left", vec![help.to_owned()]));
        }
        let address = address
            .ok_or_else(|| Row::failed("No ports", "Run `phalanx fleet add NAME` and start the node"))?;
        Ok(Node { address, lock })
    }

    /// Fetches the node's status, both parsed and as raw JSON. Fails if a different node responds, meaning one that does not use the
    /// cluster lock found in this node's data directory.
    pub(super) async fn query(self) -> StatusResult {
        let requested = async {
            match setup::monitoring::fetch_status(self.address).await {
                Ok(json) => Ok(json),
                Err(setup::monitoring::Error::Waiting { .. }) => {
                    Err(match setup::monitoring::fetch_title(self.address).await {
                        Some(title) => Row::new(Level::Wrong, title, Vec::new()),
                        None => Row::failed(
                            "Not ready",
                            "The node is waiting for a beacon node. Check the beacon nodes",
                        ),
                    })
                }
                Err(_) => Err(Row::failed("Not running", "Start the node, or check its log")),
            }
        };
        let hangs = |_| {
            Row::failed(
                "Not responding",
                "The request timed out. Check the machine's load and the node's log",
            )
        };
        let json = tokio::time::timeout(TIMEOUT, requested).await.map_err(hangs)??;
        let status = NodeStatus::deserialize(&json).unwrap_or_default();
        if status.runs_lock(self.lock.lock_hash) {
            Ok((status, json))
        } else {
            Err(Row::failed(
                "Wrong node",
                format!("The node at {} is not running this directory's cluster lock", self.address),
            ))
        }
    }

    /// Returns true if a threshold of the other nodes can sign without this one.
    pub(super) fn can_be_spared(self, status: &NodeStatus) -> bool {
        let me = status.peers.iter().position(|peer| peer.is_me).unwrap_or(usize::MAX);
        status.verdict.can_spare(me) && status.verdict.margin.able > self.lock.cluster_definition.threshold
    }
}

/// The result of fetching a node's status. `Ok` holds the status, both parsed and as raw JSON. `Err` holds the node's row for the `phalanx
/// fleet` table, which explains the failure.
pub(super) type StatusResult = Result<(NodeStatus, serde_json::Value), Row>;

fn query_all(choice: &FleetChoice) -> anyhow::Result<Vec<(String, StatusResult)>> {
    let runtime = runtime()?;
    let mut requested = Vec::new();
    for (member, node) in Node::all(choice)? {
        requested.push((member.name, runtime.spawn(async move { node?.query().await })));
    }
    let mut responses = Vec::new();
    for (name, task) in requested {
        responses.push((name, runtime.block_on(task)?));
    }
    Ok(responses)
}

/// The statuses of the nodes that are running, by cluster.
pub(super) fn running(choice: &FleetChoice) -> anyhow::Result<BTreeMap<String, NodeStatus>> {
    let responses = query_all(choice)?.into_iter();
    Ok(responses.filter_map(|(name, response)| Some((name, response.ok()?.0))).collect())
}

pub(super) fn status(flags: &FleetFlags) -> anyhow::Result<ExitCode> {
    let mut rows = Vec::new();
    for (name, response) in query_all(&flags.choice)? {
        match response {
            Ok((status, details)) => rows.push((name, row(&status, details))),
            Err(failure) => rows.push((name, failure)),
        }
    }
    rows::show(rows, flags.json)
}

fn row(status: &NodeStatus, details: serde_json::Value) -> Row {
    let verdict = &status.verdict;
    let roster = status.roster();
    let mut causes: Vec<Cause> =
        verdict.problems.iter().map(|finding| of_finding(finding, status, &roster)).collect();
    let open = status.changes.iter().filter(|change| !change.is_closed);
    causes.extend(open.map(|change| of_change(change, status, &roster)));
    if status.backup_due.is_some() {
        causes.push("Backup needed. Run `phalanx fleet backup`.".to_owned().into());
    }
    let level = match verdict.level {
        _ if !status.verdict.is_working => Level::Wrong,
        status::Level::Wrong => Level::Wrong,
        status::Level::Good if causes.is_empty() => Level::Good,
        _ => Level::Poor,
    };
    let title = roster.by_person(if verdict.title.is_empty() { &status.ready.text } else { &verdict.title });
    Row { level, text: terminal::one_line(&title), causes, details }
}

fn of_finding(finding: &Finding, status: &NodeStatus, roster: &Roster) -> Cause {
    let mut text = roster.by_person(&format!("{}. {}", finding.title, finding.help));
    if finding.failed_slot.is_some() {
        text.push_str(" Add --data-dir with the cluster's directory.");
    }

    // The position of an operator or a beacon node differs between clusters.
    let whom = match finding.key.party() {
        Some(Party::Operator(position)) => roster.person(position),
        Some(Party::BeaconNode(position)) => {
            let own = status.beacon_nodes.as_ref().and_then(|nodes| nodes.own.get(position));
            own.map(|own| own.name.clone()).unwrap_or_default()
        }
        Some(Party::Endpoint(position)) => position.to_string(),
        None => String::new(),
    };
    // The step for a failed duty names its slot.
    let step = if finding.failed_slot.is_some() { String::new() } else { roster.by_person(&finding.step) };
    Cause { meaning: Meaning::Finding { kind: finding.key.name().to_owned(), whom, step }, text }
}

fn of_change(change: &Change, status: &NodeStatus, roster: &Roster) -> Cause {
    let title = roster.by_person(&change.title);
    let is_own = status.node.operator.as_ref() == Some(&change.author);
    let progress = if change.waits_for_me {
        " needs your approval. Run `phalanx fleet approve`".to_owned()
    } else if is_own && change.stage == ChangeStage::Collection {
        " has been approved. Run `phalanx fleet suggest exit-files` again to collect the files".to_owned()
    } else if change.stage == ChangeStage::Approvals {
        let mut missing: Vec<String> =
            change.missing.iter().map(|operator| roster.by_person(operator)).collect();
        missing.sort();
        format!(" is {}, waiting for {}", change.state, missing.join(", "))
    } else {
        format!(" is {}", roster.by_person(&change.state))
    };
    let text = format!("A suggestion to {title}{progress}.");
    // A title counts validators or builders, or else names the operators who leave.
    let action = if change.action.is_empty() { title } else { change.action.clone() };
    Cause { meaning: Meaning::Change { action, progress }, text }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The status of a cluster in which dara, at this position, is off and has not approved.
    fn without_dara(position: usize, validators: &str) -> Vec<Cause> {
        let label = |at: usize| match at {
            _ if at == position => format!("operator {at} (dara, key-{position})"),
            _ => format!("operator {at} (key-{at})"),
        };
        let json = json!({
            "peers": (0..4).map(|at| json!({ "name": format!("key-{at}"), "nickname": if at == position { "dara" } else { "" } })).collect::<Vec<_>>(),
            "verdict": { "troubles": [{
                "key": format!("node/{position}"),
                "title": format!("{} is offline", label(position)),
                "remedy": format!("Ask {} to check its node.", label(position)),
            }] },
            "changes": [{ "title": format!("exit {validators}"), "action": "exit validators", "state": "approved by 2 of 3 required",
                "stage": "approvals", "missing": [label(position)] }],
        });
        row(&NodeStatus::deserialize(&json).expect("it is a status"), json).causes
    }

    #[test]
    fn one_operator_is_one_cause_at_any_position_and_a_change_says_for_whom_it_waits() {
        let (one, other) = (without_dara(1, "1 validator"), without_dara(3, "20 validators"));
        assert_eq!(one[0].text, "dara is offline. Ask dara to check its node.");
        assert_eq!(
            one[1].text,
            "A suggestion to exit 1 validator is approved by 2 of 3 required, waiting for dara."
        );
        assert!(one.iter().zip(&other).all(|(one, other)| one.meaning == other.meaning));

        let status: NodeStatus =
            serde_json::from_value(json!({ "peers": [{ "nickname": "anna" }, { "nickname": "ben" }] }))
                .expect("a status");
        let meaning = |key, step: &str| {
            of_finding(
                &Finding { key, step: step.to_owned(), ..Finding::default() },
                &status,
                &status.roster(),
            )
            .meaning
        };
        assert_ne!(meaning(status::Subject::Peer(0), ""), meaning(status::Subject::Peer(1), ""));
        assert_ne!(
            meaning(status::Subject::NotReady, "Set the clock."),
            meaning(status::Subject::NotReady, "Free space.")
        );
    }
}
