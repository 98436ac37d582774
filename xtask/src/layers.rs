//! Checks that crates use only crates of lower layers, and that the core does no I/O.

use std::path::Path;

use crate::{location, name, package_directory, packages, read};

/// The layers, from the bottom up. A crate's folder decides its layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Layer {
    Basics,
    Core,
    Io,
    Program,
    /// Test tools and experiments, which the program does not link.
    Unlinked,
}

impl Layer {
    /// `location` is a crate's directory relative to the root.
    fn of(location: &str) -> Option<Layer> {
        match location.split('/').collect::<Vec<_>>()[..] {
            ["crates", "basics", _] => Some(Layer::Basics),
            ["crates", "core", _] => Some(Layer::Core),
            ["crates", "io", _] => Some(Layer::Io),
            ["crates", "program", _] | ["crates", "phalanx"] => Some(Layer::Program),
            ["testing", _] => Some(Layer::Unlinked),
            _ => None,
        }
    }
}

/// Whether a crate must do no I/O.
pub(crate) fn is_pure(root: &Path, package: &Path) -> bool {
    Layer::of(&location(root, package)).is_some_and(|layer| layer <= Layer::Core)
}

/// The crates that each crate may use. This is stricter than the layers: it also orders the crates within a layer.
const ALLOWED: &[(&str, &str)] = &[
    ("eth", ""),
    ("bls", ""),
    ("qbft", ""),
    ("retry", ""),
    ("error-help", ""),
    ("cluster", "error-help eth bls qbft"),
    ("slashing", "error-help eth bls cluster"),
    ("threshold-xmss", "eth qbft"),
    ("dkg", "error-help eth bls qbft cluster"),
    ("reconfiguration", "error-help eth threshold-xmss bls qbft cluster dkg slashing"),
    ("duty", "eth bls qbft retry cluster slashing"),
    ("wire", "eth bls qbft cluster dkg duty"),
    ("diagnosis", "eth threshold-xmss qbft cluster slashing reconfiguration duty wire"),
    ("sandbox", ""),
    ("key-derivation", ""),
    // No engine and no network: see also `CUSTODY_MAY_USE`.
    ("custody", "error-help eth threshold-xmss bls cluster dkg slashing key-derivation"),
    ("https", "error-help retry"),
    ("beacon", "error-help eth bls retry cluster https"),
    ("signer", "error-help eth bls retry cluster duty custody https"),
    ("net", "error-help eth bls qbft retry cluster dkg duty wire https"),
    ("validator-client", "eth bls cluster slashing duty custody beacon"),
    (
        "store",
        "error-help eth threshold-xmss bls qbft cluster slashing reconfiguration duty wire custody https signer",
    ),
    ("earnings", "eth qbft cluster duty diagnosis beacon"),
    // Without `custody`, monitoring cannot order a signature.
    (
        "telemetry",
        "error-help eth bls qbft retry cluster slashing duty wire https beacon net store earnings diagnosis",
    ),
    ("recording", "eth bls qbft cluster slashing duty wire store diagnosis"),
    ("staking", "error-help eth threshold-xmss qbft cluster reconfiguration https beacon store diagnosis"),
    (
        "setup",
        "error-help eth threshold-xmss bls qbft cluster dkg slashing reconfiguration wire custody https beacon signer net store diagnosis staking",
    ),
    (
        "node",
        "error-help eth threshold-xmss bls qbft retry cluster dkg slashing reconfiguration duty wire sandbox custody https beacon signer net validator-client store earnings diagnosis telemetry recording staking setup",
    ),
    ("mockchain", "eth threshold-xmss bls cluster"),
    (
        "devnet",
        "eth bls cluster slashing duty custody https beacon signer validator-client store diagnosis mockchain",
    ),
    (
        "phalanx",
        "error-help eth threshold-xmss bls qbft cluster dkg slashing reconfiguration duty sandbox custody https beacon signer net store earnings diagnosis telemetry recording staking setup node mockchain devnet",
    ),
    ("sim", "eth bls qbft cluster dkg slashing reconfiguration duty wire threshold-xmss"),
    // Only the tests of the model use other crates, to compare the two.
    ("model", ""),
    ("fixtures", "eth bls qbft cluster duty wire"),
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
    let layer_of = |name: &str| Layer::of(&location(root, &package_directory(root, name)?));

    for package in packages(root) {
        let name = name(&package);
        let location = location(root, &package);
        let Some(layer) = Layer::of(&location) else {
            complaints.push(format!("{location} is not in the folder of a layer (ARCHITECTURE.md)"));
            continue;
        };
        let Some((_, allowed)) = ALLOWED.iter().find(|(package, _)| *package == name) else {
            complaints.push(format!(
                "{location} is not in the table of allowed dependencies (xtask/src/layers.rs)"
            ));
            continue;
        };
        for dependency in dependencies(&read(&package.join("Cargo.toml"))) {
            let is_package = ALLOWED.iter().any(|(package, _)| *package == dependency);
            if layer_of(&dependency).is_some_and(|other| other > layer) {
                complaints.push(format!("{location} may not use {dependency}, which is in a higher layer"));
            } else if is_package && !allowed.split(' ').any(|allowed| allowed == dependency) {
                complaints.push(format!("{location} may not use {dependency} (xtask/src/layers.rs)"));
            }
            if ["custody", "key-derivation"].contains(&name.as_str())
                && !is_package
                && !CUSTODY_MAY_USE.split(' ').any(|allowed| allowed == dependency)
            {
                complaints
                    .push(format!("{location} runs beside the key shares and may not use {dependency}"));
            }
            let is_encoder = name == "wire" && dependency == "prost";
            if is_pure(root, &package) && OUTSIDE.contains(&dependency.as_str()) && !is_encoder {
                complaints.push(format!("{location} does no I/O and may not use {dependency}"));
            }
        }
    }
}

fn dependencies(manifest: &str) -> Vec<String> {
    let table = manifest.lines().skip_while(|line| *line != "[dependencies]").skip(1);
    let entries = table.take_while(|line| !line.starts_with('['));
    let names = entries.filter_map(|line| line.split(['.', '=', ' ']).next());
    names.filter(|name| !name.is_empty() && !name.starts_with('#')).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complaints(crates: &[(&str, &str)]) -> Vec<String> {
        let root = tempfile::tempdir().expect("a directory");
        for directory in ["testing"].into_iter().chain(crates.iter().map(|(path, _)| *path)) {
            std::fs::create_dir_all(root.path().join(directory)).expect("a directory");
        }
        for (path, dependency) in crates {
            let manifest = format!("[dependencies]\n{dependency}");
            std::fs::write(root.path().join(path).join("Cargo.toml"), manifest).expect("the disk has room");
        }

        let mut complaints = Vec::new();
        check(root.path(), &mut complaints);
        complaints
    }

    #[test]
    fn the_folder_decides_the_layer() {
        assert_eq!(
            complaints(&[("crates/basics/eth", ""), ("crates/core/cluster", "eth.workspace")]),
            [""; 0]
        );
        assert_eq!(
            complaints(&[("crates/io/eth", ""), ("crates/core/cluster", "eth.workspace")]),
            ["crates/core/cluster may not use eth, which is in a higher layer"]
        );
        assert_eq!(
            complaints(&[("crates/core/net", "tokio.workspace")]),
            ["crates/core/net does no I/O and may not use tokio"]
        );
        assert_eq!(
            complaints(&[("crates/eth", "")]),
            ["crates/eth is not in the folder of a layer (ARCHITECTURE.md)"]
        );
    }
}
