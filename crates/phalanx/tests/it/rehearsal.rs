//! Tests `phalanx rehearsal`: what its chain reports, and which deposit files it accepts.

#[cfg(target_os = "linux")]
mod prompt;

use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, Stdio};

use serde_json::json;

use crate::program::{self, ADDRESS, Said, phalanx, run};

/// A chain that is killed when it is dropped, and its address.
pub(crate) struct Chain(Child, String);

impl Chain {
    fn start() -> Chain {
        Chain::with_slots_of(60_000)
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.1)
    }

    pub(crate) fn with_slots_of(milliseconds: u64) -> Chain {
        let arguments = ["rehearsal", "chain", "--address=127.0.0.1:0", &format!("--slot-ms={milliseconds}")];
        let mut child = phalanx().args(arguments).stdout(Stdio::piped()).spawn().expect("the program starts");
        let mut line = String::new();
        BufReader::new(child.stdout.take().expect("a pipe"))
            .read_line(&mut line)
            .expect("it tells where it is");
        let address = line.split("http://").nth(1).and_then(|rest| rest.split(". ").next());
        Chain(child, address.expect("an address").to_owned())
    }

    pub(crate) fn request(&self, words: &[&str]) -> Said {
        run(["rehearsal"].iter().chain(words).chain(&["--address", &self.1]))
    }

    pub(crate) fn slash(&self, index: &str) {
        let mut stream = std::net::TcpStream::connect(&self.1).expect("the chain runs");
        let headers = format!("Host: chain\r\nContent-Length: {}\r\nConnection: close", index.len() + 2);
        write!(stream, "POST /rehearsal/slashing HTTP/1.1\r\n{headers}\r\n\r\n{index:?}").expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("an answer");
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    }

    pub(crate) fn pay(&self, file: &Path) -> Said {
        self.request(&["deposit", &file.display().to_string()])
    }
}

impl Drop for Chain {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn a_rehearsal_without_a_temporary_directory_says_how_to_name_one() {
    let place = tempfile::tempdir().expect("a directory");
    program::finish(
        phalanx().args(["rehearsal", "start", "--slot-ms=4000"]).env("TMPDIR", place.path().join("missing")),
    )
    .refused(&["cannot create a temporary directory", "TMPDIR"]);
}

#[test]
fn a_chain_without_a_slot_length_prints_its_address_first_and_then_what_it_has_measured() {
    let child =
        phalanx().args(["rehearsal", "chain", "--address=127.0.0.1:0"]).stdout(Stdio::piped()).spawn();
    let mut chain = Chain(child.expect("the program starts"), String::new());
    let output = BufReader::new(chain.0.stdout.take().expect("a pipe"));
    let lines: Vec<String> = output.lines().take(2).map(|line| line.expect("text")).collect();
    assert!(lines[0].contains("is running at http://127.0.0.1:"), "{lines:?}");
    assert!(lines[1].starts_with("This machine verifies "), "{lines:?}");
}

#[test]
#[ignore = "waits for slots"]
fn the_chain_takes_only_intact_deposits_of_its_own_network_and_reports_them() {
    let (chain, place) = (Chain::start(), tempfile::tempdir().expect("a directory"));
    let cluster = place.path().join("cluster").display().to_string();
    let params = ["create", "cluster", "--network=rehearsal", "--insecure-keys", "--num-validators=2"];
    run(params.iter().chain(&[
        "--cluster-dir",
        &cluster,
        "--withdrawal-addresses",
        ADDRESS,
        "--fee-recipient-addresses",
        ADDRESS,
    ]))
    .well();
    let (file, changed) =
        (Path::new(&cluster).join("node0/deposit-data.json"), place.path().join("changed.json"));
    let mut deposits = program::json(&file);
    deposits[1]["amount"] = json!(31_000_000_000_u64);
    std::fs::write(&changed, deposits.to_string()).expect("written");

    chain.pay(&changed).refused(&["deposit 2", "the file has been modified"]);
    chain.pay(&program::node_directory().path().join("deposit-data.json")).refused(&["--network rehearsal"]);
    chain
        .pay(&file.with_file_name("cluster-lock.json"))
        .refused(&["it looks like a cluster lock, not a deposit data file"]);
    assert!(chain.pay(&file).well().stdout.starts_with("Queued 2 deposits totalling 64 ETH."));
    assert!(chain.pay(&file).well().stdout.contains("2 deposits went to an already funded key"));

    let text = "Current epoch 0, finalized epoch 0.\nyour validators: 2 queued\nCLEAN: 0 of 0 duties done, 0 slashable messages.\n";
    assert_eq!(chain.request(&["verdict"]).well().stdout, text);
    let address = chain.1.clone();
    chain.request(&["chain", "--slot-ms=4000"]).refused(&["Choose a different --address"]);
    drop(chain);
    run(["rehearsal", "verdict", "--address", &address]).refused(&["start `phalanx rehearsal chain`"]);
}
