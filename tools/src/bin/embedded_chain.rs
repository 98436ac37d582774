//! Serves the embedded chain as a beacon node, until it is killed: `embedded_chain ADDRESS GENESIS SLOT_SECONDS VALIDATORS`.
//! GENESIS is in Unix seconds, the preset is minimal. VALIDATORS is a number, and they have interop keys; or it is a deposit file,
//! and its validators are the chain's. The chain begins when the file is there.

#![allow(clippy::print_stderr, reason = "a tool writes to its terminal")]

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use eth::{Hash32, Preset, PublicKeyBytes};
use mockchain::{Chain, ChainConfig};

#[tokio::main]
async fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some(config) = config(&arguments).await else {
        eprintln!("usage: embedded_chain ADDRESS GENESIS SLOT_SECONDS VALIDATORS|DEPOSIT_FILE");
        return ExitCode::from(2);
    };
    match Chain::start(config).await {
        Ok(_chain) => std::future::pending().await,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

async fn config(arguments: &[String]) -> Option<ChainConfig> {
    let [address, genesis, slot, validators] = arguments else { return None };
    let slot_ms = slot.parse::<u64>().ok()?.checked_mul(1000)?;
    let interop = validators.parse().ok();
    let config =
        ChainConfig::interop(Preset::Minimal, slot_ms, genesis.parse().ok()?, interop.unwrap_or_default());
    let config = ChainConfig { listen: address.parse().ok()?, ..config };
    match interop {
        Some(_) => Some(config),
        None => {
            let (validators, withdrawal_credentials) =
                deposited(Path::new(validators)).await?.into_iter().unzip();
            Some(ChainConfig { validators, withdrawal_credentials, ..config })
        }
    }
}

/// The validators of a deposit file with their withdrawal credentials, as soon as it is there.
async fn deposited(path: &Path) -> Option<Vec<(PublicKeyBytes, Hash32)>> {
    while !path.exists() {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let deposits: Vec<serde_json::Value> = serde_json::from_slice(&std::fs::read(path).ok()?).ok()?;
    let validator = |deposit: &serde_json::Value| {
        let hex = |field: &str| Some(format!("0x{}", deposit[field].as_str()?));
        Some((hex("pubkey")?.parse().ok()?, hex("withdrawal_credentials")?.parse().ok()?))
    };
    deposits.iter().map(validator).collect()
}
