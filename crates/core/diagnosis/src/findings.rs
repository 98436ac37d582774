//! Turns a snapshot of the node's and the cluster's state (`Facts`) into the problems to show to the operator (`Finding`). The most severe
//! problems come first.

mod beacon_nodes;
pub(crate) mod bottleneck;
mod failures;
mod forks;
mod income;
mod lido;
mod own_node;
mod peers;
mod permissions;
mod pq_keys;
mod proposer_config;
mod removed;
mod risks;
mod tasks;

pub use self::beacon_nodes::fork_dissent_text;
pub use self::failures::remembered;
pub use self::forks::gap_names;
pub(crate) use self::forks::{fork_doubt, fork_readiness};
pub use self::income::of_loss;
pub(crate) use self::income::sum;
pub use self::lido::of_lido_fees;
pub use self::permissions::of_exposed_secrets;
pub use self::proposer_config::of_proposer_config;
pub use self::tasks::backup_advice;
pub(crate) use self::tasks::tasks;
use crate::facts::Facts;
use crate::nodes::Nodes;
use crate::readiness::Readiness;
use crate::status::{Finding, Level, NodeState, Subject};

/// Returns all problems, costliest first: slashing, stopped signing, lost fault tolerance, lost rewards, lost fees, and then future risks.
/// A cause comes before the missed duties that result from it. Past failures that were never cleared come last, because they may be months
/// old.
pub(crate) fn problems(facts: &Facts, nodes: &Nodes) -> Vec<Finding> {
    let mut problems = Vec::new();
    problems.extend(own_node::brake(facts));
    problems.extend(own_node::slashed(facts));
    problems.extend(risks::of_slashing(facts));
    problems.extend(forks::unsupported(facts, nodes).filter(|_| facts.is_fork_unsupported()));
    problems.extend(own_node::shares_end(facts));
    problems.extend(own_node::outdated_lock(facts));
    problems.extend(peers::standstill(facts, nodes));
    problems.extend(own_node::not_ready(facts, nodes));
    problems.extend(beacon_nodes::block_search(facts, nodes));
    problems.extend(beacon_nodes::split(facts));
    problems.extend(beacon_nodes::two_client_rule(facts));
    problems.extend(risks::disk(facts));
    problems.extend(peers::failed(facts, nodes));
    problems.extend(beacon_nodes::unhealthy(facts));
    // On a small test chain, a cluster that stands still is itself why blocks are missing.
    if nodes.able >= facts.needed {
        problems.extend(beacon_nodes::stall(facts));
    }
    problems.extend(beacon_nodes::no_finality(facts));
    problems.extend(income::missed_duties(facts, nodes));
    problems.extend(beacon_nodes::late_heads(facts));
    problems.extend(income::poor_rewards(facts, nodes));
    problems.extend(removed::silent(facts));
    problems.extend(pq_keys::problems(facts));
    problems.extend(facts.lido.wrong_fees.as_ref().map(of_lido_fees));
    problems.extend(income::broken_trust(facts));
    problems.extend(beacon_nodes::degradations(facts));
    problems.extend(income::builders_off(facts));
    problems.extend(income::builder_setting(facts));
    problems.extend(bottleneck::finding(facts, nodes));
    problems.extend(forks::unsupported(facts, nodes).filter(|_| !facts.is_fork_unsupported()));
    problems.extend(beacon_nodes::fork_schedule(facts));
    problems.extend(proposer_config::problem(facts));
    problems.extend(forks::findings(facts));
    problems.extend(risks::others(facts));
    problems.extend(risks::exits(facts));
    problems.extend(failures::shown(facts, nodes));
    problems.sort_by_key(|finding| finding.level != Level::Wrong);

    drop_what_a_stop_explains(&mut problems, facts, nodes);
    for finding in &mut problems {
        tasks::defer_to_open_suggestion(finding, facts);
    }
    problems
}

fn drop_what_a_stop_explains(problems: &mut Vec<Finding>, facts: &Facts, nodes: &Nodes) {
    // The cluster has gone on without these key shares, so what this node sees of its peers says nothing.
    if facts.readiness == Readiness::SharesExpired || facts.shares.is_fetching() {
        problems.retain(|finding| {
            matches!(finding.key, Subject::Slashed | Subject::NotReady | Subject::Disk | Subject::Fork)
        });
    }
    // The node can judge neither the chain nor its peers' work. What threatens the stake or the node's files still counts.
    if facts.is_fork_unsupported() {
        let threats: Vec<Finding> = risks::of_slashing(facts).collect();
        problems.retain(|finding| match finding.key {
            Subject::Fork | Subject::Brake | Subject::Slashed | Subject::Disk | Subject::ForkSchedule => true,
            Subject::NotReady => facts.readiness == Readiness::SharesExpired,
            _ => threats.contains(finding),
        });
    }
    // The peers have stopped for the same reason, and that needs no repair. Whatever else is wrong still does.
    if facts.readiness == Readiness::Brake {
        problems.retain(|finding| match finding.key {
            Subject::Standstill
            | Subject::NotReady
            | Subject::Duties
            | Subject::Loss(_)
            | Subject::PeerSigning(_) => false,
            Subject::Peer(position) => nodes.all[position].state != NodeState::Unable,
            _ => true,
        });
    }
}
