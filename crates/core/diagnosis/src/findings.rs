//! Derives the findings from the facts, and puts them in order.

mod beacon_nodes;
pub(crate) mod bottleneck;
mod failures;
mod gloas;
mod income;
mod lido;
mod own_node;
mod peers;
mod permissions;
mod proposer_config;
mod risks;
mod tasks;

pub use self::beacon_nodes::fork_dissent_text;
pub use self::failures::remembered;
pub(crate) use self::gloas::fork_readiness;
pub use self::gloas::gap_names;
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

/// What is wrong, the costliest first: a slashing, a stop, a lost margin, lost rewards, lost fees, and then what may cost something later.
/// A cause comes before the duties that it loses. Remembered failures come last, because they may be months old.
pub(crate) fn troubles(facts: &Facts, nodes: &Nodes) -> Vec<Finding> {
    let mut troubles = Vec::new();
    troubles.extend(own_node::brake(facts));
    troubles.extend(own_node::slashed(facts));
    troubles.extend(risks::of_slashing(facts));
    troubles.extend(own_node::shares_end(facts));
    troubles.extend(own_node::outdated_lock(facts));
    troubles.extend(peers::standstill(facts, nodes));
    troubles.extend(own_node::not_ready(facts, nodes));
    troubles.extend(beacon_nodes::liveness(facts, nodes));
    troubles.extend(beacon_nodes::split(facts));
    troubles.extend(beacon_nodes::two_client_rule(facts));
    troubles.extend(risks::disk(facts));
    troubles.extend(peers::failed(facts, nodes));
    troubles.extend(beacon_nodes::unhealthy(facts));
    // On a small test chain, a cluster that stands still is itself why blocks are missing.
    if nodes.able >= facts.needed {
        troubles.extend(beacon_nodes::stall(facts));
    }
    troubles.extend(beacon_nodes::no_finality(facts));
    troubles.extend(income::missed_duties(facts, nodes));
    troubles.extend(beacon_nodes::late_heads(facts));
    troubles.extend(income::poor_rewards(facts, nodes));
    troubles.extend(facts.lido.wrong_fees.as_ref().map(of_lido_fees));
    troubles.extend(income::broken_trust(facts));
    troubles.extend(beacon_nodes::degradations(facts));
    troubles.extend(income::builders_off(facts));
    troubles.extend(income::builder_setting(facts));
    troubles.extend(bottleneck::finding(facts, nodes));
    troubles.extend(own_node::fork_ahead(facts));
    troubles.extend(beacon_nodes::fork_schedule(facts));
    troubles.extend(proposer_config::problem(facts));
    troubles.extend(gloas::findings(facts));
    troubles.extend(risks::others(facts));
    troubles.extend(risks::exits(facts));
    troubles.extend(failures::shown(facts, nodes));
    troubles.sort_by_key(|trouble| trouble.level != Level::Wrong);

    drop_what_a_stop_explains(&mut troubles, facts, nodes);
    for trouble in &mut troubles {
        tasks::defer_to_open_suggestion(trouble, facts);
    }
    troubles
}

fn drop_what_a_stop_explains(troubles: &mut Vec<Finding>, facts: &Facts, nodes: &Nodes) {
    // The cluster has gone on without these key shares, so what this node sees of its peers says nothing.
    if facts.readiness == Readiness::SharesExpired || facts.shares.is_fetching() {
        troubles
            .retain(|trouble| matches!(trouble.key, Subject::Slashed | Subject::NotReady | Subject::Disk));
    }
    // The peers have stopped for the same reason, and that needs no repair. Whatever else is wrong still does.
    if facts.readiness == Readiness::Brake {
        troubles.retain(|trouble| match trouble.key {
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
