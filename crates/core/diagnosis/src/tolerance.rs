//! Describes the fault tolerance of a cluster of a given size. This wording is used wherever an operator chooses a size.

use cluster::Definition;
use cluster::words::count;

/// Describes how many offline and malicious nodes a cluster tolerates. The text has no final full stop.
pub fn tolerance(nodes: usize, threshold: usize) -> String {
    // The nodes first agree on what to sign, so they need a quorum even if fewer can make a signature.
    let offline = nodes.saturating_sub(threshold.max(qbft::quorum(nodes)));
    let tolerated = if offline == 0 { "no offline nodes".to_owned() } else { count(offline, "offline node") };

    match qbft::faults(nodes) {
        _ if nodes == 1 => {
            "A single node has no fault tolerance, and its operator alone can get the validators slashed"
                .to_owned()
        }
        0 => format!(
            "A cluster of {nodes} tolerates {tolerated} and no malicious nodes: a single dishonest operator can get the validators \
             slashed. It takes 4 nodes to tolerate one"
        ),
        malicious => format!(
            "A cluster of {nodes} tolerates {tolerated}, and is safe from slashing with up to {}",
            count(malicious, "malicious node")
        ),
    }
}

pub fn tolerance_of(definition: &Definition) -> String {
    tolerance(definition.operators.len(), definition.threshold as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_size_says_how_many_may_fail_and_how_many_may_lie() {
        assert_eq!(
            tolerance(4, 3),
            "A cluster of 4 tolerates 1 offline node, and is safe from slashing with up to 1 malicious node"
        );
        assert_eq!(
            tolerance(6, 4),
            "A cluster of 6 tolerates 2 offline nodes, and is safe from slashing with up to 1 malicious node"
        );
        assert_eq!(
            tolerance(7, 7),
            "A cluster of 7 tolerates no offline nodes, and is safe from slashing with up to 2 malicious nodes"
        );
        assert!(
            tolerance(3, 2)
                .starts_with("A cluster of 3 tolerates 1 offline node and no malicious nodes: a single dishonest operator can get")
        );
        assert!(tolerance(2, 2).starts_with(
            "A cluster of 2 tolerates no offline nodes and no malicious nodes: a single dishonest"
        ));
        assert!(tolerance(1, 1).contains("its operator alone can get the validators slashed"));
    }
}
