//! Asks the peers for the statements that this node lacks, and answers their questions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use change::builders::{BuilderReport, PeerReports};
use change::limits::{ANSWER_BYTES, ANSWER_STATEMENTS, QUESTION_BYTES};
use change::{Board, Question, Refusal, Statement};
use net::joining::{self, QuestionLimits};
use qbft::PeerIndex;
use store::changes::StoredBoard;
use store::clock::unix_now;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::context::Context;

/// The lane, with the version of its messages.
const LANE: &str = "changes/1";

/// The pause between two questions to a peer while neither has news. It only makes up for questions that were lost.
const QUIET_PAUSE: Duration = Duration::from_secs(60);

/// The pause after a question that got no answer. The peer may be starting, or run an earlier release.
const UNANSWERED_PAUSE: Duration = Duration::from_secs(15);

/// The shortest pause. It bounds the signatures that a peer can have this node verify, and the answers that it can have it make.
const LEAST_PAUSE: Duration = Duration::from_secs(1);

pub(super) enum Event {
    Asked(joining::Question),
    Answered(PeerIndex, Option<Vec<Statement>>),
}

pub(super) struct Exchange {
    host: Arc<joining::Host>,
    cluster: net::Host,
    questions: mpsc::Receiver<joining::Question>,
    asking: JoinSet<Event>,
    peers: BTreeMap<PeerIndex, Peer>,
    /// What this node had when it last looked.
    own: Option<Question>,
    /// What the peers' questions have said about their builders.
    builder_reports: PeerReports,
}

/// The turn of a connected peer.
struct Peer {
    asked: Option<Instant>,
    is_asking: bool,
    /// From its last question to the next.
    pause: Duration,
}

impl Exchange {
    pub(super) async fn start(context: &Context) -> Result<Exchange, net::Error> {
        let limits = QuestionLimits { question_bytes: QUESTION_BYTES, answer_bytes: ANSWER_BYTES };
        let (host, questions) = joining::Host::start_with(context.lane_host(LANE), limits).await?;
        let host = Arc::new(host);
        let cluster = context.host.clone();
        Ok(Exchange {
            host,
            cluster,
            questions,
            asking: JoinSet::new(),
            peers: BTreeMap::new(),
            own: None,
            builder_reports: PeerReports::default(),
        })
    }

    pub(super) fn builder_reports(&self) -> &PeerReports {
        &self.builder_reports
    }

    pub(super) async fn next(&mut self) -> Event {
        tokio::select! {
            Some(question) = self.questions.recv() => Event::Asked(question),
            Some(Ok(answer)) = self.asking.join_next() => answer,
            else => std::future::pending().await,
        }
    }

    pub(super) fn handle(&mut self, event: Event, stored: &mut StoredBoard) -> Result<(), store::Error> {
        match event {
            Event::Asked(asked) => {
                let Ok(question) = serde_json::from_slice::<Question>(&asked.bytes) else { return Ok(()) };
                if question.has_more_than(&Question::of(&stored.board)) {
                    self.peers.entry(asked.from).and_modify(|peer| peer.pause = LEAST_PAUSE);
                }
                self.builder_reports.note(asked.from, question.builders.clone());
                let answer = serde_json::to_vec(&question.answer(&stored.board));
                asked.answer(answer.expect("statements always make JSON"));
            }
            Event::Answered(from, answer) => {
                self.peers.entry(from).and_modify(|peer| {
                    peer.is_asking = false;
                    if answer.is_none() {
                        peer.pause = peer.pause.min(UNANSWERED_PAUSE);
                    }
                });
                for statement in answer.into_iter().flatten().take(ANSWER_STATEMENTS) {
                    match stored.board.take(statement.clone(), unix_now()) {
                        Ok(true) => stored.store(&statement)?,
                        Ok(false) => {}
                        Err(why) => {
                            tracing::debug!(topic = "change", peer = %from, %why, "a statement is not taken");
                            // An honest peer holds none of these, and each costs time.
                            if matches!(why, Refusal::Forged | Refusal::Impossible(_)) {
                                break;
                            }
                        }
                    }
                }
            }
        }
        Ok(())
    }

    /// Asks the peers whose turn it is. A question also shows what this node has, so with news it asks all of them.
    pub(super) fn ask_if_due(&mut self, board: &Board, builders: BuilderReport) {
        let mut own = Question::of(board);
        own.builders = Some(builders);
        let connected = self.cluster.connected();
        let now = Instant::now();
        let has_news = self.own.as_ref() != Some(&own);
        self.peers.retain(|index, peer| connected.contains(index) || peer.is_asking);
        for index in connected {
            let peer =
                self.peers.entry(index).or_insert(Peer { asked: None, is_asking: false, pause: LEAST_PAUSE });
            if has_news {
                peer.pause = LEAST_PAUSE;
            }
            if peer.is_asking || peer.asked.is_some_and(|asked| now < asked + peer.pause) {
                continue;
            }
            *peer = Peer { asked: Some(now), is_asking: true, pause: QUIET_PAUSE };
            let host = Arc::clone(&self.host);
            let question = serde_json::to_vec(&own).expect("a list always makes JSON");
            self.asking.spawn(async move {
                let answer = host.ask(index, &question).await.ok();
                Event::Answered(index, answer.and_then(|answer| statements(&answer)))
            });
        }
        self.own = Some(own);
    }
}

/// The statements of an answer. One of a kind that only a later release knows is left out.
fn statements(answer: &[u8]) -> Option<Vec<Statement>> {
    let each: Vec<&serde_json::value::RawValue> = serde_json::from_slice(answer).ok()?;
    Some(
        each.into_iter()
            .take(ANSWER_STATEMENTS)
            .filter_map(|one| serde_json::from_str(one.get()).ok())
            .collect(),
    )
}
