//! Gives a cluster its ports in a fleet. The ports that any node's own settings name are taken.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use anyhow::Context;

use super::own_addresses;
use crate::errors::Help;
use crate::fleet::{Fleet, MOST_CLUSTERS, Member, Ports, require_name, same_key};

impl Member {
    /// The addresses for peers that the node's own settings name. They count before those of the fleet.
    pub(crate) fn own_addresses_for_peers(&self) -> Vec<SocketAddr> {
        own_addresses(&self.directory, &["p2p-tcp-address"])
    }

    /// The numbers of the fleet whose ports the node's own settings name.
    fn own_ports(&self) -> Vec<Ports> {
        let flags = ["p2p-tcp-address", "p2p-udp-address", "monitoring-address", "validator-api-address"];
        own_addresses(&self.directory, &flags)
            .iter()
            .filter_map(|address| Ports::around(address.port()))
            .collect()
    }
}

impl Fleet {
    /// The ports of a cluster. A new one gets those that its node names itself, or else the first that no cluster has and that are free on
    /// this machine.
    pub(crate) fn admit(&self, name: &str) -> anyhow::Result<Ports> {
        self.admit_preferring(name, None)
    }

    /// The same for a cluster that has had these ports on another machine.
    pub(crate) fn admit_preferring(&self, name: &str, previous: Option<Ports>) -> anyhow::Result<Ports> {
        let _claim = self.claim()?;
        let mut all = self.ports()?;
        if let Some(known) = all.get(name) {
            return Ok(*known);
        }
        require_name(name)?;
        let newcomer = self.member(name);
        let mut others = self.members(&[])?;
        others.retain(|other| other.name != name);
        if let Some(identity) = newcomer.identity()
            && let Some(twin) = others.iter().find(|other| other.identity() == Some(identity))
        {
            anyhow::bail!("{}", same_key(&twin.name));
        }
        // A stopped node holds no port, so only its settings tell that it needs one.
        let mut taken: BTreeSet<Ports> = all.values().copied().collect();
        taken.extend(others.iter().flat_map(Member::own_ports));
        let preferred = newcomer.own_ports().into_iter().chain(previous).find(|ports| !taken.contains(ports));
        let first_free = || {
            (1..=MOST_CLUSTERS)
                .filter_map(Ports::numbered)
                .find(|ports| !taken.contains(ports) && ports.are_free())
        };
        let ports = preferred
            .or_else(first_free)
            .with_context(|| format!("no free ports left. A fleet can have at most {MOST_CLUSTERS} clusters"))
            .help("remove unused clusters with `phalanx fleet remove`")?;
        all.insert(name.to_owned(), ports);
        self.write_ports(&all)
            .context("cannot assign ports to the cluster")
            .help(format!("Run `phalanx fleet add {name}` as the fleet's user"))?;
        Ok(ports)
    }
}
