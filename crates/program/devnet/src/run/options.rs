//! The configuration of a devnet run, and its validation.

use std::collections::BTreeSet;
use std::path::PathBuf;

use eth::{Fork, LocalForks, Preset, Slot, ValidatorIndex};
use mockchain::Clients;
use url::Url;

use super::distance::Distance;
use super::endpoints::NamedClients;
use super::foreign::Foreign;
use super::signed_by::SignedBy;
use crate::Error;

const REAL_SLOT_MS: u64 = 12_000;

/// What the operators get for making and registering post-quantum keys. Most of it is waiting, so a fast machine needs it too.
const MAKING_KEYS_MS: u64 = 96_000;

/// A block must be on time even if the keepers need a second leaf for it, which takes 0.6 s more.
const IZAR_SLOT_MS: u64 = 4_500;

/// The configuration of a devnet run: the cluster's size, the chain, and the faults and events to inject.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of nodes: 4, 7, 10 or 13.
    pub nodes: u8,
    /// The number of validators in the cluster. They use interop keys, and are the embedded chain's only validators.
    pub validators: u64,
    pub slots: u64,
    pub slot_ms: u64,
    /// How many times slower than usual the nodes are expected to be, for example under an emulator. It multiplies the time that they get
    /// to start up before the mock chain's genesis.
    pub pace_factor: u8,
    pub preset: Preset,
    /// Overrides the preset's number of slots per epoch on the embedded chain.
    pub slots_per_epoch: Option<u64>,
    /// The embedded chain's fork schedule.
    pub forks: LocalForks,
    /// The programs to launch for particular nodes in place of the usual `phalanx` executable, such as Charon or another Phalanx build.
    ///
    /// A node whose program is not Phalanx always signs through a validator client, whatever the `signed_by` option says.
    pub foreign: Vec<Foreign>,
    /// The adverse conditions to simulate, such as network latency, limited bandwidth, and slow or faulty beacon nodes.
    pub distance: Distance,
    /// Overrides for the consensus and execution clients that particular mock beacon nodes report to the Phalanx nodes. Beacon nodes
    /// without an override report a diverse mix.
    pub clients: Vec<NamedClients>,
    /// Extra `phalanx run` arguments for the nodes. They are not passed to nodes that an external program runs.
    pub node_flags: Vec<String>,
    /// If true, the nodes get no peer addresses and must connect through a relay.
    pub relay_only: bool,
    /// An existing libp2p relay for the nodes to connect through, instead of one started by the devnet.
    pub relay: Option<Url>,
    /// Whether the nodes create the validators' keys in a distributed key generation ceremony. Otherwise the devnet splits interop keys
    /// into shares.
    pub ceremony: bool,
    /// What signs with the key shares: validator clients, the nodes themselves, or remote signers.
    pub signed_by: SignedBy,
    /// Whether blocks come from external (MEV) builders, instead of being built locally by the beacon nodes.
    pub builder: bool,
    pub blobs: usize,
    /// The total size of the transactions in each block of the embedded chain, in KiB.
    pub payload_kib: usize,
    /// The nodes to kill, each at the start of the given slot. Nodes are numbered from 0, and the run's slots from 1.
    pub kills: Vec<(usize, Slot)>,
    /// The nodes to restart, each at the start of the given slot.
    pub restarts: Vec<(usize, Slot)>,
    /// The nodes that swap software during the run, each at the start of the given slot. A node switches from its external program in
    /// `foreign` to this Phalanx build, or back.
    pub switches: Vec<(usize, Slot)>,
    /// The slot in which the embedded chain simulates a reorg. This slot's block skips the previous block, which is orphaned.
    ///
    /// A reorg in the first slot of epoch N also changes the duties of epoch N + 1.
    pub reorg: Option<Slot>,
    /// If set, the devnet's mock chain justifies no epoch after this one, as if too few validators were attesting.
    pub last_justified: Option<eth::Epoch>,
    /// Validators with this index or a higher one are in at most one sync subcommittee of the devnet's mock chain, as nearly all are on a
    /// large network. Other validators may be in several.
    pub one_subcommittee_from: Option<ValidatorIndex>,
    /// If true, the devnet's mock chain assigns no sync committee duties.
    pub no_sync_duties: bool,
    /// The slot in which the devnet starts to replace the highest-numbered operator with a new one. `None` for no replacement.
    pub replace: Option<Slot>,
    /// Validators that exit, with the slot in which the exit is submitted.
    pub exits: Vec<(ValidatorIndex, Slot)>,
    /// A directory to keep the files in, which must be empty or not exist. If unset, the files are removed at the end.
    pub dir: Option<PathBuf>,
    /// A real chain's beacon node to use instead of the embedded chain. The validators must have interop keys and must not be running
    /// anywhere else.
    pub beacon_node: Option<Url>,
    pub node_program: PathBuf,
    pub log_level: String,
}

impl Options {
    /// Returns the default options: four nodes and 32 validators on the minimal preset, for slightly more than four epochs so that the
    /// chain finalizes.
    pub fn new(node_program: PathBuf) -> Options {
        Options {
            nodes: 4,
            validators: 32,
            slots: 34,
            slot_ms: 2000,
            pace_factor: 1,
            preset: Preset::Minimal,
            slots_per_epoch: None,
            forks: LocalForks::HEZE,
            foreign: Vec::new(),
            distance: Distance::default(),
            clients: Vec::new(),
            node_flags: Vec::new(),
            relay_only: false,
            relay: None,
            ceremony: false,
            signed_by: SignedBy::default(),
            builder: false,
            blobs: 0,
            payload_kib: 0,
            kills: Vec::new(),
            restarts: Vec::new(),
            switches: Vec::new(),
            reorg: None,
            last_justified: None,
            one_subcommittee_from: None,
            no_sync_duties: false,
            replace: None,
            exits: Vec::new(),
            dir: None,
            beacon_node: None,
            node_program,
            log_level: "info".to_owned(),
        }
    }

    /// The epoch of the Izar fork, if the run reaches it.
    pub fn izar(&self) -> Option<eth::Epoch> {
        let (fork, epoch) = self.forks.last();
        (!fork.has_bls()).then_some(epoch)
    }

    /// Returns a slot duration, in milliseconds, that keeps the run short but leaves enough time for duties, even during the scheduled node
    /// outages.
    ///
    /// If the run simulates network or beacon node conditions, returns mainnet's 12 seconds. Simulated delays do not shrink with the slot,
    /// so only full-length slots show whether blocks would be on time.
    pub fn good_slot_ms(&self) -> u64 {
        let usual_ms = match self.most_dead() {
            // Lines do not get faster with shorter slots, so only real slots show whether blocks are in time.
            _ if self.distance.is_given() => REAL_SLOT_MS,
            0 if self.reaches_gloas() => 3000,
            0 => 2000,
            _ => self.shortest_slot_ms() + 600,
        };

        // The registrations need two epochs to become final.
        let slots_per_epoch = self.slots_per_epoch.unwrap_or(self.preset.slots_per_epoch());
        let slots = self.izar().map(|izar| izar.0.saturating_sub(2).saturating_mul(slots_per_epoch).max(1));
        usual_ms.max(slots.map_or(0, |slots| {
            (MAKING_KEYS_MS / slots).next_multiple_of(100).clamp(IZAR_SLOT_MS, REAL_SLOT_MS)
        }))
    }

    /// Returns the maximum number of nodes that are down at the same time. A node that is restarted with a different client, such as
    /// Charon, counts as briefly down.
    pub fn most_dead(&self) -> usize {
        let dead_at =
            |slot: Slot| (0..usize::from(self.nodes)).filter(|node| self.is_dead(*node, slot)).count();
        let switching = |slot: Slot| self.switches.iter().filter(|(_, at)| *at == slot).count();
        self.kills
            .iter()
            .chain(&self.switches)
            .map(|(_, slot)| dead_at(*slot) + switching(*slot))
            .max()
            .unwrap_or(0)
    }

    /// Rejects options that are impossible or pointless.
    ///
    /// # Errors
    /// Describes the first invalid option.
    pub fn check(&self) -> Result<(), Error> {
        let refuse = |why: String| Err(Error::Options(why));
        if !matches!(self.nodes, 4 | 7 | 10 | 13) {
            return refuse(format!("{} nodes requested, but a devnet must have 4, 7, 10 or 13", self.nodes));
        }
        if self.slots == 0 {
            return refuse("no slots to run".to_owned());
        }
        if self.ceremony && self.beacon_node.is_some() {
            return refuse(
                "validators created in a new key ceremony do not exist on a real chain".to_owned(),
            );
        }
        self.check_foreign()?;
        self.check_kills()?;
        self.check_distance()?;
        self.check_endpoints()?;
        if let Some(first) = self.node_flags.first().filter(|first| !first.starts_with("--")) {
            return refuse(format!("--node-flags starts with {first:?}, which is not a flag"));
        }
        self.check_exits()?;
        self.check_reorg()?;
        self.check_fork()?;
        self.check_izar()?;
        if let Some(slot) = self.replace {
            self.check_slot(slot)?;
            // New key shares begin eleven epochs after the ceremony.
            let least = slot.0 + 12 * self.slots_per_epoch.unwrap_or(self.preset.slots_per_epoch());
            if self.slots < least {
                return refuse(format!(
                    "{} slots are too few to replace an operator at slot {slot}: run at least {least}",
                    self.slots
                ));
            }
        }
        let shortest = self.shortest_slot_ms();
        if self.beacon_node.is_none() && self.slot_ms < shortest {
            let (slot_ms, dead) = (self.slot_ms, self.most_dead());
            return refuse(format!(
                "{slot_ms} ms slots are too short: with {dead} dead nodes, unresponsive leaders cost up to {dead} s before each \
                 deadline, so a slot needs at least {shortest} ms ({} recommended)",
                self.good_slot_ms()
            ));
        }
        Ok(())
    }

    /// Returns the external program that runs this node, if any.
    pub(super) fn foreign(&self, node: usize) -> Option<&Foreign> {
        self.foreign.iter().find(|foreign| foreign.nodes.contains(&node))
    }

    /// Returns the kind of signer that the node with index `node` uses: for example a validator client, the node's own keystores, or a
    /// remote signer. A node that does not run Phalanx always uses a validator client.
    pub(super) fn signed_at(&self, node: usize) -> SignedBy {
        if self.foreign(node).is_none_or(Foreign::is_phalanx) { self.signed_by } else { SignedBy::Client }
    }

    /// Returns the consensus and execution clients that a mock beacon node claims to run. Uses the last matching entry in `clients`. By
    /// default, the clients rotate, so that consecutive beacon nodes claim different ones.
    pub(super) fn clients_at(&self, node: usize, endpoint: usize) -> Clients {
        let named = self.clients.iter().rfind(|named| named.at.contains(node, endpoint));
        named.map_or(Clients::diverse(node + endpoint), |named| named.clients)
    }

    pub(super) fn needs_relay(&self) -> bool {
        self.relay.is_none() && (self.relay_only || self.foreign.iter().any(|foreign| foreign.uses("relay")))
    }

    fn check_foreign(&self) -> Result<(), Error> {
        let refuse = |why: String| Err(Error::Options(why));
        let mut seen = BTreeSet::new();
        for foreign in &self.foreign {
            for node in &foreign.nodes {
                self.check_node(*node)?;
                if !seen.insert(*node) {
                    return refuse(format!("two different programs are assigned to node {node}"));
                }
            }
            if self.relay_only && (foreign.uses("p2p") || foreign.uses("peers")) {
                return refuse(
                    "{p2p} and {peers} are not available when nodes connect only through a relay".to_owned(),
                );
            }
        }
        if let Some((node, _)) = self.switches.iter().find(|(node, _)| !seen.contains(node)) {
            return refuse(format!(
                "node {node} is set to switch programs, but --foreign gives no other program for it"
            ));
        }
        if self.replace.is_some() && (self.relay_only || self.relay.is_some() || !self.foreign.is_empty()) {
            return refuse(
                "an operator can only be replaced if all nodes run this program and no relay is used"
                    .to_owned(),
            );
        }
        Ok(())
    }

    fn check_distance(&self) -> Result<(), Error> {
        let refuse = |why: &str| Err(Error::Options(why.to_owned()));
        let distance = &self.distance;
        distance.named_nodes().try_for_each(|node| self.check_node(node))?;
        if self.beacon_node.is_some() && distance.changes_beacon_nodes() {
            return refuse("delays and faults can only be injected into the embedded chain's beacon nodes");
        }
        if distance.has_lines() && self.relay.is_some() {
            return refuse("simulated network links only work with the devnet's own relay: remove --relay");
        }
        if distance.has_lines() && self.needs_relay() && !self.relay_only {
            return refuse(
                "nodes that meet through {relay} would connect directly and bypass the simulated network links: add --relay-only",
            );
        }
        if distance.is_given() { distance.check(self.slot_ms) } else { Ok(()) }
    }

    fn check_endpoints(&self) -> Result<(), Error> {
        if self.beacon_node.is_some() && !self.clients.is_empty() {
            return Err(Error::Options(
                "client names cannot be overridden for a real beacon node".to_owned(),
            ));
        }
        let (faults, count) = (&self.distance.beacon_faults, self.distance.endpoints());
        for at in faults.iter().map(|fault| &fault.at).chain(self.clients.iter().map(|named| &named.at)) {
            at.nodes.iter().flatten().try_for_each(|node| self.check_node(*node))?;
            if let Some(endpoint) = at.endpoints.iter().flatten().find(|endpoint| **endpoint >= count) {
                return Err(Error::Options(format!(
                    "beacon node {endpoint} does not exist; the highest is {}. Add more with --beacon-nodes",
                    count - 1
                )));
            }
        }
        faults
            .iter()
            .flat_map(|fault| [fault.from, fault.until])
            .flatten()
            .try_for_each(|slot| self.check_slot(slot))
    }

    fn check_node(&self, node: usize) -> Result<(), Error> {
        if node >= usize::from(self.nodes) {
            return Err(Error::Options(format!(
                "node {node} does not exist; the highest is {}",
                self.nodes - 1
            )));
        }
        Ok(())
    }

    fn check_kills(&self) -> Result<(), Error> {
        let all = self.kills.iter().chain(&self.restarts).chain(&self.switches);
        for (node, slot) in all {
            self.check_node(*node)?;
            self.check_slot(*slot)?;
        }
        let kills: BTreeSet<_> = self.kills.iter().map(|(node, slot)| (*node, *slot)).collect();
        for (node, slot) in &self.restarts {
            let killed_before = kills.range((*node, Slot(0))..(*node, *slot)).next().is_some();
            if !killed_before {
                return Err(Error::Options(format!(
                    "node {node} is set to restart at slot {slot}, but is not stopped before that slot"
                )));
            }
        }
        Ok(())
    }

    fn check_exits(&self) -> Result<(), Error> {
        for (validator, slot) in &self.exits {
            if self.beacon_node.is_none() && validator.0 >= self.validators {
                let last = self.validators.saturating_sub(1);
                return Err(Error::Options(format!(
                    "validator {validator} does not exist; the highest is {last}"
                )));
            }
            self.check_slot(*slot)?;
        }
        Ok(())
    }

    fn check_reorg(&self) -> Result<(), Error> {
        let Some(slot) = self.reorg else { return Ok(()) };
        if self.beacon_node.is_some() {
            return Err(Error::Options("a reorg can only be triggered on the embedded chain".to_owned()));
        }
        if slot < Slot(2) {
            return Err(Error::Options(format!("there is no block before slot {slot} to drop")));
        }
        self.check_slot(slot)
    }

    fn check_izar(&self) -> Result<(), Error> {
        let Some(epoch) = self.izar() else { return Ok(()) };
        let first = epoch.0.saturating_mul(self.slots_per_epoch.unwrap_or(self.preset.slots_per_epoch()));

        let why = match () {
            () if epoch.0 < 2 => {
                "making post-quantum keys takes a few epochs: schedule Izar later, such as izar@6"
            }
            () if self.preset == Preset::Mainnet => {
                "only the minimal preset can reach Izar: mainnet's post-quantum keys take hours to make"
            }
            () if self.nodes > 10 || self.validators > 64 => {
                "at most 10 nodes and 64 validators can get post-quantum keys in one run"
            }
            () if self.replace.is_some() => "an operator with post-quantum keys cannot be replaced",
            () if self.exits.iter().any(|(_, slot)| slot.0 + 1 >= first) => {
                "signed exits end with Izar: schedule them earlier"
            }
            () => return Ok(()),
        };
        Err(Error::Options(why.to_owned()))
    }

    fn check_fork(&self) -> Result<(), Error> {
        if self.beacon_node.is_some() && self.forks != LocalForks::HEZE {
            return Err(Error::Options("a fork can only be scheduled on the embedded chain".to_owned()));
        }
        let slots = self.slots_per_epoch.unwrap_or(self.preset.slots_per_epoch());
        let (fork, epoch) = self.forks.last();
        let first = epoch.0.saturating_mul(slots);
        if first >= self.slots {
            let last = self.slots;
            return Err(Error::Options(format!(
                "{fork} starts at slot {first}, after the run ends at slot {last}"
            )));
        }
        Ok(())
    }

    fn check_slot(&self, slot: Slot) -> Result<(), Error> {
        if slot == Slot(0) || slot.0 > self.slots {
            let last = self.slots;
            return Err(Error::Options(format!(
                "slot {slot} is outside the run, which covers slots 1 to {last}"
            )));
        }
        Ok(())
    }

    /// Returns the shortest slot duration, in milliseconds, at which duties still succeed during the scheduled node outages.
    ///
    /// Each consensus leader that is down costs one round timeout: one second, or 1.5 seconds for a block proposal. The sum of these
    /// timeouts must fit into a third of a slot, or a quarter from Gloas on, for two reasons:
    ///
    /// - A block must arrive within that time, or sync committee members sign different heads.
    /// - Aggregates and sync contributions have only that much time before the next block, and only that block can include them.
    ///
    /// Outages are ignored if the run simulates network delays (`distance`). Such a run is meant to find out whether duties succeed in
    /// time, so it must be allowed to fail.
    fn shortest_slot_ms(&self) -> u64 {
        let parts = if self.reaches_gloas() { 4 } else { 3 };
        match self.most_dead() as u64 {
            dead @ 1.. if !self.distance.is_given() => parts * (1000 * dead + 800),
            _ => 500,
        }
    }

    fn reaches_gloas(&self) -> bool {
        self.forks.last().0 >= Fork::Gloas
    }

    fn is_dead(&self, node: usize, slot: Slot) -> bool {
        let last = |events: &[(usize, Slot)]| {
            events.iter().filter(|(which, at)| *which == node && *at <= slot).map(|(_, at)| *at).max()
        };
        last(&self.kills) > last(&self.restarts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options() -> Options {
        Options::new(PathBuf::from("phalanx"))
    }

    #[test]
    fn the_defaults_are_fine_with_up_to_f_nodes_dead() {
        options().check().expect("the plain defaults");
        for (nodes, dead) in [(4, 1), (7, 2), (10, 3), (13, 4)] {
            let kills = (0..dead).map(|node| (node, Slot(3 + node as u64))).collect();
            let run = Options { nodes, kills, ..options() };
            for run in [run.clone(), Options { forks: LocalForks::FULU, ..run }] {
                let slot_ms = run.good_slot_ms();
                Options { slot_ms, ..run }.check().expect("the slots are long enough");
            }
        }
    }

    #[test]
    fn impossible_options_are_refused_with_the_reason() {
        let refused = |options: Options| options.check().expect_err("refused").to_string();
        assert!(refused(Options { nodes: 5, ..options() }).contains("5 nodes"));
        assert!(refused(Options { slots: 0, ..options() }).contains("no slots"));
        assert!(
            refused(Options { kills: vec![(4, Slot(1))], ..options() }).contains("node 4 does not exist")
        );
        assert!(refused(Options { kills: vec![(0, Slot(99))], ..options() }).contains("slot 99"));
        assert!(refused(Options { kills: vec![(0, Slot(2))], ..options() }).contains("too short"));
        let exits = vec![(ValidatorIndex(32), Slot(2))];
        assert!(refused(Options { exits, ..options() }).contains("validator 32 does not exist"));
        let exits = vec![(ValidatorIndex(0), Slot(35))];
        assert!(refused(Options { exits, ..options() }).contains("slot 35"));
        assert!(refused(Options { reorg: Some(Slot(1)), ..options() }).contains("no block before slot 1"));
        assert!(refused(Options { reorg: Some(Slot(35)), ..options() }).contains("slot 35"));
        let beacon_node = Some("http://127.0.0.1:1".parse().expect("a URL"));
        let elsewhere = Options { reorg: Some(Slot(8)), beacon_node, ..options() };
        assert!(refused(elsewhere).contains("on the embedded chain"));
        assert!(refused(Options { restarts: vec![(0, Slot(2))], ..options() }).contains("not stopped"));
        let late = "gloas@2,heze@5".parse().expect("a schedule");
        assert!(refused(Options { forks: late, ..options() }).contains("after the run ends"));
    }

    #[test]
    fn other_programs_may_run_any_nodes_that_exist() {
        let with = |foreign: &[&str]| {
            let foreign = foreign.iter().map(|text| text.parse().expect("a command")).collect();
            Options { foreign, ..options() }
        };
        with(&["2,3=other {relay}", "1=older {p2p}"]).check().expect("node 0 is left");
        assert!(with(&["2,3=other {relay}"]).needs_relay());
        assert!(!with(&["2,3=other {p2p}"]).needs_relay());
        let refused = |options: Options| options.check().expect_err("refused").to_string();
        assert!(refused(with(&["4=other"])).contains("node 4 does not exist"));
        assert!(refused(with(&["2=other", "2=older"])).contains("node 2"));
        with(&["0,1,2,3=other"]).check().expect("all nodes are of another program");
        let switch =
            |node| Options { switches: vec![(node, Slot(2))], slot_ms: 8000, ..with(&["2=older {run}"]) };
        switch(2).check().expect("node 2 has two programs");
        assert!(refused(switch(1)).contains("no other program"));
        let own = Options { signed_by: SignedBy::Own, ..with(&["1=older {run}", "2=other"]) };
        assert_eq!(
            [0, 1, 2].map(|node| own.signed_at(node)),
            [SignedBy::Own, SignedBy::Own, SignedBy::Client]
        );
        let behind = Options { relay_only: true, ..with(&["2=other {p2p}"]) };
        assert!(refused(behind).contains("{p2p} and {peers} are not available"));
        let replaced = Options { replace: Some(Slot(2)), slots: 200, ..with(&["2=other"]) };
        assert!(refused(replaced).contains("can only be replaced"));
    }

    #[test]
    fn the_clients_named_last_hold_and_the_others_are_diverse() {
        let clients = ["all/0=prysm+geth", "1=teku"].map(|text| text.parse().expect("clients")).to_vec();
        let named = Options { clients, ..options() };
        let expected = ["prysm+geth", "teku", "teku+nethermind", "prysm+besu"]
            .map(|text| text.parse().expect("clients"));
        assert_eq!([(0, 0), (1, 0), (0, 1), (0, 2)].map(|(node, at)| named.clients_at(node, at)), expected);
    }

    #[test]
    fn restarted_nodes_do_not_count_as_dead() {
        let kills = vec![(0, Slot(2)), (1, Slot(6)), (2, Slot(7))];
        let with = |restarts| Options { kills: kills.clone(), restarts, ..options() }.most_dead();
        assert_eq!(with(Vec::new()), 3);
        assert_eq!(with(vec![(0, Slot(5))]), 2);
        assert_eq!(with(vec![(0, Slot(5)), (1, Slot(7))]), 1);
    }
}
