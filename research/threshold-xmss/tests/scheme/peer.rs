//! Ethereum's `py-lean-pq` in a child process, which `.ci/xmss_oracle.py` drives.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use sha3::{Digest, Keccak256};

/// The seed of the peer's key.
const KEY_SEED: [u8; 32] = [7; 32];

pub(crate) struct Peer {
    child: Child,
    answers: BufReader<ChildStdout>,
}

pub(crate) struct PeerSignature {
    pub(crate) key: Vec<u8>,
    pub(crate) signature: Vec<u8>,
    /// The processor time of the signing alone, with both trees built beforehand.
    pub(crate) time: Duration,
}

impl PeerSignature {
    /// The randomizer of the bottom layer.
    pub(crate) fn randomizer(&self) -> &[u8] {
        &self.signature[4..20]
    }

    /// Where the peer began its search, by the draft's customary derivation from the key's seed.
    pub(crate) fn search_start(&self, message: &[u8]) -> Vec<u8> {
        let secret = Keccak256::digest([b"leanXMSS".as_slice(), &KEY_SEED].concat());
        let mut address = [0; 16];
        address[..4].copy_from_slice(&self.signature[..4]);
        address[7] = 7;
        Keccak256::digest([&self.key[16..], &address, &secret[..], message].concat())[..16].to_vec()
    }
}

impl Peer {
    pub(crate) fn start() -> Peer {
        let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let python = match std::env::var_os("PHALANX_XMSS_ORACLE") {
            Some(named) => PathBuf::from(named),
            None => repository.join("target/xmss-oracle/venv/bin/python"),
        };
        let mut child = Command::new(python)
            .arg(repository.join(".ci/xmss_oracle.py"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("py-lean-pq is missing. Run .ci/xmss-oracle, or set PHALANX_XMSS_ORACLE");
        let answers = BufReader::new(child.stdout.take().expect("the output is piped"));
        Peer { child, answers }
    }

    pub(crate) fn accepts(&mut self, key: &[u8], message: &[u8], signature: &[u8]) -> bool {
        self.ask("verify", &[key, message, signature]) == [[1]]
    }

    /// The first signature takes about 20 seconds, in which the peer builds two whole trees.
    pub(crate) fn sign(&mut self, index: u32, message: &[u8]) -> PeerSignature {
        let answer = self.ask("sign", &[&KEY_SEED, &index.to_le_bytes(), message]);
        let [key, signature, nanoseconds] = answer.try_into().expect("the answer has three fields");
        let nanoseconds = u64::from_le_bytes(nanoseconds.try_into().expect("the time has eight bytes"));
        PeerSignature { key, signature, time: Duration::from_nanos(nanoseconds) }
    }

    fn ask(&mut self, request: &str, fields: &[&[u8]]) -> Vec<Vec<u8>> {
        let fields: Vec<String> = fields.iter().map(const_hex::encode).collect();
        let input = self.child.stdin.as_mut().expect("the input is piped");
        writeln!(input, "{request} {}", fields.join(" ")).expect("the peer reads the request");
        let mut answer = String::new();
        self.answers.read_line(&mut answer).expect("the answer is text");
        assert!(!answer.is_empty(), "the peer has ended without an answer");
        answer
            .split_whitespace()
            .map(|field| const_hex::decode(field).expect("the answer is hexadecimal"))
            .collect()
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        // Waiting closes the peer's input, which ends it.
        let _ = self.child.wait();
    }
}
