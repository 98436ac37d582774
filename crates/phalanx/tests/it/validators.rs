//! `phalanx validators`: stages, and the transactions for a wallet.

use std::path::PathBuf;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::beacon_node::{BEHIND, start_with_queue, validator};
use crate::program::{ADDRESS, Running, Said, create, keys, phalanx, run};
use crate::web::{HttpResponse, serve};

const OWNER: &str = "0x00000000219ab540356cBB839Cbe05303d7705Fa";

/// A cluster with the validators 1000, which compounds, 1001, and one without a deposit.
struct Scene {
    _place: TempDir,
    node: PathBuf,
    keys: Vec<String>,
    validators: Vec<Value>,
}

impl Scene {
    fn new() -> Scene {
        let (place, cluster) = create(&["--num-validators=3"]);
        let node = cluster.join("node0");
        let keys: Vec<String> = (0..3).map(|position| keys(&node, position).0).collect();
        let active = |(index, key): (u64, &String)| validator(index, key, "active_ongoing", Some(0));
        let mut validators: Vec<Value> = (1_000..).zip(&keys[..2]).map(active).collect();
        validators[0]["balance"] = json!("40123456789");
        validators[0]["validator"]["withdrawal_credentials"] =
            json!(format!("0x02{}{}", "00".repeat(11), &ADDRESS[2..]));
        Scene { _place: place, node, keys, validators }
    }

    fn beacon_node(&self) -> String {
        start_with_queue(self.validators.clone(), Vec::new())
    }

    fn run_with(&self, beacon_nodes: &str, words: &str) -> Said {
        let flags = [format!("--data-dir={}", self.node.display()), format!("--beacon-node={beacon_nodes}")];
        run(format!("validators {words}").split_whitespace().map(str::to_owned).chain(flags))
    }

    fn run(&self, words: &str) -> Said {
        self.run_with(&self.beacon_node(), words)
    }
}

/// Starts a mock Hoodi execution client that returns `result` for every `eth_call`.
fn execution_node(result: String) -> String {
    let url = serve(move |request| {
        let result = if request.contains("eth_chainId") { "0x88bb0" } else { &result };
        HttpResponse::good(json!({ "jsonrpc": "2.0", "id": 1, "result": result }).to_string())
    });
    format!("--execution-client-rpc-endpoint={url}")
}

#[test]
fn the_list_shows_stages_balances_and_addresses_without_a_running_node() {
    let scene = Scene::new();
    let [first, second, third] = [0, 1, 2].map(|position| &scene.keys[position][..12]);
    assert_eq!(
        scene.run("").well().stdout,
        format!(
            "Withdrawal address: {OWNER} (0x01, balance above 32 ETH is withdrawn)\nFee recipient:      {OWNER}\n\x20   index  \
             key            stage                         ETH  next\n\x20    1001  {second}…  active                    32.0000\n\x20       -  {third}…  \
             awaiting deposit           0.0000\n\nWithdrawal address: {OWNER} (0x02, compounding)\nFee recipient:      {OWNER}\n\x20   index  \
             key            stage                         ETH  next\n\x20    1000  {first}…  active                    40.1234\n\n3 validators with \
             72.1234 ETH: 1 awaiting deposit, 2 active.\nBefore anyone deposits, run `phalanx deposit check` to see whether \
             depositing is safe and which deposits are missing.\n"
        )
    );
    let listed: Value = serde_json::from_str(&scene.run("--json").well().stdout).expect("JSON");
    assert_eq!(
        listed["validators"][0],
        json!({
            "public_key": scene.keys[0], "index": "1000", "stage": "active", "next": null, "balance_gwei": 40_123_456_789_u64,
            "queued_gwei": 0, "withdrawing_gwei": 0, "withdrawal_address": ADDRESS, "credentials": "compounding", "consolidates_into": null,
            "fee_recipient": ADDRESS,
        })
    );
}

#[test]
fn the_list_shows_a_changed_fee_recipient_and_not_the_locks() {
    let (scene, new) = (Scene::new(), format!("0x{}", "77".repeat(20)));
    let file = |node: usize| scene.node.with_file_name(format!("signed{node}.json")).display().to_string();
    let directory =
        |node: usize| format!("--data-dir={}", scene.node.with_file_name(format!("node{node}")).display());
    for node in 0..3 {
        let change = if node == 0 {
            vec!["--all".to_owned(), format!("--fee-recipient={new}")]
        } else {
            vec![file(0)]
        };
        let own =
            ["fee-recipient", "sign", "--yes", &directory(node), "--output", &file(node)].map(str::to_owned);
        run(own.into_iter().chain(change)).well();
    }
    run(["fee-recipient", "apply", &directory(0), &file(0), &file(1), &file(2)]).well();
    let said = scene.run("").well().stdout;
    assert!(
        said.contains(&format!("Fee recipient:      {new}"))
            && !said.contains(&format!("Fee recipient:      {OWNER}")),
        "{said}"
    );
}

#[test]
fn a_beacon_node_that_is_behind_makes_nobody_unpaid_and_allows_no_transaction() {
    let scene = Scene::new();
    let behind = format!("{}{BEHIND}", scene.beacon_node());
    let said = scene.run_with(&behind, "list").well().stdout;
    assert!(
        said.contains("1 in an unknown state, 2 active") && said.contains("but the current slot is"),
        "{said}"
    );
    assert_eq!(scene.run_with(&behind, "compound 1001").refused(&["no beacon node has a recent"]).stdout, "");
}

#[test]
fn a_request_is_printed_with_the_fee_of_the_execution_node() {
    let scene = Scene::new();
    let fee = execution_node(format!("0x{:064x}", 3_000_000_000_u64));
    let said = scene.run(&format!("consolidate 1001 --into 1000 {fee}")).well().stdout;
    let end = format!(
        "For validator {}:\n  chain id  560048\n  from      {OWNER}\n  to        0x0000BBdDc7CE488642fb579F8B00f3a590007251\n  \
         value     6000000000 Wei\n  data      {}{}\n\nNothing has been sent. These checks reflect the current chain state, so send \
         each transaction soon, and only once.\nYou can also do this with a browser wallet on the launchpad: \
         https://hoodi.launchpad.ethereum.org/validator-actions\n",
        scene.keys[1],
        scene.keys[1],
        &scene.keys[0][2..]
    );
    assert!(said.starts_with("A consolidation cannot be undone") && said.ends_with(&end), "{said}");

    let printed: Value =
        serde_json::from_str(&scene.run("withdraw 1000 --amount 1.5 --json").well().stdout).expect("JSON");
    assert_eq!(
        printed["transactions"],
        json!([{
            "validator": scene.keys[0], "chain_id": 560_048, "from": OWNER, "to": "0x00000961Ef480Eb55e80D19ad83579A64c007002",
            "value_wei": "1000000000", "data": format!("{}0000000059682f00", scene.keys[0]),
        }])
    );
    assert!(
        printed["notes"][1].as_str().is_some_and(|note| note.contains("fee was not checked")),
        "{printed}"
    );
    let said = scene.run("top-up 1000 --amount 2").well().stdout;
    assert!(
        said.contains("from      any wallet") && said.contains("2000000000000000000 Wei (2 ETH)"),
        "{said}"
    );
    assert!(said.contains("the funds would belong to the pool"), "{said}");
}

#[test]
fn nothing_is_printed_if_the_fee_is_high_or_the_contract_is_missing() {
    let scene = Scene::new();
    for (response, why) in [
        (format!("0x{}", "ff".repeat(32)), "try again later"),
        ("0x".to_owned(), "is missing or did not return a fee"),
    ] {
        assert_eq!(scene.run(&format!("exit 1001 {}", execution_node(response))).refused(&[why]).stdout, "");
    }
    scene.run(&format!("exit {}", ["1001"; 65].join(","))).refused(&["at most 64"]);
}

#[test]
fn one_beacon_node_that_objects_or_differs_stops_a_transaction() {
    let mut scene = Scene::new();
    let first = scene.beacon_node();
    scene.validators[1]["validator"]["withdrawal_credentials"] =
        json!(format!("0x01{}{}", "00".repeat(11), "99".repeat(20)));
    let both = format!("{first},{}", scene.beacon_node());
    scene.run_with(&both, "consolidate 1001 --into 1000").refused(&["--stake-goes-to"]);
    scene.run_with(&both, "exit 1001").refused(&["disagree about these validators"]);
}

#[test]
fn money_goes_into_a_validator_only_if_each_beacon_node_responds_and_a_single_one_is_warned_of() {
    let scene = Scene::new();
    let (first, second) = (scene.beacon_node(), scene.beacon_node());
    let one_behind = format!("{first},{second}{BEHIND}");
    for words in ["top-up 1000 --amount 2", "consolidate 1001 --into 1000"] {
        assert_eq!(scene.run_with(&one_behind, words).refused(&["must confirm", "--beacon-node"]).stdout, "");
        assert!(scene.run_with(&first, words).well().stdout.contains("on a block explorer"));
        assert!(
            !scene
                .run_with(&format!("{first},{second}"), words)
                .well()
                .stdout
                .contains("on a block explorer")
        );
    }
    assert!(scene.run_with(&one_behind, "exit 1001").well().stdout.contains("could not confirm"));
}

#[test]
#[ignore = "takes over five seconds"]
fn a_frozen_beacon_node_is_passed_over_and_no_command_waits_for_it_in_silence() {
    let scene = Scene::new();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let frozen = format!("http://{}", listener.local_addr().expect("it is bound"));
    assert_eq!(
        scene.run_with(&format!("{frozen},{}", scene.beacon_node()), "").well().stdout,
        scene.run("").stdout
    );

    let commands =
        ["validators", "validators compound 1001", "exit list", "exit sign --all", "suggest exit --all"];
    let waiting = commands.map(|words| {
        Running::start(
            phalanx().current_dir(&scene.node).args(words.split(' ')).args(["--beacon-node", &frozen]),
        )
    });
    for mut command in waiting {
        command.wait_for("Still waiting for the beacon nodes to respond");
    }
}
