//! What a cluster of a size tolerates. Every choice of a size is worded here.

use cluster::Definition;

/// Says how many nodes may fail, and how many may lie. The sentences have no last full stop.
pub fn tolerance(nodes: usize, threshold: usize) -> String {
    // The nodes first agree on what to sign, so they need a quorum even if fewer can make a signature.
    let may_fail = match nodes.saturating_sub(threshold.max(qbft::quorum(nodes))) {
        0 => "none may fail".to_owned(),
        spare => format!("{spare} may fail"),
    };

    match qbft::faults(nodes) {
        _ if nodes == 1 => {
            "The only node may not fail, and its operator alone can get the validators slashed".to_owned()
        }
        0 => format!(
            "Of {nodes} nodes, {may_fail} and none may lie: a single dishonest operator can get the validators slashed. It takes 4 \
             nodes to tolerate one"
        ),
        liars => format!("Of {nodes} nodes, {may_fail}, and {liars} may lie without causing a slashing"),
    }
}

/// The same for the cluster of a definition.
pub fn tolerance_of(definition: &Definition) -> String {
    tolerance(definition.operators.len(), definition.threshold as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_size_says_how_many_may_fail_and_how_many_may_lie() {
        assert_eq!(tolerance(4, 3), "Of 4 nodes, 1 may fail, and 1 may lie without causing a slashing");
        assert_eq!(tolerance(6, 4), "Of 6 nodes, 2 may fail, and 1 may lie without causing a slashing");
        assert_eq!(tolerance(7, 7), "Of 7 nodes, none may fail, and 2 may lie without causing a slashing");
        assert!(
            tolerance(3, 2)
                .starts_with("Of 3 nodes, 1 may fail and none may lie: a single dishonest operator can get")
        );
        assert!(
            tolerance(2, 2).starts_with("Of 2 nodes, none may fail and none may lie: a single dishonest")
        );
        assert!(tolerance(1, 1).contains("its operator alone can get the validators slashed"));
    }
}
