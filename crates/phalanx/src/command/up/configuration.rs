//! How a node finds its peers, as an ordinary configuration file in its directory.

use std::path::Path;

use anyhow::Context;
use node::RelaySource;
use node::joining::Agreement;

use super::place::Place;
use crate::arguments::{Run, Secret};
use crate::config_file;

const HEAD: &str = "# Made by `phalanx up`. `phalanx run --config-file` takes it too.\n";

/// Writes the file into the directory of the set-up.
pub(super) fn write(place: &Place, agreement: &Agreement, run: &Run) -> anyhow::Result<()> {
    let one = |key: &str, path: &Path| format!("{key} = {}\n", quoted(&path.display().to_string()));
    let list = |key: &str, values: Vec<String>| {
        let values: Vec<String> = values.iter().map(|value| quoted(value)).collect();
        if values.is_empty() { String::new() } else { format!("{key} = [{}]\n", values.join(", ")) }
    };
    let peers = agreement.peers.iter().map(|known| format!("{}={}", known.peer, known.address));
    let relay = |relay: &RelaySource| match relay {
        RelaySource::Url(url) => url.to_string(),
        RelaySource::Address(address) => address.to_string(),
    };
    let keystores = run.validator_keys_dir.as_deref().map(|path| one("validator-keys-dir", path));
    let text = [
        HEAD.to_owned(),
        one("lock-file", &run.lock_file),
        one("private-key-file", &run.private_key_file),
        keystores.unwrap_or_default(),
        list("p2p-tcp-address", run.p2p_tcp_address.iter().map(ToString::to_string).collect()),
        list("p2p-peers", peers.collect()),
        list("p2p-relays", agreement.relays.iter().map(relay).collect()),
    ];
    Ok(node::directory::replace_file(&place.prepared_configuration(), text.concat().as_bytes(), 0o600)?)
}

/// Uses the file where the operator says nothing else.
pub(super) fn apply(place: &Place, run: &mut Run) -> anyhow::Result<()> {
    let path = place.configuration();
    if !path.is_file() {
        return Ok(());
    }
    for (key, values) in config_file::read_toml(&path)? {
        let unusable = || format!("{}: {key} has a value that cannot be used", path.display());
        let values = values.split(',').filter(|value| !value.is_empty());
        match key.as_str() {
            "p2p-peers" if run.p2p_peers.is_empty() => {
                run.p2p_peers =
                    values.map(str::parse).collect::<Result<_, _>>().ok().with_context(unusable)?;
            }
            "p2p-tcp-address" if run.p2p_tcp_address.is_empty() => {
                run.p2p_tcp_address =
                    values.map(str::parse).collect::<Result<_, _>>().ok().with_context(unusable)?;
            }
            "p2p-relays" if run.p2p_relays.is_empty() => {
                let relays = values.map(|relay| relay.parse().map(Secret));
                run.p2p_relays = relays.collect::<Result<_, _>>().ok().with_context(unusable)?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// A string of TOML. JSON's are the same.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
