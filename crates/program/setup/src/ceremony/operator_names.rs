//! Builds the operator names that a ceremony shows in progress and error messages.

use std::collections::BTreeMap;

use cluster::OperatorName;
use net::ceremony::Host;
use qbft::PeerIndex;

pub(super) struct OperatorNames {
    host: Host,
    nicknames: BTreeMap<PeerIndex, String>,
}

impl OperatorNames {
    pub(super) fn new(host: Host) -> OperatorNames {
        OperatorNames { host, nicknames: BTreeMap::new() }
    }

    pub(super) fn learn(&mut self, peer: PeerIndex, nickname: String) {
        self.nicknames.insert(peer, nickname);
    }

    pub(super) fn of(&self, peer: PeerIndex) -> OperatorName {
        let nickname = self.nicknames.get(&peer).map_or("", String::as_str);
        OperatorName::at(peer.0).nickname(nickname).peer_name(self.host.peer_name(peer))
    }
}
