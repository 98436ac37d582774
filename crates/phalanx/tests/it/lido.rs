//! Every command that sets or shows the addresses of a Lido validator applies Lido's rules.

use std::path::Path;

use crate::program::{Said, finish, phalanx};

const REWARDS: &str = "0x9b108015fe433F173696Af3Aa0CF7CDb3E104258";
const VAULT: &str = "0x4473dCDDbf77679A643BdB654dbd86D67F8d32f2";
const OTHER: &str = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";
const WARNING: &str = "is wrong for a Lido validator";

fn run(place: &Path, line: &str) -> Said {
    let line = line.replace("STAKE", "--withdrawal-addresses").replace("FEES", "--fee-recipient-addresses");
    finish(phalanx().current_dir(place).args(line.split(' ')))
}

fn warns(said: &Said) -> bool {
    said.stdout.contains(WARNING) || said.stderr.contains(WARNING)
}

#[test]
fn a_new_lido_cluster_needs_a_fee_recipient_and_the_vaults_of_its_own_network() {
    let place = tempfile::tempdir().expect("a directory");
    let run = |line: String| run(place.path(), &line);
    let up = "up --new --beacon-node http://127.0.0.1:1 --p2p-port-mapping false --network";

    run(format!("{up} hoodi STAKE {VAULT}")).refused(&["Lido validators need a fee recipient", REWARDS]);
    run(format!("{up} hoodi --num-validators 2 STAKE {OTHER},{VAULT}"))
        .refused(&[&format!("{OTHER},{REWARDS}")]);
    run(format!("create cluster --network mainnet --cluster-dir c STAKE {VAULT} FEES {OTHER}"))
        .refused(&["a Lido vault on hoodi, not on this network"]);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_wrong_fee_recipient_is_reported_until_it_is_changed() {
    let place = tempfile::tempdir().expect("a directory");
    let run = |line: &str| run(place.path(), line);
    let create = "create cluster --network hoodi --insecure-keys --cluster-dir";
    let reports = || {
        let check = run("check --data-dir c/node0 --beacon-node http://127.0.0.1:1");
        let shown = ["cluster show", "cluster verify", "fee-recipient list"]
            .map(|command| warns(&run(&format!("{command} --data-dir c/node0")).well()));
        (check.stdout.contains(&format!("`phalanx suggest fee-recipient {REWARDS}`")), shown)
    };

    let ordinary = run(&format!("{create} ordinary STAKE {OTHER} FEES {OTHER}")).well();
    assert!(!ordinary.stdout.contains("Lido") && !ordinary.stderr.contains("Lido"));
    assert!(warns(&run(&format!("{create} c STAKE {VAULT} FEES {VAULT}")).well()));
    assert_eq!(reports(), (true, [true; 3]));

    run("suggest validators 1 --data-dir c/node0 --yes").refused(&["is wrong for Lido validators", REWARDS]);
    let sign = "fee-recipient sign --all --yes --data-dir c/node0 --fee-recipient";
    assert!(warns(&run(&format!("{sign} {OTHER} --output wrong")).well()));
    assert!(!warns(&run(&format!("{sign} {REWARDS} --output 0")).well()));
    for node in [1, 2] {
        run(&format!("fee-recipient sign 0 --yes --data-dir c/node{node} --output {node}")).well();
    }
    run("fee-recipient apply 0 1 2 --data-dir c/node0").well();
    assert_eq!(reports(), (false, [false; 3]));
}
