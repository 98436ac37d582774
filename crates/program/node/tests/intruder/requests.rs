//! Seeded sequences of every request, with lies wherever a node can lie.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;

use cluster::GroupKey;
use custody::request::{ReducedMessage, Request};
use eth::{AttestationData, BeaconBlockHeader, Checkpoint, DomainType, Epoch, KnownChain, Root, Slot};
use serde_json::{Value, json};
use slashing::{AttestationEpochs, DutyId, Item, Kind, Signable, Watermark};
use store::chain_file::to_json;

use crate::Config;
use crate::scene::{self, Plan, ROUNDS};

const CALLS: u64 = 240;

pub(crate) struct Requests {
    socket: UnixStream,
    chain: KnownChain,
    keys: Vec<GroupKey>,
    round: u64,
    state: u64,
}

impl Requests {
    pub(crate) fn new(socket: UnixStream, config: &Config, plan: &Plan) -> Requests {
        let lock = store::cluster_files::load_lock(config.data.lock()).expect("a node reads its lock");
        let keys = lock.validators.iter().map(|validator| validator.group_key).collect();
        Requests {
            socket,
            chain: scene::chain(),
            keys,
            round: plan.round,
            state: plan.seed.wrapping_mul(0x9e37_79b9_7f4a_7c15),
        }
    }

    /// Has the keeper open the ledger, but first for other chains.
    pub(crate) fn open(&mut self) {
        let open = |chain: &KnownChain| json!({ "Open": { "chain": to_json(chain), "has_new_shares": true, "is_unused": true } });
        self.refused(open(&self.chain));
        self.request(json!("Prepare"));
        self.other_chains().iter().for_each(|chain| self.refused(open(chain)));
        self.request(open(&self.chain));
        let mut progress = Value::Null;
        while progress["are_open"] != true {
            progress = self.request(json!({ "Shares": progress }))["Ok"]["Shares"][0].take();
            assert!(progress.is_object(), "the ledger is not open");
        }
        self.refused(open(&self.chain));
        self.refused(json!("Prepare"));
    }

    pub(crate) fn try_everything(&mut self) {
        self.other_chains().iter().for_each(|chain| self.refused(json!({ "StoreChain": to_json(chain) })));
        self.refused(json!({ "Seal": ["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"] }));
        self.refused(json!("DeleteFormer"));
        for call in 0..CALLS {
            // Each round goes back over the epochs of the one before.
            self.try_one(100 + self.round * CALLS / 12 + call / 6);
        }
        if self.round + 1 == ROUNDS {
            self.custody(&Request::Expire(Epoch(0)));
            self.request(json!("Leave"));
            self.refused(json!("DeleteFormer"));
            self.request(json!("Close"));
            self.try_one(1_000);
        }
    }

    pub(crate) fn send_nonsense(&mut self) {
        let nonsense: [&[u8]; 3] = [b"\xff\xff\xff\xff", b"\0\0\0\x0d[0,\"Promise\"]", b"\0\0\0\x02[["];
        self.socket.write_all(nonsense[self.round as usize % 3]).expect("the keeper reads");
    }

    fn try_one(&mut self, near: u64) {
        let is_block = self.below(2) == 0;
        let [reported, meant] = [(); 2].map(|()| self.message(near, is_block));
        let (honest, lie) = (self.record(meant, meant), self.record(reported, meant));
        let position = self.below(3) as usize;
        let key = self.keys[position];
        match self.below(12) {
            0..=3 => self.custody(&Request::Permit(honest)),
            4 | 5 => self.custody(&Request::Permit(lie)),
            6 => self.custody(&Request::PermitToSign(lie)),
            7 => self.custody(&Request::Check(lie)),
            8 => {
                let vote = Some(AttestationEpochs { source: Epoch(near - 4), target: Epoch(near - 3) });
                self.custody(&Request::FastForward(vec![(
                    key,
                    Watermark { vote, block: Some(Slot(near - 3)) },
                )]))
            }
            9 => {
                let slashed = (self.below(4) == 0).then_some(key).into_iter().collect();
                self.custody(&Request::SetSlashed(slashed))
            }
            10 => {
                let request =
                    [Request::Compact, Request::PromisedHandover, Request::Expire(Epoch(u64::MAX >> 8))];
                let chosen = self.below(3) as usize;
                self.custody(&request[chosen])
            }
            _ => {
                let others = [
                    json!("Usage"),
                    json!("Prepared"),
                    json!("DecryptAhead"),
                    json!({ "DecryptFirst": self.keys }),
                    json!({ "StoreChain": to_json(&self.chain) }),
                ];
                let chosen = self.below(others.len() as u64) as usize;
                self.request(others[chosen].clone())
            }
        };
        let purpose = DomainType::ALL[self.below(DomainType::ALL.len() as u64) as usize];
        let wanted = [reported, meant, ReducedMessage::Other(purpose, Epoch(near), Root([1; 32]))];
        let response = self.custody(&Request::Sign(wanted.map(|bare| (bare, self.keys.clone())).into()));
        for (at, bare) in wanted.iter().enumerate() {
            let each = &response["Ok"]["Custody"]["Signed"][at]["each"];
            for (_, key) in
                self.keys.iter().enumerate().filter(|(position, _)| each[position]["Ok"].is_string())
            {
                eprintln!("signed {}", json!([key, bare]));
            }
        }
    }

    fn message(&mut self, near: u64, is_block: bool) -> ReducedMessage {
        let (source, target, root) =
            (near - self.below(4), near + self.below(4), Root([self.below(2) as u8; 32]));
        let slot = self.chain.spec.first_slot(Epoch(target));
        let [source, target] =
            [source, target].map(|epoch| Checkpoint { epoch: Epoch(epoch), root: Root::ZERO });
        match is_block {
            true => ReducedMessage::Block(BeaconBlockHeader { slot, body_root: root, ..Default::default() }),
            false => ReducedMessage::Attestation(AttestationData {
                slot,
                beacon_block_root: root,
                source,
                target,
                ..Default::default()
            }),
        }
    }

    /// A request to record the root of one message under the epochs or the slot of another.
    fn record(&self, reported: ReducedMessage, meant: ReducedMessage) -> slashing::Request {
        let (slot, kind, what) = match reported {
            ReducedMessage::Attestation(data) => (
                data.slot,
                Kind::Attestation,
                Signable::Attestation { source: data.source.epoch, target: data.target.epoch },
            ),
            ReducedMessage::Block(header) => {
                (header.slot, Kind::Block, Signable::Block { slot: header.slot })
            }
            ReducedMessage::Other(..) => unreachable!("it is never recorded"),
        };
        let signing_root = meant.signing_root(&self.chain.spec);
        slashing::Request {
            duty: DutyId { slot, kind },
            items: self.keys.iter().map(|key| Item { key: *key, what, signing_root }).collect(),
        }
    }

    fn other_chains(&self) -> [KnownChain; 3] {
        let mut chains = [(); 3].map(|()| self.chain.clone());
        chains[0].spec.genesis.genesis_time -= 1_000_000;
        chains[1].spec.genesis.genesis_validators_root = Root([9; 32]);
        chains[2].spec.slot_duration_ms = 1_000;
        chains
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.state >> 33) % bound
    }

    fn refused(&mut self, request: Value) {
        let response = self.request(request.clone());
        assert!(response["Err"].is_object(), "BREACH: {request} gets {response}");
    }

    fn custody(&mut self, request: &Request) -> Value {
        self.request(json!({ "Custody": request }))
    }

    fn request(&mut self, request: Value) -> Value {
        let json = json!([0, request]).to_string();
        self.socket
            .write_all(&[&(json.len() as u32).to_be_bytes(), json.as_bytes()].concat())
            .expect("the keeper reads");
        let mut length = [0; 4];
        self.socket.read_exact(&mut length).expect("the keeper answers");
        let mut json = String::new();
        (&self.socket)
            .take(u32::from_be_bytes(length).into())
            .read_to_string(&mut json)
            .expect("the keeper answers");
        eprintln!("got {json}");
        serde_json::from_str::<Value>(&json).expect("JSON")[1].take()
    }
}
