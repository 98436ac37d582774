//! Exchanges the ends of locks and parcels with present and former operators (docs/protocol/recovery.md).
//!
//! Peers talk in a lane, also if their key shares differ. A peer that is not connected may no longer know this node as an operator, and a
//! removed operator is no peer, so this node visits both. Every talk tells both sides, because only one of them may be able to dial.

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
use self::messages::{Asked, LANE, LIMITS, News, Request};
use self::parcels::Parcels;
use super::context::Context;
use super::locks::Locks;

/// The first pause between two questions or visits. It doubles while nothing happens.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// The longest pause between two questions to a connected peer, and between the visits of a restored node.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

pub(super) struct Line {
    pub(super) context: Arc<Context>,
    pub(super) locks: Arc<Locks>,
    pub(super) parcels: Parcels,
    pub(super) catch_up: CatchUp,
    /// The nodes that the log has named for a forged end.
    forgers: Mutex<BTreeSet<NodePublicKey>>,
}

/// Runs until the task is aborted.
pub(super) async fn run(line: Arc<Line>) {
    let (peers, nodes) = line.admit_visitors();
    let carrier = Some(line.context.host.carrier().with_meetings());
    let lane = Some(net::Lane { name: LANE.to_owned(), carrier });
    let config = HostConfig { peers, lane, ..line.context.lane_host(LANE) };
    let (host, questions) = match Host::start_with(config, LIMITS).await {
        Ok(started) => started,
        Err(error) => {
            return tracing::warn!(topic = "change", %error, "this node cannot learn whether its lock has ended");
        }
    };
    let asking = join_all(line.peers().map(|peer| line.keep_asking(Asked { host: &host, peer })));
    tokio::join!(line.serve(questions, nodes), asking, line.keep_visiting(), line.keep_telling_removed());
}

impl Line {
    /// Reads the parcels, and takes the one that the operator has brought. It may take long.
    pub(super) fn open(context: Arc<Context>) -> Line {
        let locks = Arc::new(Locks::open(&context.config.data, &context.lock));
        let catch_up = CatchUp::new(Arc::clone(&context), locks.present.generation);
        catch_up.take_brought();
        Line {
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

    /// The peers of the lane, and the node that each of them is. The positions after the cluster's are those of visitors.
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
            if let Some(answer) = block_in_place(|| self.answer(nodes.get(&question.from)?, &question.bytes))
            {
                question.answer(answer);
            }
        }
    }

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
            Request::Keep(parcel) => self.parcels.keep(from, &parcel).map(|()| Vec::new()),
            Request::Parcel(lock) => self.parcels.get(from, lock).map(|parcel| parcel.to_json()),
            Request::Lock { hash, offset } => self.parcels.lock_part(from, hash, offset),
        }
    }

    /// Asks a peer at each connection, when this node has news, and then ever more seldom.
    async fn keep_asking(&self, asked: Asked<'_>) {
        let mut ends = self.context.ends.watch();
        let mut sealed = self.parcels.sealed.subscribe();
        let mut pause = FIRST_PAUSE;
        loop {
            let session = asked.host.session(asked.peer, None).await;
            self.talk(asked).await;
            sleep(FIRST_PAUSE).await;
            pause = tokio::select! {
                _ = asked.host.session(asked.peer, Some(session)) => FIRST_PAUSE,
                _ = ends.changed() => FIRST_PAUSE,
                _ = sealed.changed() => FIRST_PAUSE,
                () = sleep(pause - FIRST_PAUSE) => LONGEST_PAUSE.min(2 * pause),
            };
        }
    }

    async fn talk(&self, asked: Asked<'_>) {
        let node = self.context.peers[usize::from(asked.peer.0)].public_key;
        let Some(news) = self.exchange_ends(asked, &node).await else { return };
        self.catch_up.take_offered(asked, &news.parcels).await;
        self.parcels.look_for_own(asked, &news).await;
        self.parcels.offer(asked, &news).await;
    }

    /// Takes what the node knows about this node's locks, and gives it the proofs that it lacks. Returns its answer.
    async fn exchange_ends(&self, asked: Asked<'_>, node: &NodePublicKey) -> Option<News> {
        let request = Request::News(self.context.ends.watch().borrow().questions());
        let news: News = serde_json::from_slice(&asked.ask(&request).await?).ok()?;
        block_in_place(|| self.take_evidence(node, &news.evidence));
        let proofs = self.context.ends.watch().borrow().proofs_for(&news.unsettled);
        if let Some(proofs) = proofs {
            // If they are lost, the node's next answer asks for them again.
            asked.ask(&Request::Ends(proofs)).await;
        }
        Some(news)
    }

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
