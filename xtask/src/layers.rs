//! Checks that crates use only crates of lower layers, and that the core does no I/O.

use std::path::Path;

use crate::{location, name, packages, read};

/// The crates in the order of ARCHITECTURE.md, each with the crates that it may use.
const ALLOWED: &[(&str, &str)] = &[
    ("eth", ""),
    ("bls", ""),
    ("qbft", ""),
    ("repetition", ""),
    ("remedy", ""),
    ("cluster", "remedy eth bls qbft"),
    ("slashing", "remedy eth bls cluster"),
    ("dkg", "remedy eth bls qbft cluster"),
    ("change", "remedy eth bls qbft cluster dkg"),
    ("duty", "eth bls qbft repetition cluster slashing"),
    ("wire", "eth bls qbft cluster dkg duty"),
    ("diagnosis", "eth qbft cluster slashing change duty wire"),
    ("confinement", ""),
    ("key-derivation", ""),
    // No engine and no network: see also `CUSTODY_MAY_USE`.
    ("custody", "remedy eth bls cluster dkg slashing key-derivation"),
    ("https", "remedy repetition"),
    ("beacon", "remedy eth bls repetition cluster https"),
    ("signer", "remedy eth bls repetition cluster duty custody https"),
    ("net", "remedy eth bls qbft repetition cluster dkg duty wire https"),
    ("validator", "eth bls cluster slashing duty custody beacon"),
    ("store", "remedy eth bls qbft cluster slashing change duty wire custody https signer"),
    ("earnings", "eth qbft cluster duty diagnosis beacon"),
    // Without `custody`, monitoring cannot order a signature.
    (
        "telemetry",
        "remedy eth bls qbft repetition cluster slashing duty wire https beacon net store earnings diagnosis",
    ),
    ("recording", "eth bls qbft cluster slashing duty wire store diagnosis"),
    ("staking", "remedy eth qbft cluster change https beacon store diagnosis"),
    (
        "setup",
        "remedy eth bls qbft cluster dkg slashing change wire custody https beacon signer net store diagnosis staking",
    ),
    (
        "node",
        "remedy eth bls qbft repetition cluster dkg slashing change duty wire confinement custody https beacon signer net validator store earnings diagnosis telemetry recording staking setup",
    ),
    ("mockchain", "eth bls cluster"),
    (
        "devnet",
        "eth bls cluster slashing duty custody https beacon signer validator store diagnosis mockchain",
    ),
    (
        "phalanx",
        "remedy eth bls qbft cluster dkg slashing change duty confinement custody https beacon signer net store earnings diagnosis telemetry recording staking setup node mockchain devnet",
    ),
    ("sim", "eth bls qbft cluster dkg slashing change duty wire"),
    // Only the tests of the model use other crates, to compare the two.
    ("model", ""),
    ("fixtures", "eth bls qbft cluster duty wire"),
    // No crate may use it, because its protocol is unreviewed.
    ("threshold-xmss", "qbft"),
];

/// Crates that do no I/O.
pub(crate) const CORE: &[&str] = &[
    "eth",
    "bls",
    "qbft",
    "repetition",
    "cluster",
    "dkg",
    "slashing",
    "change",
    "duty",
    "wire",
    "diagnosis",
    "threshold-xmss",
];

/// Dependencies that do I/O, and the protobuf library, which only `wire` may use among these crates.
const OUTSIDE: &[&str] = &[
    "tokio",
    "futures",
    "libp2p",
    "axum",
    "reqwest",
    "hyper",
    "rusqlite",
    "rand",
    "getrandom",
    "tracing",
    "prometheus-client",
    "prost",
];

/// All outside crates that `custody` may use. They run beside the key shares, so a new one needs a reason.
const CUSTODY_MAY_USE: &str = "tokio futures parking_lot rusqlite serde serde_json const-hex thiserror sha2 aes age aes-gcm ctr scrypt pbkdf2 \
                               unicode-normalization uuid zeroize region libc getrandom subtle tracing saphyr-parser";

pub(crate) fn check(root: &Path, complaints: &mut Vec<String>) {
    for package in packages(root) {
        let name = name(&package);
        let location = location(&package);
        let Some((_, allowed)) = ALLOWED.iter().find(|(package, _)| *package == name) else {
            complaints.push(format!(
                "{location} is not in the table of allowed dependencies (xtask/src/layers.rs)"
            ));
            continue;
        };
        for dependency in dependencies(&read(&package.join("Cargo.toml"))) {
            let is_package = ALLOWED.iter().any(|(package, _)| *package == dependency);
            if is_package && !allowed.split(' ').any(|allowed| allowed == dependency) {
                complaints.push(format!(
                    "{location} may not use {dependency}, which is in the same or a higher layer"
                ));
            }
            if ["custody", "key-derivation"].contains(&name.as_str())
                && !is_package
                && !CUSTODY_MAY_USE.split(' ').any(|allowed| allowed == dependency)
            {
                complaints
                    .push(format!("{location} runs beside the key shares and may not use {dependency}"));
            }
            let is_encoder = name == "wire" && dependency == "prost";
            if CORE.contains(&name.as_str()) && OUTSIDE.contains(&dependency.as_str()) && !is_encoder {
                complaints.push(format!("{location} does no I/O and may not use {dependency}"));
            }
        }
    }
}

/// The names in the `[dependencies]` table.
fn dependencies(manifest: &str) -> Vec<String> {
    let table = manifest.lines().skip_while(|line| *line != "[dependencies]").skip(1);
    let entries = table.take_while(|line| !line.starts_with('['));
    let names = entries.filter_map(|line| line.split(['.', '=', ' ']).next());
    names.filter(|name| !name.is_empty() && !name.starts_with('#')).map(str::to_owned).collect()
}
