//! Four operators with one key, on the simulated network. Their ledgers stay in memory.

use std::collections::BTreeMap;

use threshold_xmss::{
    Age, Envelope, Hasher, Input, Joint, Keeper, LayerSignature, Leaf, Ledger, MAX_CHUNK_LEAVES, Opened,
    Output, Remask, RootBuilder, Scheme, Secrets, SparseTree, StockCopy, StoredLeaf, Successor, Tree,
    encode_signature, public_key, verify,
};

use crate::network::Network;

const OPERATORS: usize = 4;
/// The leaver's index in a handover.
const LEAVER: usize = OPERATORS;
const VALIDATOR: u32 = 0;
/// The tree of the first signatures.
const FIRST_TREE: Tree = Tree::Bottom(0);

pub(crate) struct Cluster {
    pub(crate) network: Network,
    pub(crate) hasher: Hasher,
    secrets: Vec<Secrets>,
    keepers: Vec<Keeper>,
    /// All operators have equal stock, which each step checks. So one copy stands for all.
    top: Vec<StoredLeaf>,
    bottom: Vec<StoredLeaf>,
    certificate: Option<LayerSignature>,
}

impl Cluster {
    /// The entropy is fixed, so that each run makes the same searches. Its keys protect nothing.
    pub(crate) fn new(scheme: Scheme) -> Cluster {
        let secrets = Secrets::distribute(&[1; 32], OPERATORS).expect("four operators are supported");
        let hasher = secrets[0].generation().new_key(scheme, VALIDATOR).expect("the table is valid");
        let network = Network::new(OPERATORS + 1);
        Cluster {
            network,
            hasher,
            secrets,
            keepers: Vec::new(),
            top: Vec::new(),
            bottom: Vec::new(),
            certificate: None,
        }
    }

    /// Makes the top tree and tree 0 without a dealer, and starts the keepers.
    pub(crate) fn make_key(&mut self, top_leaves: u32, bottom_leaves: u32) {
        let leaves: Vec<Leaf> =
            (0..top_leaves).map(Leaf::top).chain((0..bottom_leaves).map(Leaf::bottom)).collect();
        for chunk in leaves.chunks(MAX_CHUNK_LEAVES) {
            let stock = self.make_chunk(chunk);
            self.top.extend(stock);
        }
        self.bottom = self.top.split_off(top_leaves as usize);
        self.keepers = self.secrets.iter().map(|secrets| new_keeper(secrets, &self.hasher)).collect();
    }

    pub(crate) fn make_chunk(&mut self, leaves: &[Leaf]) -> Vec<StoredLeaf> {
        let mut joints = Vec::new();
        for secrets in &self.secrets {
            let start = || Joint::start(secrets, &self.hasher, secrets.generation().operators(), leaves);
            let joint = self.network.work(secrets.operator(), start).expect("the request is valid");
            self.network.send(joint.recent_envelopes());
            joints.push(joint);
        }
        let mut results = BTreeMap::new();
        while let Some(envelope) = self.network.receive() {
            let operator = envelope.recipient;
            let progress =
                self.network.work(operator, || joints[operator].receive(&envelope)).expect("nobody lies");
            self.network.send(progress.envelopes);
            if let Some(stock) = progress.stock {
                results.insert(operator, stock);
            }
        }
        common_result(results, OPERATORS)
    }

    pub(crate) fn public_key(&self) -> Vec<u8> {
        public_key(&self.hasher, self.tree(Tree::Top, &self.top).root())
    }

    /// Signs the root of tree 0.
    pub(crate) fn certify(&mut self) {
        let mut builder = RootBuilder::new(&self.hasher, FIRST_TREE);
        for stored in &self.bottom {
            builder.push(stored).expect("the leaves are in order");
        }
        let opened = self.open(&Input::Certify(builder.finish().expect("the tree has leaves")));
        let certificate = opened.combine(&self.hasher, &self.top[0], &self.tree(Tree::Top, &self.top));
        self.certificate = Some(certificate.expect("the certificate verifies"));
    }

    /// The verified signature at a leaf of tree 0.
    pub(crate) fn sign(&mut self, index: u32, message: &[u8]) -> Vec<u8> {
        let opened = self.open(&Input::Sign { index, message: message.to_vec() });
        let bottom =
            opened.combine(&self.hasher, &self.bottom[index as usize], &self.tree(FIRST_TREE, &self.bottom));
        let certificate = self.certificate.as_ref().expect("the tree is certified");
        let signature = encode_signature(index, &[&bottom.expect("the bottom layer verifies"), certificate]);
        assert!(verify(*self.hasher.scheme(), &self.public_key(), message, &signature));
        signature
    }

    /// A newcomer takes the place of this operator.
    pub(crate) fn replace(&mut self, newcomer: usize) {
        let next = Successor::distribute(&[2; 32], self.secrets[0].generation(), newcomer)
            .expect("four operators are supported");
        let stock = [&self.top[..], &self.bottom].concat();
        // The halves depend on no other envelope, so leaver and newcomer send them all at once.
        for chunk in stock.chunks(MAX_CHUNK_LEAVES) {
            self.send_halves(&next, newcomer, chunk);
        }
        let mut arrived_halves = Vec::new();
        let mut moved = Vec::new();
        for chunk in stock.chunks(MAX_CHUNK_LEAVES) {
            moved.extend(self.carry_over(&next, newcomer, chunk, &mut arrived_halves));
        }
        self.bottom = moved.split_off(self.top.len());
        self.top = moved;

        for operator in 0..OPERATORS {
            let party = if operator == newcomer { LEAVER } else { operator };
            self.step(operator, Input::Retire(next.handover_keys[party].clone()));
            self.keepers[operator] = new_keeper(&next.secrets[operator], &self.hasher);
        }
        while let Some(envelope) = self.network.receive() {
            self.step(envelope.recipient, Input::Receive(envelope));
        }
        self.secrets = next.secrets;
    }

    fn send_halves(&mut self, next: &Successor, newcomer: usize, stock: &[StoredLeaf]) {
        let leaves: Vec<Leaf> = stock.iter().map(StoredLeaf::leaf).collect();
        for (party, secrets) in [(LEAVER, &self.secrets[newcomer]), (newcomer, &next.secrets[newcomer])] {
            let send = || Remask::send_halves(secrets, &next.handover_keys[party], &self.hasher, &leaves);
            let envelopes = self.network.work(party, send).expect("the request is valid");
            self.network.send(envelopes);
        }
    }

    /// Moves one chunk. The operators keep the halves that arrive, because some belong to later chunks.
    fn carry_over(
        &mut self,
        next: &Successor,
        newcomer: usize,
        stock: &[StoredLeaf],
        arrived_halves: &mut Vec<Envelope>,
    ) -> Vec<StoredLeaf> {
        let mut remasks = BTreeMap::new();
        for operator in (0..OPERATORS).filter(|operator| *operator != newcomer) {
            let keys = &next.handover_keys[operator];
            let start =
                || Remask::start(&self.secrets[operator], &next.secrets[operator], keys, &self.hasher, stock);
            let (mut remask, envelopes) = self.network.work(operator, start).expect("the request is valid");
            self.network.send(envelopes);
            for half in arrived_halves.iter().filter(|half| half.recipient == operator) {
                self.network.work(operator, || remask.receive(half)).expect("nobody lies");
            }
            remasks.insert(operator, remask);
        }
        let leaves: Vec<Leaf> = stock.iter().map(StoredLeaf::leaf).collect();
        let mut copy =
            StockCopy::new(&next.secrets[newcomer], &self.hasher, &leaves).expect("the request is valid");
        let mut results = BTreeMap::new();
        while let Some(envelope) = self.network.receive() {
            let operator = envelope.recipient;
            if envelope.sender == LEAVER || envelope.sender == newcomer {
                arrived_halves.push(envelope.clone());
            }
            if results.contains_key(&operator) {
                continue;
            }
            let result = self.network.work(operator, || match remasks.get_mut(&operator) {
                Some(remask) => remask.receive(&envelope),
                None => copy.receive(&envelope),
            });
            let Some(moved) = result.expect("nobody lies") else { continue };
            if operator != newcomer {
                let send = || StockCopy::send(&next.secrets[operator], &self.hasher, newcomer, &moved);
                let envelope = self.network.work(operator, send).expect("the request is valid");
                self.network.send([envelope]);
            }
            results.insert(operator, moved);
        }
        common_result(results, OPERATORS)
    }

    /// Gives each living keeper the request, and returns the masks that all of them open.
    fn open(&mut self, request: &Input) -> Opened {
        let living: Vec<usize> = (0..OPERATORS).filter(|operator| self.network.is_alive(*operator)).collect();
        for operator in &living {
            self.step(*operator, request.clone());
        }
        let mut results = BTreeMap::new();
        while let Some(envelope) = self.network.receive() {
            let operator = envelope.recipient;
            if let Some(opened) = self.step(operator, Input::Receive(envelope)) {
                results.insert(operator, opened);
            }
        }
        common_result(results, living.len())
    }

    fn step(&mut self, operator: usize, input: Input) -> Option<Opened> {
        let mut out = Vec::new();
        self.network.work(operator, || self.keepers[operator].step(Age::default(), input, &mut out));
        let mut result = None;
        for output in out {
            match output {
                Output::Write { sequence, .. } => result = self.step(operator, Input::Written(sequence)),
                Output::Send(envelope) => self.network.send([envelope]),
                Output::Opened(opened) => result = Some(opened),
                Output::Refused(_) | Output::Liar { .. } | Output::Ignored(_) => {
                    panic!("operator {operator}: {output:?}")
                }
            }
        }
        result
    }

    fn tree(&self, tree: Tree, stock: &[StoredLeaf]) -> SparseTree {
        let hashes = stock.iter().map(|stored| stored.hash(&self.hasher).expect("the leaf is of this key"));
        SparseTree::new(&self.hasher, tree, hashes.collect()).expect("the leaves fit")
    }
}

fn new_keeper(secrets: &Secrets, hasher: &Hasher) -> Keeper {
    Keeper::new(secrets.clone(), Ledger::new(secrets.generation(), hasher, VALIDATOR))
        .expect("the ledger is of this generation")
}

fn common_result<T: PartialEq>(mut results: BTreeMap<usize, T>, operators: usize) -> T {
    assert_eq!(results.len(), operators, "every operator finishes");
    let (_, first) = results.pop_first().expect("there are operators");
    assert!(results.values().all(|result| *result == first), "all operators agree");
    first
}
