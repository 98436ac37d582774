//! The slashing ledger, as a starting node would find it.

use cluster::Lock;
use diagnosis::Readiness;
use eth::Spec;
use store::ledger_setup;

use super::running::RunningNode;
use super::{Config, Finding, Verdict};

const SUBJECT: &str = "slashing ledger";

pub(super) fn check(
    config: &Config,
    lock: &Lock,
    spec: Option<&Spec>,
    node: Option<&RunningNode>,
) -> Finding {
    for state in [Readiness::LedgerClosed, Readiness::SharesExpired] {
        if node.is_some_and(|node| node.is(state)) {
            return Finding::new(SUBJECT, Verdict::Wrong, state.text());
        }
    }
    let path = config.files.data.ledger();
    let network = spec.map(|spec| spec.genesis.genesis_validators_root);
    let tried = ledger_setup::try_ledger(&config.files.data, lock, network);
    Finding::of(SUBJECT, tried, |()| match (path.exists(), path.display(), spec) {
        (false, ..) => "the first start creates it from the declared history".to_owned(),
        (true, name, Some(_)) => format!("{name} is intact, and is of this cluster and network"),
        (true, name, None) => {
            format!(
                "{name} is intact, and is of this cluster; its network can be told when a beacon node answers"
            )
        }
    })
}
