//! Measures what checking a lock costs a starting node: processor time of each step, and memory. Each variant runs in a
//! process of its own.

#![allow(clippy::print_stdout, reason = "it shows what it measured")]

use std::fs;
use std::path::Path;
use std::process::Command;

use cluster::{BatchContext, Check, Lock, Network, Options, Secrets, Sequential, create};
use eth::Address;
use sha2::{Digest, Sha256};

/// The path of the lock file, for the measuring process.
const FILE: &str = "PHALANX_BENCH_LOCK";

fn main() {
    // `cargo test --all-targets` runs this too, but without `--bench`.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    if let Some(path) = std::env::var_os(FILE) {
        return measure(Path::new(&path), std::env::args().any(|argument| argument == "singly"));
    }
    let program = std::env::current_exe().expect("this program has a name");
    for validators in [1_000, 10_000] {
        let path = std::env::temp_dir().join(format!("phalanx-bench-lock-{}.json", std::process::id()));
        fs::write(&path, lock(validators).to_json()).expect("the lock is written");
        for way in ["singly", "together"] {
            println!("{validators} validators, {way}");
            let ended = Command::new(&program).args(["--bench", way]).env(FILE, &path).status();
            assert!(ended.expect("it starts").success());
        }
        fs::remove_file(&path).expect("the lock is removed");
    }
}

fn lock(validators: usize) -> Lock {
    let mut counter = 0u64;
    let mut randomness = |bytes: &mut [u8]| {
        for chunk in bytes.chunks_mut(32) {
            counter += 1;
            chunk.copy_from_slice(&Sha256::digest(counter.to_le_bytes())[..chunk.len()]);
        }
    };
    let network = Network::from_name("hoodi").expect("it is known");
    let options = Options::new(network, 4, Address([0xfe; 20]), Address([0xad; 20]));
    create(&options, Secrets::New(validators), &mut randomness).expect("a cluster").lock
}

fn measure(path: &Path, singly: bool) {
    let json = fs::read(path).expect("the lock is there");
    let lock = timed("read", || Lock::parse(&json).expect("it is a lock"));
    let context = BatchContext { workers: &Sequential, seed: [7; 32] };
    let check = |check| if singly { lock.check(check) } else { lock.check_batched(check, &context) };
    let steps = [
        ("hashes", Check::Hashes),
        ("keys and shares", Check::Shares),
        ("the same, and the aggregate", Check::SignatureAggregate),
        ("registrations", Check::Registrations),
    ];
    for (name, step) in steps {
        timed(name, || check(step).expect("the lock is right"));
    }
    timed("the seal of the note", || Sha256::digest(&json));
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find(|line| line.starts_with("VmHWM"));
    println!("  most memory: {}", peak.unwrap_or("unknown").trim_start_matches("VmHWM:").trim());
}

fn timed<T>(step: &str, work: impl FnOnce() -> T) -> T {
    let before = processor_ms();
    let done = work();
    println!("  {step}: {:.1} ms", processor_ms() - before);
    done
}

fn processor_ms() -> f64 {
    let reported = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let ran_ns: Option<f64> = reported.split(' ').next().and_then(|number| number.parse().ok());
    ran_ns.unwrap_or(f64::NAN) / 1e6
}
