//! Options for each node's mock beacon nodes: which of them have a fault, and which clients they claim to run.

use std::ops::Range;
use std::str::FromStr;

use eth::Slot;
use mockchain::{Clients, Fault};

/// The maximum number of beacon nodes per node.
pub(super) const ENDPOINTS_AT_MOST: u8 = 8;

/// Selects some of the cluster's beacon nodes. `nodes` picks cluster nodes, and `endpoints` picks among the beacon nodes of each picked
/// node. Indices are zero-based. In either field, `None` means all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Selection {
    pub(super) nodes: Option<Vec<usize>>,
    pub(super) endpoints: Option<Vec<usize>>,
}

/// A fault to inject into selected beacon nodes for a range of slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BeaconFault {
    pub(super) at: Selection,
    pub(super) fault: Fault,
    /// The fault's first slot, or `None` if it is active before the nodes start.
    pub(super) from: Option<Slot>,
    /// The fault's last slot, or `None` if it never ends.
    pub(super) until: Option<Slot>,
}

/// Makes the mock beacon nodes selected by `at` identify themselves as particular consensus and execution clients, such as Lighthouse and
/// Geth.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedClients {
    pub(super) at: Selection,
    pub(super) clients: Clients,
}

impl Selection {
    pub(super) fn contains(&self, node: usize, endpoint: usize) -> bool {
        let has = |list: &Option<Vec<usize>>, one| list.as_ref().is_none_or(|list| list.contains(&one));
        has(&self.nodes, node) && has(&self.endpoints, endpoint)
    }

    /// Parses the prefix `NODES[/ENDPOINTS]=`, and returns it with the remaining text. `NODES` selects cluster nodes, and `ENDPOINTS`
    /// selects among each one's beacon nodes. Both are comma-separated indices or `all`, which is the default for `ENDPOINTS`.
    fn read(text: &str) -> Option<(Selection, &str)> {
        let list = |text: &str| match text {
            "all" => Some(None),
            _ => text.split(',').map(|one| one.parse().ok()).collect::<Option<Vec<usize>>>().map(Some),
        };
        let (selection, rest) = text.split_once('=')?;
        let (nodes, endpoints) = selection.split_once('/').unwrap_or((selection, "all"));
        Some((Selection { nodes: list(nodes)?, endpoints: list(endpoints)? }, rest))
    }
}

impl BeaconFault {
    pub(super) fn slots(&self) -> Range<Slot> {
        self.from.unwrap_or(Slot(0))..Slot(self.until.map_or(u64::MAX, |last| last.0.saturating_add(1)))
    }
}

/// Parses `NODES[/ENDPOINTS]=FAULT[@FROM[-UNTIL]]`. `NODES` selects cluster nodes, and `ENDPOINTS` selects among each one's beacon nodes,
/// by zero-based index or `all`. `FROM` and `UNTIL` are the fault's first and last slot.
///
/// For example, `1,2/0=stale@8-15` makes the first beacon node of nodes 1 and 2 stale in slots 8 to 15.
impl FromStr for BeaconFault {
    type Err = String;

    fn from_str(text: &str) -> Result<BeaconFault, String> {
        let form = || {
            format!(
                "{text:?} is not in the form NODES[/ENDPOINTS]=FAULT[@FROM[-UNTIL]], such as all/0=hung or 1,2/0=stale@8-15"
            )
        };
        let (at, rest) = Selection::read(text).ok_or_else(form)?;
        let (fault, slots) = split(rest, '@');
        let (from, until) = slots.map(|slots| split(slots, '-')).unzip();
        let slot =
            |slot: Option<&str>| slot.map(|slot| slot.parse().map(Slot)).transpose().map_err(|_| form());
        let (from, until) = (slot(from)?, slot(until.flatten())?);
        if until.is_some() && until < from {
            return Err(format!("in {text:?} the fault ends before it begins"));
        }
        Ok(BeaconFault { at, fault: fault.parse()?, from, until })
    }
}

/// Parses `NODES[/ENDPOINTS]=CONSENSUS[+EXECUTION]`. `NODES` lists cluster nodes by index, and `ENDPOINTS` lists which of their beacon
/// nodes are meant (by default, all). For example, `0,1/0=teku+besu` makes the first beacon node of nodes 0 and 1 claim to run Teku and
/// Besu.
impl FromStr for NamedClients {
    type Err = String;

    fn from_str(text: &str) -> Result<NamedClients, String> {
        let (at, clients) = Selection::read(text).ok_or_else(|| {
            format!(
                "{text:?} is not in the form NODES[/ENDPOINTS]=CONSENSUS[+EXECUTION], such as 0,1/0=teku+besu"
            )
        })?;
        Ok(NamedClients { at, clients: clients.parse()? })
    }
}

fn split(text: &str, at: char) -> (&str, Option<&str>) {
    text.split_once(at).map_or((text, None), |(before, after)| (before, Some(after)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_names_its_beacon_nodes_and_its_slots_with_both_ends() {
        let read = |text: &str| text.parse::<BeaconFault>().expect("right");
        let some = read("1,3/0=later:300@8-15");
        assert_eq!((some.fault, some.slots()), (Fault::Later(300), Slot(8)..Slot(16)));
        assert_eq!(
            [(3, 0), (3, 1), (2, 0)].map(|(node, at)| some.at.contains(node, at)),
            [true, false, false]
        );
        assert_eq!(read("all/1=phantom-heads@3").slots(), Slot(3)..Slot(u64::MAX));
        let whole = read("2=fork");
        assert!(whole.at.contains(2, 7) && whole.slots().contains(&Slot(0)));
    }
}
