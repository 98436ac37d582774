//! Saves how a node finds its peers, as an ordinary configuration file in its directory.

use std::path::Path;

use net::{PeerAddress, RelaySource};
use store::config_file::quoted;
use store::names;

use super::place::Place;
use crate::arguments::Run;

/// Writes the new node's `phalanx.toml`, with its file paths, peers and relays. It goes into the directory in which `phalanx up` keeps its
/// progress until the keys are generated.
pub(super) fn write(
    place: &Place,
    peers: &[PeerAddress],
    relays: &[RelaySource],
    run: &Run,
) -> anyhow::Result<()> {
    // A bare name stays right when the directory is moved or copied.
    let is_standard = |path: &Path, name: &str| path == place.data().join(name);
    let one = |key: &str, path: &Path, name: &str| {
        let is_bare = is_standard(&run.node.lock_file, names::LOCK) && is_standard(path, name);
        format!("{key} = {}\n", quoted(&if is_bare { name.to_owned() } else { path.display().to_string() }))
    };
    let list = |key: &str, values: Vec<String>| {
        let values: Vec<String> = values.iter().map(|value| quoted(value)).collect();
        if values.is_empty() { String::new() } else { format!("{key} = [{}]\n", values.join(", ")) }
    };
    let peers = peers.iter().map(|known| format!("{}={}", known.peer, known.address));
    let relay = |relay: &RelaySource| match relay {
        RelaySource::Url(url) => url.to_string(),
        RelaySource::Address(address) => address.to_string(),
    };
    let keystores = run
        .signing
        .validator_keys_dir
        .as_deref()
        .map(|path| one("validator-keys-dir", path, names::KEYSTORES));
    let text = [
        "# Made by `phalanx up`. Every command reads it, so you may add settings.\n".to_owned(),
        one("lock-file", &run.node.lock_file, names::LOCK),
        one("private-key-file", &run.node.private_key_file, names::PRIVATE_KEY),
        keystores.unwrap_or_default(),
        list("p2p-tcp-address", run.p2p_tcp_address.iter().map(ToString::to_string).collect()),
        list("p2p-peers", peers.collect()),
        list("p2p-relays", relays.iter().map(relay).collect()),
    ];
    Ok(store::directory::replace_file(&place.prepared_configuration(), text.concat().as_bytes(), 0o600)?)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use setup::joining::is_usable_address;

    use super::*;
    use crate::arguments::{Command, Secret};
    use crate::settings::Settings;

    fn flags(place: &Place) -> Run {
        let words = ["phalanx", "up", "--beacon-node=http://127.0.0.1:1", "--data-dir"].map(Into::into);
        let words = words.into_iter().chain([place.data().into()]).collect();
        let Command::Up(up) = Settings::new().resolve(words).expect("the node starts").command else {
            panic!("it is up")
        };
        up.run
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
        write(&place, peers, relays, &flags(&place)).expect("written");
        let text = fs::read_to_string(place.prepared_configuration()).expect("it is there");
        fs::write(place.configuration(), edit(text)).expect("written");
        flags(&place)
    }

    #[test]
    fn every_address_that_joining_keeps_comes_back_from_the_file() {
        let mut kept = addresses();
        kept.retain(|peer| is_usable_address(&peer.address));
        assert!(kept.len() > 100);
        assert_eq!(started(&kept, &[], |text| text).p2p_peers, kept);
    }

    #[test]
    fn a_node_starts_with_whatever_addresses_its_file_has() {
        let relays =
            ["https://relay.example/a,b", "https://relay.example/"].map(|url| url.parse().expect("a relay"));
        let run = started(&addresses(), &relays, |text| text.replace("\\u007f", "\u{7f}"));
        assert!(run.p2p_peers.iter().all(|peer| peer.peer == 1), "no address adds an operator");
        let mut usable = addresses().into_iter().filter(|peer| is_usable_address(&peer.address));
        assert!(usable.all(|peer| run.p2p_peers.contains(&peer)));
        assert_eq!(Secret::all(run.p2p_relays), relays[1..]);
    }
}
