//! One keeper's processor time for a leaf without a dealer, and for a signature. The Foundation's library signs alone, for comparison.

#![allow(clippy::disallowed_types, clippy::print_stdout)] // A benchmark needs a clock, and prints.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

use eth::{PublicKeyBytes, Root};
use eth_xmss_vrf::xmss;
use threshold_xmss::signing::{Dates, DatesFile, Event, Kind, Moment, Rules, Signer, Stocks, Subject, Voter};
use threshold_xmss::{Ceremony, Code, Host, Network, Outcome, Pace, Plan, PublicKey, Record, Size, Terms};

const LEAVES: u32 = 1 << 14;
const SIGNATURES: u32 = 200;

/// The disk and the clock of a keeper with one key.
#[derive(Clone, Default)]
struct Memory {
    batches: Rc<RefCell<BTreeMap<u32, Vec<u8>>>>,
    now_ms: Rc<Cell<u64>>,
    code: Option<Code>,
}

impl Host for Memory {
    type Error = Infallible;

    fn random(&mut self) -> [u8; 32] {
        std::array::from_fn(|_| fastrand::u8(..))
    }
    fn now_ms(&mut self) -> u64 {
        self.now_ms.get()
    }
    fn confirmed_code(&mut self) -> Option<Code> {
        self.code
    }
    fn has_backup(&mut self) -> bool {
        false
    }
    fn save(&mut self, record: &Record, _: &[u8]) -> Result<(), Infallible> {
        self.code = record.code();
        Ok(())
    }
    fn read_manifest(&mut self, _: usize) -> Option<Vec<u8>> {
        None
    }
    fn read_batch(&mut self, _: usize, number: u32) -> Option<Vec<u8>> {
        self.batches.borrow().get(&number).cloned()
    }
    fn read_vrf_cache(&mut self, _: usize) -> Option<Vec<u8>> {
        None
    }
    fn read_draft(&mut self) -> Vec<u8> {
        Vec::new()
    }
    fn write_batch(&mut self, _: usize, number: u32, bytes: &[u8]) -> Result<(), Infallible> {
        self.batches.borrow_mut().insert(number, bytes.to_vec());
        Ok(())
    }
    fn write_vrf_cache(&mut self, _: usize, _: &[u8]) -> Result<(), Infallible> {
        Ok(())
    }
    fn write_manifest(&mut self, _: usize, _: &[u8]) -> Result<(), Infallible> {
        Ok(())
    }
    fn write_draft(&mut self, _: u32, _: &[u8]) -> Result<(), Infallible> {
        Ok(())
    }
    fn sync(&mut self, _: usize) -> Result<(), Infallible> {
        Ok(())
    }
    fn delete_draft(&mut self) -> Result<(), Infallible> {
        Ok(())
    }
    fn delete_stock(&mut self) -> Result<(), Infallible> {
        Ok(())
    }
}

impl DatesFile for Memory {
    fn save(&mut self, _: &Dates) -> bool {
        true
    }
}

impl Stocks for Memory {
    fn read_batch(&mut self, _: &PublicKey, number: u32) -> Option<Vec<u8>> {
        Host::read_batch(self, 0, number)
    }
}

struct Cluster(Vec<Ceremony<Memory>>);

impl Cluster {
    fn new(operators: u8, dealer: Option<u8>) -> Cluster {
        let plan = Plan {
            dealer,
            validators: vec![PublicKeyBytes([1; 48])],
            joining: BTreeMap::new(),
            size: Size::TestNetwork,
            leaves: LEAVES,
            first_epoch: 0,
            vrf_first_slot: 0,
            vrf_slots: 64,
        };
        let terms = Terms { id: Root::ZERO, chain_id: 1, operators, plan };
        Cluster(
            (0..operators)
                .map(|me| Ceremony::begin(Memory::default(), terms.clone(), me).expect("valid"))
                .collect(),
        )
    }

    /// Each keeper queries each peer twice, and messages make 16 hops.
    fn second(&mut self) {
        let all = 0..self.0.len();
        let network = Network { reachable: all.clone().map(|at| at as u8).collect(), backlog_ms: 0 };

        for me in all.clone() {
            self.0[me].host().now_ms.update(|now| now + 1_000);
            self.0[me].set_network(&network);
            while self.0[me].work() == Ok(Pace::Now) {}

            for peer in all.clone().chain(all.clone()) {
                let Some(query) = self.0[me].query(peer as u8) else { continue };
                let response = self.0[peer].respond(me as u8, &query);
                let Ok(_) = self.0[me].receive(peer as u8, &response);
            }
        }

        for sender in (0..16).flat_map(|_| all.clone()) {
            for (receiver, message) in self.0[sender].take_messages() {
                let Ok(()) = self.0[usize::from(receiver)].deliver(sender as u8, &message);
            }
        }
    }

    fn leaves(&mut self) -> u32 {
        16 * self.0[0].host().batches.borrow().len() as u32
    }
}

/// Includes the trials, the queries and the links' encryption.
fn leaf_time(operators: u8) -> Duration {
    let (mut cluster, start) = (Cluster::new(operators, None), Instant::now());
    while cluster.leaves() < 64 * u32::from(operators) {
        cluster.second();
    }
    start.elapsed() / cluster.leaves() / u32::from(operators)
}

/// One of the four keepers is dead.
fn signature_time() -> Duration {
    let mut cluster = Cluster::new(4, Some(0));
    while cluster.0.iter().any(|keeper| keeper.record().outcome != Outcome::Complete) {
        cluster.second();
    }

    let key = cluster.0[0].record().keys()[0].public_key;
    let mut signers = Vec::from_iter(cluster.0[..3].iter_mut().map(|keeper| {
        let mut memory = keeper.host().clone();
        let rules = Rules::start(1, 0, Dates::default(), &mut memory);

        let mut signer = Signer::new(memory, Voter::new(rules, 4, 1));
        keeper.take_signing_keys().into_iter().for_each(|key| signer.add_key(key));
        (0..5).for_each(|slot| signer.tick(Moment { slot, ms: 0 }));
        signer
    }));

    // The key has 32 positions in each epoch.
    let start = Instant::now();
    for number in (5 * 16..).take(SIGNATURES as usize) {
        let now = Moment { slot: number / 16, ms: 0 };
        let subject = Subject {
            slot: now.slot,
            kind: Kind::Attestation,
            source: 0,
            signing_root: Root([number as u8; 32]),
        };
        assert!(signers.iter_mut().all(|signer| signer.sign(now, key, subject, false)));

        let mut signed = 0;
        for sender in (0..3).cycle().take(12) {
            for event in signers[sender].take_events() {
                match event {
                    Event::Send { to: to @ ..3, message, .. } => {
                        signers[usize::from(to)].receive(now, sender as u8, &message)
                    }
                    Event::Signed { .. } => signed += 1,
                    _ => {}
                }
            }
        }
        assert_eq!(signed, 3);
    }
    start.elapsed() / SIGNATURES / 3
}

fn signature_time_alone() -> Duration {
    let key = xmss::SecretKey::from_seed(&[1; 32], LEAVES.ilog2()).expect("a valid size");
    let start = Instant::now();
    for leaf in 0..SIGNATURES {
        key.sign(&[leaf as u8; 40], leaf * 80).expect("it has the leaf");
    }
    start.elapsed() / SIGNATURES
}

fn main() {
    let (keeper, alone) = (signature_time(), signature_time_alone());
    println!(
        "a signature: {keeper:.1?} at each keeper, {alone:.1?} alone, ratio {:.2}",
        keeper.div_duration_f64(alone)
    );

    for operators in [4, 7, 10] {
        println!("a leaf without a dealer among {operators}: {:.1?} at each keeper", leaf_time(operators));
    }
}
