//! The recovery protocol: exchanges proofs of ended locks and parcels with present and former operators (docs/protocol/recovery.md).
//!
//! Connected peers use a subprotocol that works even if their key shares differ. The node also *visits* disconnected peers and removed
//! operators: it connects briefly under a separate identity, since they may not accept it as a peer. Each exchange informs both sides,
//! because only one side may be able to dial.

mod catch_up;
mod messages;
mod parcels;
mod visits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use change::Evidence;
use cluster::NodePublicKey;
use futures::future::join_all;
use net::joining::{Host, Question};
use net::{HostConfig, PeerConfig};
use parking_lot::Mutex;
use qbft::PeerIndex;
use tokio::sync::mpsc;
use tokio::task::block_in_place;
use tokio::time::sleep;

use self::catch_up::CatchUp;
use self::messages::{Asked, LIMITS, News, Request, SUBPROTOCOL};
use self::parcels::Parcels;
use super::context::Context;
use super::locks::Locks;

/// The first pause between two questions or visits. The pause doubles while there is nothing new.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// The longest pause between two questions to a connected peer, and between the visits of a restored node.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

/// The state of the recovery protocol.
pub(super) struct RecoveryProtocol {
    pub(super) context: Arc<Context>,
    pub(super) locks: Arc<Locks>,
    pub(super) parcels: Parcels,
    pub(super) catch_up: CatchUp,
    /// The nodes that have sent a forged report. Each is logged only once.
    forgers: Mutex<BTreeSet<NodePublicKey>>,
}

/// Runs the recovery protocol until the task is aborted: answers requests, asks the peers, and visits absent nodes.
pub(super) async fn run(recovery: Arc<RecoveryProtocol>) {
    let (peers, nodes) = recovery.admit_visitors();
    let carrier = Some(recovery.context.host.carrier().with_meetings());
    let subprotocol = Some(net::Subprotocol { name: SUBPROTOCOL.to_owned(), carrier });
    let config = HostConfig { peers, subprotocol, ..recovery.context.subprotocol_host(SUBPROTOCOL) };
    let (host, questions) = match Host::start_with(config, LIMITS).await {
        Ok(started) => started,
        Err(error) => {
            return tracing::warn!(topic = "change", %error, "this node cannot learn whether its lock has ended");
        }
    };
    let asking = join_all(recovery.peers().map(|peer| recovery.keep_asking(Asked { host: &host, peer })));
    tokio::join!(
        recovery.serve(questions, nodes),
        asking,
        recovery.keep_visiting(),
        recovery.keep_informing_removed()
    );
}

impl RecoveryProtocol {
    /// Loads the stored parcels, and adopts a parcel that the operator has supplied with `restore --parcel`. This can be slow.
    pub(super) fn open(context: Arc<Context>) -> RecoveryProtocol {
        let locks = Arc::new(Locks::open(&context.config.data, &context.lock));
        let catch_up = CatchUp::new(Arc::clone(&context), locks.present.generation);
        catch_up.adopt_supplied_parcel();
        RecoveryProtocol {
            parcels: Parcels::open(Arc::clone(&context), Arc::clone(&locks)),
            catch_up,
            locks,
            forgers: Mutex::default(),
            context,
        }
    }

    fn peers(&self) -> impl Iterator<Item = PeerIndex> {
        self.context.peers.iter().map(|peer| peer.index).filter(|peer| *peer != self.context.me)
    }

    /// Admits the visitor identities of present and former operators. Returns the subprotocol's peers, and the node behind each peer index.
    /// Visitors get the indices after those of the cluster.
    fn admit_visitors(&self) -> (Vec<PeerConfig>, BTreeMap<PeerIndex, NodePublicKey>) {
        let mut peers = self.context.peers.clone();
        let mut nodes: BTreeMap<_, _> = peers.iter().map(|peer| (peer.index, peer.public_key)).collect();
        let known = self.context.ends.watch().borrow().nodes();
        for (index, node) in (0..=u8::MAX).skip(peers.len()).map(PeerIndex).zip(known) {
            let public_key = node.visitor();
            if peers.iter().all(|peer| peer.public_key != public_key) {
                self.context.host.carrier().admit_visitor(net::peer_id(&public_key));
                peers.push(PeerConfig { index, public_key, addresses: Vec::new(), name: None });
                nodes.insert(index, node);
            }
        }
        (peers, nodes)
    }

    async fn serve(
        &self,
        mut questions: mpsc::Receiver<Question>,
        nodes: BTreeMap<PeerIndex, NodePublicKey>,
    ) {
        while let Some(question) = questions.recv().await {
            let Some(sender) = nodes.get(&question.from) else { continue };
            if let Some(answer) = block_in_place(|| self.answer(sender, &question.bytes)) {
                question.answer(answer);
            }
        }
    }

    /// Handles a request of the recovery protocol. Returns the response, or `None` if the request is malformed or refused.
    fn answer(&self, from: &NodePublicKey, question: &[u8]) -> Option<Vec<u8>> {
        match serde_json::from_slice(question).ok()? {
            Request::News(locks) => {
                let ends = self.context.ends.watch().borrow().clone();
                let evidence = ends.evidence(&locks);
                let unsettled = ends.questions();
                serde_json::to_vec(&News { evidence, unsettled, ..self.parcels.news(from) }).ok()
            }
            Request::Ends(evidence) => {
                self.take_evidence(from, &evidence);
                Some(Vec::new())
            }
            Request::Keep(parcel) => self.parcels.store_peer_parcel(from, &parcel).map(|()| Vec::new()),
            Request::Parcel(lock) => self.parcels.get(from, lock).map(|parcel| parcel.to_json()),
            Request::Lock { hash, offset } => self.parcels.lock_part(from, hash, offset),
        }
    }

    /// Exchanges news with a peer at each new connection, whenever this node has something new, and otherwise at growing intervals.
    async fn keep_asking(&self, asked: Asked<'_>) {
        let mut ends = self.context.ends.watch();
        let mut sealed = self.parcels.sealed.subscribe();
        let mut pause = FIRST_PAUSE;
        loop {
            let session = asked.host.session(asked.peer, None).await;
            self.exchange_news(asked).await;
            sleep(FIRST_PAUSE).await;
            pause = tokio::select! {
                _ = asked.host.session(asked.peer, Some(session)) => FIRST_PAUSE,
                _ = ends.changed() => FIRST_PAUSE,
                _ = sealed.changed() => FIRST_PAUSE,
                () = sleep(pause - FIRST_PAUSE) => LONGEST_PAUSE.min(2 * pause),
            };
        }
    }

    /// Exchanges proofs of ended locks and parcels with one peer.
    async fn exchange_news(&self, asked: Asked<'_>) {
        let node = self.context.peers[usize::from(asked.peer.0)].public_key;
        let Some(news) = self.exchange_ends(asked, &node).await else { return };
        self.catch_up.adopt_offered_parcel(asked, &news.parcels).await;
        self.parcels.detect_own_parcel(asked, &news).await;
        self.parcels.send_parcels(asked, &news).await;
    }

    /// Fetches the other node's proofs about this node's locks, and sends it the proofs that it lacks. Returns the other node's response.
    async fn exchange_ends(&self, asked: Asked<'_>, node: &NodePublicKey) -> Option<News> {
        let request = Request::News(self.context.ends.watch().borrow().questions());
        let news: News = serde_json::from_slice(&asked.ask(&request).await?).ok()?;
        block_in_place(|| self.take_evidence(node, &news.evidence));
        let proofs = self.context.ends.watch().borrow().proofs_for(&news.unsettled);
        if let Some(proofs) = proofs {
            // A failure is ignored, because the other node's next response asks for the proofs again.
            asked.ask(&Request::Ends(proofs)).await;
        }
        Some(news)
    }

    /// Stores the proofs that another node has sent, and warns once per node if they are forged.
    fn take_evidence(&self, from: &NodePublicKey, evidence: &Evidence) {
        if evidence.reports.is_empty() || self.context.ends.take(evidence).is_ok() {
            return;
        }
        if self.forgers.lock().insert(*from) {
            let known = self.context.peers.iter().find(|peer| peer.public_key == *from);
            let peer = known.map_or_else(|| from.to_string(), |peer| self.context.host.operator(peer.index));
            tracing::warn!(
                topic = "change",
                peer,
                "a peer has sent a forged end of a cluster lock, which is ignored"
            );
        }
    }
}
