//! Assigns ports to the nodes that one operator runs for several clusters on one machine, avoiding any port that another node's own
//! settings already use.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use anyhow::Context;

use super::{ADDRESSES, own_addresses};
use crate::errors::Help;
use crate::fleet::{Fleet, MOST_CLUSTERS, Member, Ports, require_name, same_key};

impl Member {
    /// Returns the P2P listen addresses that this node's `phalanx.toml` or `last-start.toml` sets.
    ///
    /// An operator may run a fleet of nodes on one machine, and Phalanx assigns each of those nodes a port. An address returned here
    /// overrides the assigned port.
    pub(crate) fn own_addresses_for_peers(&self) -> Vec<SocketAddr> {
        own_addresses(&self.directory, &["p2p-tcp-address"])
    }

    /// Returns the port sets that this node's own settings overlap, so that no other node is assigned one of them.
    ///
    /// Nodes on one machine are assigned ports in sets of three, such as 21007, 22007 and 23007. A node that is configured to listen on
    /// 22007 occupies that whole set.
    fn own_ports(&self) -> Vec<Ports> {
        own_addresses(&self.directory, &ADDRESSES)
            .iter()
            .filter_map(|address| Ports::around(address.port()))
            .collect()
    }
}

impl Fleet {
    /// Returns a cluster's ports, assigning them if the cluster is new. A new cluster gets the ports in its node's own settings, or else
    /// the first unassigned ones that are free on this machine.
    pub(crate) fn admit(&self, name: &str) -> anyhow::Result<Ports> {
        self.admit_preferring(name, None)
    }

    /// Returns the ports (P2P, monitoring and validator API) of this operator's node in the cluster `name`. If the node has none yet,
    /// assigns and saves a set of three.
    ///
    /// The node gets the first of these sets that no other node in the fleet has taken:
    ///
    /// 1. A set from which the node's own settings already use a port.
    /// 2. `previous`, the set that the node had on another machine.
    /// 3. The lowest set whose ports are all free on this machine.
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
        // A stopped node binds no port, so only its settings show which ports it needs.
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
