//! How a node finds its peers, as an ordinary configuration file in its directory.

use std::path::Path;

use anyhow::Context;
use net::{PeerAddress, RelaySource};

use super::place::Place;
use crate::arguments::{Run, Secret};
use crate::config_file;

const HEAD: &str = "# Made by `phalanx up`. `phalanx run --config-file` takes it too.\n";

/// Writes the file into the directory of the set-up.
pub(super) fn write(
    place: &Place,
    peers: &[PeerAddress],
    relays: &[RelaySource],
    run: &Run,
) -> anyhow::Result<()> {
    let one = |key: &str, path: &Path| format!("{key} = {}\n", quoted(&path.display().to_string()));
    let list = |key: &str, values: Vec<String>| {
        let values: Vec<String> = values.iter().map(|value| quoted(value)).collect();
        if values.is_empty() { String::new() } else { format!("{key} = [{}]\n", values.join(", ")) }
    };
    let peers = peers.iter().map(|known| format!("{}={}", known.peer, known.address));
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
        list("p2p-relays", relays.iter().map(relay).collect()),
    ];
    Ok(store::directory::replace_file(&place.prepared_configuration(), text.concat().as_bytes(), 0o600)?)
}

/// Uses the file where the operator says nothing else.
pub(super) fn apply(place: &Place, run: &mut Run) -> anyhow::Result<()> {
    let path = place.configuration();
    if !path.is_file() {
        return Ok(());
    }
    for (key, values) in config_file::read_toml(&path)? {
        let unusable = || format!("{}: {key} has a value that cannot be used", path.display());
        let values = values.split(',').map(str::trim).filter(|value| !value.is_empty());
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

/// A string of TOML. It is one of JSON, in which one more character has to be escaped.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string().replace('\u{7f}', "\\u007f")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use clap::{Args, FromArgMatches};
    use setup::joining::is_usable_address;

    use super::*;

    fn flags() -> Run {
        let command = Run::augment_args(clap::Command::new("up"));
        let matches = command.get_matches_from(["up", "--beacon-node-endpoints=http://127.0.0.1:1"]);
        Run::from_arg_matches(&matches).expect("the flags are valid")
    }

    /// Addresses with each ASCII character and some others, in each place where a multiaddr has free text.
    fn addresses() -> Vec<PeerAddress> {
        let characters = ('\0'..='\u{a0}').chain(['\u{2028}', '\u{feff}']);
        let texts = characters.flat_map(|it| {
            [
                format!("/dns/a{it}b/tcp/1"),
                format!("/ip4/192.0.2.1/tcp/1/http-path/{it}"),
                format!("/dns/{it}"),
                format!("a{it}:1"),
            ]
        });
        let texts = texts.chain(["/dns/a,9=/dns/b/tcp/1".to_owned(), "[fe80::1%2]:1".to_owned()]);
        texts
            .map(|address| PeerAddress { peer: 1, address })
            .filter(|peer| peer.multiaddr().is_ok())
            .collect()
    }

    /// The flags of a node that starts after the set-up. `edit` changes the text of the file.
    fn started(peers: &[PeerAddress], relays: &[RelaySource], edit: fn(String) -> String) -> Run {
        let directory = tempfile::tempdir().expect("a directory");
        let place = Place::new(&directory.path().join("node")).expect("it has a name");
        [place.data(), place.setup()].into_iter().try_for_each(fs::create_dir).expect("they are made");
        write(&place, peers, relays, &flags()).expect("written");
        let text = fs::read_to_string(place.prepared_configuration()).expect("it is there");
        fs::write(place.configuration(), edit(text)).expect("written");
        let mut run = flags();
        apply(&place, &mut run).expect("the node starts");
        run
    }

    #[test]
    fn every_address_that_joining_keeps_comes_back_from_the_file() {
        let mut kept = addresses();
        kept.retain(|peer| is_usable_address(&peer.address));
        assert!(kept.len() > 100);
        assert_eq!(started(&kept, &[], |text| text).p2p_peers, kept);
    }

    /// Earlier releases wrote every multiaddr into the file, and escaped it as JSON does.
    #[test]
    fn a_node_starts_with_whatever_addresses_an_earlier_release_has_kept() {
        let relays =
            ["https://relay.example/a,b", "https://relay.example/"].map(|url| url.parse().expect("a relay"));
        let run = started(&addresses(), &relays, |text| text.replace("\\u007f", "\u{7f}"));
        assert!(run.p2p_peers.iter().all(|peer| peer.peer == 1), "no address adds an operator");
        let mut usable = addresses().into_iter().filter(|peer| is_usable_address(&peer.address));
        assert!(usable.all(|peer| run.p2p_peers.contains(&peer)));
        assert_eq!(Secret::all(run.p2p_relays), relays[1..]);
    }
}
