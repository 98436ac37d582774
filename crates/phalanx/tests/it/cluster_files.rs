//! `phalanx cluster`: signatures of wallets in copies of a definition, and checks of cluster files.

use std::fs;
use std::path::{Path, PathBuf};

use cluster::{Definition, NodeKey, TypedMessage};
use eth::Address;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::create_dkg::{create_dkg, key, records};
use crate::program::{Said, json as read_json, node_directory, run};
use crate::web::{HttpResponse, serve};

const CHAIN_ID: u64 = 560_048;
/// The creator's wallet; those of the operators are 11 to 14.
const CREATOR: u8 = 10;

fn wallet(number: u8) -> Address {
    key(number).public_key().address()
}

struct Scene {
    place: TempDir,
}

impl Scene {
    fn new(operators: [Address; 4]) -> Scene {
        let place = tempfile::tempdir().expect("a temporary directory");
        let wallets = operators.map(|address| address.to_string()).join(",");
        let wallets = format!("--operator-addresses={wallets}");
        let creator = format!("--creator-address={}", wallet(CREATOR));
        create_dkg(place.path(), &records(), &["--definition-version=v1.11.0", &wallets, &creator]).well();
        Scene { place }
    }

    fn file(&self) -> PathBuf {
        self.place.path().join("cluster-definition.json")
    }

    fn copy(&self, name: &str) -> PathBuf {
        let path = self.place.path().join(name);
        fs::copy(self.file(), &path).expect("a copy");
        path
    }

    fn sign(&self, file: &Path, wallet: &NodeKey) -> Said {
        let path = self.place.path().join("wallet");
        fs::write(&path, format!("0x{}\n", wallet.to_text().as_str())).expect("a key");
        let key = format!("--wallet-key-file={}", path.display());
        cluster("sign", file, &[&key])
    }
}

fn cluster(command: &str, file: &Path, more: &[&str]) -> Said {
    let own = ["cluster", command].into_iter().map(str::to_owned).chain([file.display().to_string()]);
    run(own.chain(more.iter().map(|argument| (*argument).to_owned())))
}

fn operators() -> [Address; 4] {
    [11, 12, 13, 14].map(wallet)
}

#[test]
fn operators_approve_a_definition_by_files() {
    let scene = Scene::new(operators());
    let said = cluster("verify", &scene.file(), &[]);
    assert_eq!(said.code, Some(1), "{}", said.stderr);
    assert!(said.stdout.contains("FAIL  operators[0].config_signature: is missing"), "{}", said.stdout);
    assert!(
        said.stdout.contains("OK    hashes") && said.stdout.contains("9 checks failed"),
        "{}",
        said.stdout
    );

    let said = scene.sign(&scene.file(), &key(CREATOR)).well();
    assert!(said.stdout.contains("creator.config_signature on hoodi"), "{}", said.stdout);
    assert!(said.stderr.contains("3 of 4 operators"), "{}", said.stderr);
    let copies = [11, 12, 13, 14].map(|number| {
        let copy = scene.copy(&format!("from-{number}.json"));
        scene.sign(&copy, &key(number)).well();
        copy.display().to_string()
    });
    let [first, rest @ ..] = &copies;
    let said = cluster("merge", &scene.file(), &[first]).well();
    let (done, missing) = (wallet(11).to_string(), wallet(12).to_string());
    assert!(said.stdout.contains(&missing) && !said.stdout.contains(&done), "{}", said.stdout);
    let rest: Vec<&str> = rest.iter().map(String::as_str).collect();
    let said = cluster("merge", &scene.file(), &rest).well();
    assert!(said.stdout.contains("all wallets have signed"), "{}", said.stdout);

    let said = cluster("verify", &scene.file(), &[]).well();
    assert!(said.stdout.ends_with("all checks passed\n") && !said.stdout.contains("FAIL"), "{}", said.stdout);
    let definition = Definition::parse(&fs::read(scene.file()).expect("a file")).expect("a definition");
    assert_eq!((definition.check_signatures(), definition.check_hashes()), (Ok(()), Ok(())));
}

#[test]
fn another_wallet_signs_the_printed_documents() {
    let scene = Scene::new(operators());
    let address = format!("--address={}", wallet(12));
    let printed = cluster("typed-data", &scene.file(), &[&address]).well().stdout;
    let documents: Vec<Value> =
        printed.lines().map(|line| serde_json::from_str(line).expect("a document a line")).collect();
    let [config, enr] = documents.as_slice() else { panic!("an operator signs twice: {printed}") };
    assert_eq!((&config["primaryType"], &enr["primaryType"]), (&json!("OperatorConfigHash"), &json!("ENR")));
    assert_eq!(config["domain"], json!({ "name": "Obol", "version": "1", "chainId": CHAIN_ID }));
    let all = cluster("typed-data", &scene.file(), &[]).well().stdout;
    assert_eq!(all.lines().count(), 6, "one configuration, twice, and four records: {all}");
    let definition = read_json(&scene.file());
    assert_eq!(config["message"]["operator_config_hash"], definition["config_hash"]);
    assert_eq!(enr["message"]["enr"], definition["operators"][1]["enr"]);

    let hash = definition["config_hash"].as_str().and_then(|hash| hash.parse().ok()).expect("a hash");
    let record = definition["operators"][1]["enr"].as_str().expect("a record");
    let signatures = [TypedMessage::Enr(record), TypedMessage::OperatorConfig(hash)]
        .map(|message| const_hex::encode_prefixed(message.sign(CHAIN_ID, &key(12))));
    let given = ["--signature", &signatures[0], "--signature", &signatures[1]];
    let said = cluster("sign", &scene.file(), &given).well();
    let placed = "operators[1].enr_signature, operators[1].config_signature";
    assert!(said.stdout.contains(placed), "{}", said.stdout);
    assert_eq!(read_json(&scene.file())["operators"][1]["config_signature"], signatures[1]);
}

#[test]
fn signatures_of_strangers_change_nothing() {
    let scene = Scene::new(operators());
    let before = fs::read(scene.file()).expect("a file");
    let stranger = wallet(99).to_string();
    scene.sign(&scene.file(), &key(99)).refused(&[&stranger, "must be signed by", &wallet(11).to_string()]);
    let foreign = TypedMessage::Enr("enr:-other").sign(CHAIN_ID, &key(11));
    let foreign = format!("--signature={}", const_hex::encode(foreign));
    cluster("sign", &scene.file(), &[&foreign])
        .refused(&["does not match any message", "--execution-client-rpc-endpoint"]);
    cluster("sign", &scene.file(), &["--signature=xyz"]).refused(&["xyz is not a hex-encoded signature"]);
    let empty = scene.place.path().join("empty");
    fs::write(&empty, "").expect("a file");
    let key = format!("--wallet-key-file={}", empty.display());
    cluster("sign", &scene.file(), &[&key]).refused(&["empty", "64 hex digits"]);
    assert_eq!(cluster("sign", &scene.file(), &[]).code, Some(2), "who signs must be said");
    assert_eq!(fs::read(scene.file()).expect("a file"), before);
}

#[test]
fn edited_and_different_definitions_are_not_signed() {
    let (scene, other) = (Scene::new(operators()), Scene::new(operators()));
    let copy = other.file().display().to_string();
    cluster("merge", &scene.file(), &[&copy]).refused(&["a different cluster definition", &copy]);
    let edited =
        fs::read_to_string(scene.file()).expect("a file").replace("\"threshold\": 3", "\"threshold\": 4");
    fs::write(scene.file(), &edited).expect("edited");
    scene.sign(&scene.file(), &key(11)).refused(&["cannot be signed", "config hash"]);
    assert_eq!(fs::read_to_string(scene.file()).expect("a file"), edited);
    let node = node_directory();
    scene.sign(&node.path().join("cluster-lock.json"), &key(11)).refused(&["it is a cluster lock"]);
}

pub(crate) fn execution_node(contract: Address) -> String {
    serve(move |prompt| {
        let prompt: Value = serde_json::from_str(prompt).expect("JSON-RPC");
        let call = &prompt["params"][0];
        let owners = "ab".repeat(130);
        let result = match prompt["method"].as_str() {
            Some("eth_chainId") => json!(format!("{CHAIN_ID:#x}")),
            Some("eth_call") if call["to"] != contract.to_string() => json!("0x"),
            Some("eth_call") if call["data"].as_str().is_some_and(|data| data.contains(&owners)) => {
                json!(format!("0x1626ba7e{}", "00".repeat(28)))
            }
            _ => {
                let error = json!({ "code": 3, "message": "execution reverted" });
                return HttpResponse::good(json!({ "jsonrpc": "2.0", "id": 1, "error": error }).to_string());
            }
        };
        HttpResponse::good(json!({ "jsonrpc": "2.0", "id": 1, "result": result }).to_string())
    })
}

#[test]
fn only_its_contract_verifies_a_smart_contract_wallet() {
    let contract = Address([0xcc; 20]);
    let scene = Scene::new([contract, wallet(12), wallet(13), wallet(14)]);
    let signature = format!("--signature=0x{}", "ab".repeat(130));
    cluster("sign", &scene.file(), &[&signature]).refused(&["smart-contract wallet"]);
    let node = format!("--execution-client-rpc-endpoint={}", execution_node(contract));
    let said = cluster("sign", &scene.file(), &[&signature, &node]).well();
    assert!(
        said.stdout.contains("operators[0].config_signature, operators[0].enr_signature"),
        "{}",
        said.stdout
    );
    for number in [CREATOR, 12, 13, 14] {
        scene.sign(&scene.file(), &key(number)).well();
    }

    let said = cluster("verify", &scene.file(), &[]);
    assert_eq!(said.code, Some(1), "{}", said.stdout);
    assert!(said.stdout.contains("To verify a smart-contract wallet"), "{}", said.stdout);
    cluster("verify", &scene.file(), &[&node]).well();
    let elsewhere = serve(|_| HttpResponse::good(r#"{"jsonrpc":"2.0","id":1,"result":"0x1"}"#));
    let elsewhere = format!("--execution-client-rpc-endpoint={elsewhere}");
    let said = cluster("verify", &scene.file(), &[&elsewhere]);
    assert!(said.code == Some(1) && said.stdout.contains("its chain ID is 0x1"), "{}", said.stdout);
}

#[test]
fn a_lock_is_checked_line_by_line() {
    let node = node_directory();
    let lock = node.path().join("cluster-lock.json");
    let said = cluster("verify", &lock, &[]).well();
    assert!(said.stdout.lines().rev().skip(1).all(|line| line.starts_with("OK    ")), "{}", said.stdout);

    let mut edited = read_json(&lock);
    edited["distributed_validators"][0]["partial_deposit_data"][0]["amount"] = json!("2000000000");
    let path = node.path().join("edited.json");
    fs::write(&path, edited.to_string()).expect("written");
    let said = cluster("verify", &path, &[]);
    assert_eq!(said.code, Some(1), "{}", said.stderr);
    for part in [
        "FAIL  hashes: the lock hash in the file",
        "FAIL  deposits: a deposit for validator 0 is not signed",
        "OK    node signatures",
        "2 checks failed",
    ] {
        assert!(said.stdout.contains(part), "{part}: {}", said.stdout);
    }
}

#[test]
fn an_unreadable_file_exits_with_two() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let missing = cluster("verify", &place.path().join("missing.json"), &[]);
    assert!(missing.code == Some(2) && missing.stderr.contains("missing.json"), "{}", missing.stderr);
    let path = place.path().join("nonsense.json");
    fs::write(&path, "{").expect("a file");
    let nonsense = cluster("verify", &path, &[]);
    assert!(nonsense.code == Some(2) && nonsense.stderr.contains("intact copy"), "{}", nonsense.stderr);
    fs::write(&path, r#"{"version":"v9.0.0","fork_version":"0x00000000"}"#).expect("a file");
    let newer = cluster("verify", &path, &[]);
    assert!(newer.code == Some(2) && newer.stderr.contains("v9.0.0"), "{}", newer.stderr);
}

#[test]
fn a_file_may_be_fetched_but_redirects_are_refused() {
    let scene = Scene::new(operators());
    let text = fs::read_to_string(scene.file()).expect("a file");
    let url = |url: String| url.replace("http://", "HTTP://name:secret@") + "/v1/definition?token=secret";
    let served = text.clone();
    let good = url(serve(move |_| HttpResponse::good(served.clone())));
    let said = run(["cluster", "show", "--json", &good]).well();
    assert_eq!(said.stdout.trim_end(), text);
    assert!(run(["cluster", "show", &good]).well().stdout.contains("3 of 4 operators needed to sign"));

    let moved = url(serve(|_| HttpResponse {
        status: "302 Found",
        headers: "Location: http://127.0.0.1:1/\r\n".to_owned(),
        text: String::new(),
    }));
    let gone =
        url(serve(|_| HttpResponse { status: "404 Not Found", headers: String::new(), text: String::new() }));
    let endless = url(serve(|_| HttpResponse::good(" ".repeat((16 << 20) + 1))));
    for (url, part) in
        [(moved, "redirects to another URL"), (gone, "404"), (endless, "larger than 16777216 bytes")]
    {
        let said = run(["cluster", "show", &url]).refused(&["failed to fetch http://127.0.0.1", part]);
        assert!(!said.stderr.contains("secret"), "{}", said.stderr);
    }
}

#[test]
fn show_describes_a_lock() {
    let node = node_directory();
    let said = cluster("show", &node.path().join("cluster-lock.json"), &[]).well();
    let (validator, _) = crate::program::keys(node.path(), 1);
    for part in [
        "cluster lock v1.10.0: proof",
        "hoodi",
        "4 operators",
        "  operator 3 (",
        "2 validators",
        "1, 32 ETH each",
        &validator,
    ] {
        assert!(said.stdout.contains(part), "{part}: {}", said.stdout);
    }
}

#[test]
fn whoever_signs_a_definition_sees_the_address_that_only_its_last_validator_has() {
    let (scene, hidden) = (Scene { place: tempfile::tempdir().expect("a directory") }, Address([0x22; 20]));
    let addresses = format!("--withdrawal-addresses={}{hidden}", format!("{},", wallet(1)).repeat(100));
    let creator = format!("--creator-address={}", wallet(CREATOR));
    let flags = ["--num-validators=101", &addresses, &creator];
    let screens = [
        create_dkg(scene.place.path(), &records(), &flags).well().stdout,
        cluster("show", &scene.file(), &[]).well().stdout,
        cluster("typed-data", &scene.file(), &[]).well().stderr,
        scene.sign(&scene.file(), &key(CREATOR)).well().stderr,
    ];
    for screen in screens {
        assert!(screen.contains(&format!("{hidden}  1 validator\n")), "{screen}");
        assert!(screen.to_lowercase().contains(&format!("{}  100 validators", wallet(1))), "{screen}");
    }
}

#[test]
fn show_warns_of_a_file_that_does_not_match_its_hash() {
    const WARNING: &str = "does not match its hash";

    let (scene, node) = (Scene::new(operators()), node_directory());
    let lock = node.path().join("cluster-lock.json");
    let edited = node.path().join("edited.json");
    for (original, field, value) in [
        (scene.file(), "/timestamp", "2020-01-01T00:00:00Z".to_owned()),
        (
            lock.clone(),
            "/cluster_definition/validators/0/withdrawal_address",
            format!("0x{}", "12".repeat(20)),
        ),
        (lock, "/lock_hash", format!("0x{}", "12".repeat(32))),
    ] {
        assert!(!cluster("show", &original, &[]).well().stderr.contains(WARNING));

        let mut json: serde_json::Value =
            serde_json::from_slice(&fs::read(original).expect("a file")).expect("JSON");
        *json.pointer_mut(field).expect(field) = value.into();
        fs::write(&edited, json.to_string()).expect("written");

        assert!(cluster("show", &edited, &[]).well().stderr.contains(WARNING), "{field}");
        let said = cluster("show", &edited, &["--json"]).well();
        assert!(said.stderr.contains(WARNING), "{field}");
        serde_json::from_str::<serde_json::Value>(&said.stdout).expect("still only JSON");
    }
}
