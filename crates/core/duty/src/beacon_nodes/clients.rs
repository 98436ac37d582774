//! Identifies the consensus client and the execution client behind a beacon node endpoint.

use std::fmt;

/// Selects the consensus client or the execution client of a beacon node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Layer {
    /// The consensus client, which is the beacon node itself.
    Consensus,
    /// The execution client, which verifies the beacon node's payloads.
    Execution,
}

/// The two-letter code that identifies a consensus or execution client in the Engine API, such as `LH` for Lighthouse. Only this code is
/// stored, never the name or version string that a beacon node or a peer sent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientCode([u8; 2]);

/// The known clients. A client with two names is listed twice, with its display name first.
const KNOWN: [(Layer, [u8; 2], &str); 15] = [
    (Layer::Consensus, *b"LH", "Lighthouse"),
    (Layer::Consensus, *b"TK", "Teku"),
    (Layer::Consensus, *b"NB", "Nimbus"),
    (Layer::Consensus, *b"LS", "Lodestar"),
    (Layer::Consensus, *b"PM", "Prysm"),
    (Layer::Consensus, *b"GR", "Grandine"),
    (Layer::Consensus, *b"CN", "Caplin"),
    (Layer::Execution, *b"NM", "Nethermind"),
    (Layer::Execution, *b"BU", "Besu"),
    (Layer::Execution, *b"RH", "Reth"),
    (Layer::Execution, *b"GE", "Geth"),
    (Layer::Execution, *b"GE", "go-ethereum"),
    (Layer::Execution, *b"EG", "Erigon"),
    (Layer::Execution, *b"EX", "Ethrex"),
    (Layer::Execution, *b"NB", "Nimbus"),
];

impl ClientCode {
    /// Creates a code from two capital letters. Returns `None` for anything else, and for `XX`, which stands for an unknown client.
    pub fn new(letters: [u8; 2]) -> Option<ClientCode> {
        if letters.iter().all(u8::is_ascii_uppercase) && letters != *b"XX" {
            Some(ClientCode(letters))
        } else {
            None
        }
    }

    /// Returns the known client whose name starts a version string such as `teku/v25.12.0`.
    pub fn named(layer: Layer, text: &str) -> Option<ClientCode> {
        let name = text.trim().split(['/', ' ']).next()?;
        let known = KNOWN.iter().find(|known| known.0 == layer && known.2.eq_ignore_ascii_case(name))?;
        Some(ClientCode(known.1))
    }

    /// Returns the codes of all consensus clients, or of all execution clients, that Phalanx recognises, depending on `layer`.
    pub fn known(layer: Layer) -> Vec<ClientCode> {
        let mut all: Vec<_> =
            KNOWN.iter().filter(|known| known.0 == layer).map(|known| ClientCode(known.1)).collect();
        all.dedup();
        all
    }

    /// Returns the client's two-letter Engine API code as ASCII, such as `LH` for Lighthouse.
    pub const fn letters(self) -> [u8; 2] {
        self.0
    }
}

/// Writes the client's name, such as "Lighthouse". Writes the two-letter code itself if it belongs to no known client.
impl fmt::Display for ClientCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match KNOWN.iter().find(|known| known.1 == self.0) {
            Some(known) => f.write_str(known.2),
            None => write!(f, "{}{}", char::from(self.0[0]), char::from(self.0[1])),
        }
    }
}

impl fmt::Debug for ClientCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Which consensus client and execution client software a beacon node runs, such as Lighthouse with Geth. Either may be unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clients {
    /// The consensus client, if known.
    pub consensus: Option<ClientCode>,
    /// The execution client, if known.
    pub execution: Option<ClientCode>,
}

impl Clients {
    /// Returns the code of the consensus client or of the execution client, as selected by `layer`. `None` if that client is unknown.
    pub const fn of(self, layer: Layer) -> Option<ClientCode> {
        match layer {
            Layer::Consensus => self.consensus,
            Layer::Execution => self.execution,
        }
    }

    /// Returns these clients, with any unknown ones filled in from `other`.
    pub fn or(self, other: Clients) -> Clients {
        Clients {
            consensus: self.consensus.or(other.consensus),
            execution: self.execution.or(other.execution),
        }
    }
}

/// Whether a set of beacon nodes runs at least two different consensus clients and at least two different execution clients. `all` has each
/// beacon node's pair of clients. Unknown clients do not count.
pub(super) fn are_diverse(all: impl Iterator<Item = Clients> + Clone) -> bool {
    [Layer::Consensus, Layer::Execution].into_iter().all(|layer| {
        let mut codes = all.clone().filter_map(|clients| clients.of(layer));
        codes.next().is_some_and(|first| codes.any(|code| code != first))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn real_version_strings_name_their_clients() {
        for (layer, text, name) in [
            (Layer::Consensus, "Prysm/Unknown-Local b (linux amd64)", "Prysm"),
            (Layer::Consensus, "Lodestar/dev", "Lodestar"),
            (Layer::Consensus, "Lighthouse/v1.5.1-67da032+/x86_64-linux", "Lighthouse"),
            (Layer::Consensus, "teku/vUNKNOWN+g20fcf48/linux-x86_64", "Teku"),
            (Layer::Consensus, "Nimbus/v26.7.0-4110bc-stateofus", "Nimbus"),
            (Layer::Consensus, "Grandine/2.0.5-70a5c7ea/x86_64-linux", "Grandine"),
            (Layer::Consensus, "Caplin/v3.0.15 linux/amd64", "Caplin"),
            (Layer::Execution, "go-ethereum", "Geth"),
            (Layer::Execution, " geth ", "Geth"),
        ] {
            assert_eq!(ClientCode::named(layer, text).map(|code| code.to_string()).as_deref(), Some(name));
        }
    }

    #[test]
    fn other_texts_and_letters_name_no_client() {
        for text in ["", "/", "Geth", "Lighthouses/v1", "proxy/Teku", "\u{1f4a5}"] {
            assert_eq!(ClientCode::named(Layer::Consensus, text), None, "{text}");
        }
        assert_eq!([*b"XX", *b"lh", *b"A\n", [0; 2]].map(ClientCode::new), [None; 4]);
        assert_eq!(ClientCode::new(*b"ZZ").map(|code| code.to_string()).as_deref(), Some("ZZ"));
    }

    #[test]
    fn diversity_needs_two_known_clients_in_each_layer() {
        let of = |[consensus, execution]: [u8; 2]| Clients {
            consensus: ClientCode::new([consensus; 2]),
            execution: ClientCode::new([execution; 2]),
        };
        let diverse = |all: &[&[u8; 2]]| are_diverse(all.iter().map(|letters| of(**letters)));
        assert!(diverse(&[b"AA", b"BB"]) && diverse(&[b"AA", b"AB", b"BX"]));
        assert!(
            !diverse(&[])
                && !diverse(&[b"AA", b"AB"])
                && !diverse(&[b"AA", b"BA"])
                && !diverse(&[b"AA", b"XX"])
        );
    }
}
