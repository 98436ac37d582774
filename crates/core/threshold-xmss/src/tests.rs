//! Clusters of keepers in one thread, on disks that can crash.

mod cheaters;
mod crashes;
mod derivations;
mod hostile_node;
mod signing;
mod without_dealer;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use eth::{PublicKeyBytes, Root};

use crate::messages::{Query, Topic};
use crate::*;

#[derive(Clone, Default)]
struct Disk {
    saved: Option<(Record, Vec<u8>)>,
    /// By key and batch. A manifest has no number.
    stock: BTreeMap<(usize, Option<u32>), Vec<u8>>,
    unsynced: Vec<(usize, Option<u32>)>,
    vrf_caches: BTreeMap<usize, Vec<u8>>,
    draft: Vec<u8>,
    now_ms: u64,
    confirmed: Option<Code>,
    has_backup: bool,
    /// The power fails at the write that brings this to zero.
    writes_left: Option<u32>,
}

#[derive(Debug)]
struct PowerCut;

impl Disk {
    fn write(&mut self) -> Result<&mut Disk, PowerCut> {
        self.writes_left = self.writes_left.map(|left| left - 1);
        if self.writes_left.take_if(|left| *left == 0).is_none() {
            return Ok(self);
        }

        for place in std::mem::take(&mut self.unsynced).into_iter().step_by(2) {
            self.stock.entry(place).and_modify(|bytes| bytes[7] ^= 1);
        }
        Err(PowerCut)
    }

    fn put(&mut self, place: (usize, Option<u32>), bytes: &[u8]) -> Result<(), PowerCut> {
        self.write()?.stock.insert(place, bytes.to_vec());
        self.unsynced.push(place);
        Ok(())
    }
}

struct Machine {
    disk: Rc<RefCell<Disk>>,
    random: fastrand::Rng,
}

impl Host for Machine {
    type Error = PowerCut;

    fn random(&mut self) -> [u8; 32] {
        std::array::from_fn(|_| self.random.u8(..))
    }

    fn now_ms(&mut self) -> u64 {
        self.disk.borrow().now_ms
    }

    fn read_draft(&mut self) -> Vec<u8> {
        self.disk.borrow().draft.clone()
    }

    fn write_draft(&mut self, job: u32, entry: &[u8]) -> Result<(), PowerCut> {
        let (mut disk, end) = (self.disk.borrow_mut(), (job as usize + 1) * DRAFT_ENTRY_BYTES);
        let draft = &mut disk.write()?.draft;
        draft.resize(draft.len().max(end), 0);
        draft[end - DRAFT_ENTRY_BYTES..end].copy_from_slice(entry);
        Ok(())
    }

    fn delete_draft(&mut self) -> Result<(), PowerCut> {
        self.disk.borrow_mut().draft.clear();
        Ok(())
    }

    fn confirmed_code(&mut self) -> Option<Code> {
        self.disk.borrow().confirmed
    }

    fn has_backup(&mut self) -> bool {
        self.disk.borrow().has_backup
    }

    fn save(&mut self, record: &Record, secrets: &[u8]) -> Result<(), PowerCut> {
        self.disk.borrow_mut().write()?.saved = Some((record.clone(), secrets.to_vec()));
        Ok(())
    }

    fn read_manifest(&mut self, key: usize) -> Option<Vec<u8>> {
        self.disk.borrow().stock.get(&(key, None)).cloned()
    }

    fn read_batch(&mut self, key: usize, number: u32) -> Option<Vec<u8>> {
        self.disk.borrow().stock.get(&(key, Some(number))).cloned()
    }

    fn read_vrf_cache(&mut self, key: usize) -> Option<Vec<u8>> {
        self.disk.borrow().vrf_caches.get(&key).cloned()
    }

    fn write_vrf_cache(&mut self, key: usize, bytes: &[u8]) -> Result<(), PowerCut> {
        self.disk.borrow_mut().write()?.vrf_caches.insert(key, bytes.to_vec());
        Ok(())
    }

    fn write_manifest(&mut self, key: usize, bytes: &[u8]) -> Result<(), PowerCut> {
        self.disk.borrow_mut().put((key, None), bytes)
    }

    fn write_batch(&mut self, key: usize, number: u32, bytes: &[u8]) -> Result<(), PowerCut> {
        self.disk.borrow_mut().put((key, Some(number)), bytes)
    }

    fn sync(&mut self, key: usize) -> Result<(), PowerCut> {
        self.disk.borrow_mut().write()?.unsynced.retain(|(other, _)| *other != key);
        Ok(())
    }

    fn delete_stock(&mut self) -> Result<(), PowerCut> {
        self.disk.borrow_mut().write()?.stock.clear();
        Ok(())
    }
}

const CHAIN_ID: u64 = 560_048;

pub(crate) fn terms(operators: u8, keys: u8) -> Terms {
    let validators = (1..=keys).map(|byte| PublicKeyBytes([byte; 48])).collect();
    let plan = Plan {
        dealer: Some(0),
        validators,
        joining: BTreeMap::new(),
        size: Size::Core,
        leaves: 528,
        first_epoch: 3,
        vrf_first_slot: 100,
        vrf_slots: 64,
    };
    Terms { id: Root([9; 32]), chain_id: CHAIN_ID, operators, plan }
}

/// A response on its way. The network may change it.
struct InFlight {
    requester: u8,
    responder: u8,
    topic: Topic,
    bytes: Vec<u8>,
}

struct Cluster {
    terms: Terms,
    keepers: Vec<Ceremony<Machine>>,
    disks: Vec<Rc<RefCell<Disk>>>,
    starts: u64,
    /// Whether the operators compare their codes.
    confirms: bool,
}

impl Cluster {
    fn new(terms: Terms) -> Cluster {
        let disks = Vec::from_iter((0..terms.operators).map(|_| Rc::default()));
        let mut cluster = Cluster { terms, keepers: Vec::new(), disks, starts: 0, confirms: true };
        cluster.keepers = (0..cluster.terms.operators).map(|operator| cluster.start(operator)).collect();
        cluster
    }

    fn start(&mut self, operator: u8) -> Ceremony<Machine> {
        self.starts += 1;
        let disk = Rc::clone(&self.disks[usize::from(operator)]);
        let saved = disk.borrow().saved.clone();

        let machine = Machine { disk, random: fastrand::Rng::with_seed(self.starts << 32) };
        match saved {
            Some((record, secrets)) => Ceremony::load(machine, record, &secrets).expect("it was saved"),
            None => Ceremony::begin(machine, self.terms.clone(), operator).expect("valid terms"),
        }
    }

    fn restart(&mut self, operator: u8) {
        self.keepers[usize::from(operator)] = self.start(operator);
    }

    fn keeper(&mut self, operator: u8) -> &mut Ceremony<Machine> {
        &mut self.keepers[usize::from(operator)]
    }

    fn work(&mut self, operator: u8) -> bool {
        let mut has_worked = false;
        loop {
            match self.keeper(operator).work() {
                Ok(Pace::Idle) => return has_worked,
                Ok(_) => {}
                Err(PowerCut) => self.restart(operator),
            }
            has_worked = true;
        }
    }

    fn exchange(&mut self, requester: u8, responder: u8, network: &mut impl FnMut(&mut InFlight)) -> bool {
        let Some(query) = self.keeper(requester).query(responder) else { return false };
        let topic = Query::parse(&query).expect("a query").topic;
        let mut response = InFlight {
            requester,
            responder,
            topic,
            bytes: self.keeper(responder).respond(requester, &query),
        };
        network(&mut response);

        self.keeper(requester).receive(responder, &response.bytes).unwrap_or_else(|PowerCut| {
            self.restart(requester);
            true
        })
    }

    /// Each keeper works, and queries each peer while it gets news. Returns whether anything happened.
    fn round(&mut self, network: &mut impl FnMut(&mut InFlight)) -> bool {
        let codes = Vec::from_iter(
            self.keepers.iter().map(|keeper| keeper.record.paired.as_ref().map(|it| it.code())),
        );
        if self.confirms && codes.iter().all(|code| *code == codes[0]) {
            self.disks.iter().for_each(|disk| disk.borrow_mut().confirmed = codes[0]);
        }

        let mut is_busy = false;
        for requester in 0..self.terms.operators {
            is_busy |= self.work(requester);
            for responder in 0..self.terms.operators {
                while self.exchange(requester, responder, network) {
                    is_busy = true;
                }
            }
        }
        is_busy
    }

    /// Runs until `is_reached`, or until nothing happens any more. Returns the outcomes.
    fn run_until(
        &mut self,
        mut network: impl FnMut(&mut InFlight),
        is_reached: impl Fn(&Cluster) -> bool,
    ) -> Vec<Outcome> {
        let mut quiet_rounds = 0;
        while quiet_rounds < 3 && !is_reached(self) {
            quiet_rounds = if self.round(&mut network) { 0 } else { quiet_rounds + 1 };
        }
        self.keepers.iter().map(|keeper| keeper.record.outcome).collect()
    }

    fn run(&mut self) -> Vec<Outcome> {
        self.run_until(|_| {}, |_| false)
    }

    /// Runs to the end, and returns the keys that all keepers have and that the Foundation's verifier accepts.
    #[track_caller]
    fn finish(&mut self) -> Vec<Key> {
        assert_eq!(self.run(), vec![Outcome::Complete; self.keepers.len()]);

        let keys = self.keepers[0].record.keys();
        assert!(self.keepers.iter().all(|keeper| keeper.record.keys() == keys));
        assert!(
            keys.iter()
                .all(|key| registration::register(key, CHAIN_ID, 0).is_some_and(|call| call.len() == 2_394))
        );
        assert_eq!(keys.len(), self.terms.plan.validators.len());
        keys
    }

    /// A cluster whose keepers have confirmed their pairing, and have done nothing since.
    fn confirmed(terms: Terms) -> Cluster {
        let mut cluster = Cluster { confirms: false, ..Cluster::new(terms) };
        cluster.run();

        for (keeper, disk) in cluster.keepers.iter_mut().zip(&cluster.disks) {
            disk.borrow_mut().confirmed = keeper.record.unconfirmed_code();
            assert_eq!(keeper.work().expect("saved"), Pace::Now);
        }
        cluster
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn clusters_of_two_to_seven_make_a_key_that_the_verifier_accepts() {
    for operators in 2..=7 {
        Cluster::new(terms(operators, 1)).finish();
    }
}

#[test]
#[ignore = "takes over five seconds"]
fn a_cluster_of_ten_does_so_with_its_last_operator_as_dealer() {
    let mut terms = terms(10, 1);
    terms.plan.dealer = Some(9);
    Cluster::new(terms).finish();
}

#[test]
fn a_cluster_of_eleven_is_refused_with_the_reason() {
    assert!(terms(11, 1).plan.check(11).is_err_and(|why| why.contains("2 to 10 operators, because")));
}

#[test]
fn no_secret_occurs_twice_and_the_dealer_forgets_the_seeds_of_others() {
    let mut cluster = Cluster::new(terms(4, 2));
    let keys = cluster.finish();
    assert_ne!(keys[0].public_key.parameter(), keys[1].public_key.parameter());

    let mut holders = BTreeMap::<_, usize>::new();
    for disk in &cluster.disks {
        let secrets: record::Secrets =
            serde_json::from_slice(&disk.borrow().saved.as_ref().expect("saved").1).expect("JSON");
        let masks = secrets.seeds.iter().flat_map(|seeds| seeds.masks.values());
        masks
            .chain(secrets.channel_keys.values())
            .for_each(|secret| *holders.entry(secret.clone()).or_default() += 1);
    }
    assert_eq!(Vec::from_iter(holders.into_values()), [2; 6 + 6 + 6]);
}

#[test]
fn a_proof_is_valid_only_for_its_chain_and_validator() {
    let key = Cluster::new(terms(2, 1)).finish().remove(0);
    assert!(registration::register(&key, 1, 0).is_none());
    assert!(
        registration::register(&Key { validator: PublicKeyBytes([2; 48]), ..key }, CHAIN_ID, 0).is_none()
    );
}

#[test]
fn keys_are_ready_only_while_every_operator_reports_stock_and_backup() {
    let mut cluster = Cluster::new(terms(3, 1));
    cluster.finish();
    let lacking = |cluster: &mut Cluster| {
        let Progress { without_stock, without_backup, .. } = cluster.keeper(0).progress();
        (without_stock, without_backup)
    };
    assert_eq!(lacking(&mut cluster), (vec![], vec![0, 1, 2]));

    cluster.disks.iter().for_each(|disk| disk.borrow_mut().has_backup = true);
    cluster.run();
    assert_eq!(lacking(&mut cluster), (vec![], vec![]));

    cluster.run_until(|response| response.bytes.retain(|_| response.responder != 2), |_| false);
    assert_eq!(lacking(&mut cluster), (vec![2], vec![2]));
}
