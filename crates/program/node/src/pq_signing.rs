//! Connects the engine and the peers with the keeper, which signs every duty from Izar on.
//!
//! ```text
//!   engine ── what to sign ──►┐            ┌──► votes, signatures ──► engine
//!   peers ── their messages ──┴─► keeper ──┴──► its messages ───────► peers
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use custody::Message;
use custody::pq_keys::{Bytes, News, SignCall, SignReply, SignRequest, Usable};
use custody::request::ReducedMessage;
use diagnosis::pq_keys::PqSigning;
use duty::{Duty, DutyKind, EpochDuties, Input, KeeperNews, KeeperReport, KeeperRequest, PeerMessage};
use eth::{Epoch, Fork, Slot};
use futures::future::join_all;
use qbft::PeerIndex;
use threshold_xmss::signing::{Kind, Subject};
use tokio::sync::{mpsc, watch};
use wire::phalanx::{KEEPER_MESSAGE_OVERHEAD, MAX_KEEPER_BYTES};

use crate::chain::ChainClient;
use crate::keeper::link::Link;
use crate::keeper::request::{Request, Response};

/// Each operator has a queue of its own, so that no peer can crowd out another.
const QUEUED_CALLS: usize = 256;

pub(crate) struct PqSigner {
    chain: ChainClient,
    me: PeerIndex,
    /// By operator. This node's has the engine's requests.
    queues: Vec<mpsc::Sender<SignCall>>,
    proposals: watch::Sender<BTreeMap<Epoch, EpochDuties>>,
}

/// The other end of a [`PqSigner`].
pub(crate) struct Task {
    chain: ChainClient,
    queues: Vec<mpsc::Receiver<SignCall>>,
    proposals: watch::Receiver<BTreeMap<Epoch, EpochDuties>>,
}

impl PqSigner {
    pub(crate) fn new(chain: ChainClient, me: PeerIndex, operators: usize) -> (PqSigner, Task) {
        let (senders, receivers) = (0..operators).map(|_| mpsc::channel(QUEUED_CALLS)).unzip();
        let (proposals, watched) = watch::channel(BTreeMap::new());
        (
            PqSigner { chain: chain.clone(), me, queues: senders, proposals },
            Task { chain, queues: receivers, proposals: watched },
        )
    }

    pub(crate) fn sign(&self, duty: Duty, requests: Vec<KeeperRequest>) {
        let reduce = |KeeperRequest { key: validator, signed, has_proposal }| {
            let message = ReducedMessage::of(&Message::Duty(signed), &self.chain.config.spec)?;
            Some(SignRequest {
                validator,
                key: self.chain.pq_key_of(&validator)?.public_key,
                slot: duty.slot,
                message,
                has_proposal,
            })
        };
        self.queue(self.me, SignCall::Sign(requests.into_iter().filter_map(reduce).collect()));
    }

    pub(crate) fn receive(&self, peer: PeerIndex, duty: Duty, messages: Vec<Vec<u8>>) {
        if !self.chain.config.spec.has_bls(duty.slot) {
            self.queue(peer, SignCall::Receive(peer.0, messages.into_iter().map(Bytes).collect()));
        }
    }

    pub(crate) fn note_connected(&self, peer: PeerIndex) {
        if !self.chain.has_bls() {
            self.queue(peer, SignCall::Connected(peer.0));
        }
    }

    pub(crate) fn set_duties(&self, duties: &EpochDuties) {
        if [DutyKind::Proposer, DutyKind::Attester].iter().any(|kind| duties.unknown.contains(kind)) {
            return;
        }

        let (epoch, attester_dependent_root, proposers) =
            (duties.epoch, duties.attester_dependent_root, duties.proposers.clone());
        self.proposals.send_modify(|known| {
            known.retain(|other, _| other.0 + 1 >= epoch.0);
            known.insert(
                epoch,
                EpochDuties { epoch, attester_dependent_root, proposers, ..EpochDuties::default() },
            );
        });
    }

    fn queue(&self, operator: PeerIndex, call: SignCall) {
        if let Some(queue) = self.queues.get(usize::from(operator.0)) {
            let _ = queue.try_send(call);
        }
    }
}

impl Task {
    /// Runs until it is aborted. It does nothing until Izar.
    pub(crate) async fn run(self, keeper: Link, host: net::Host, engine: mpsc::Sender<Input>) {
        let Task { chain, queues, proposals } = self;
        let Some(fork) = chain.config.spec.fork_epoch(Fork::Izar) else {
            return std::future::pending().await;
        };
        if chain.has_bls() {
            tracing::info!(
                topic = "app",
                epoch = fork.0,
                "From Izar on, this node will sign without a validator client or remote signer"
            );
        }
        chain.config.clock.until(chain.config.spec.slot_start_ns(chain.config.spec.first_slot(fork))).await;

        let never = Slot(u64::MAX);
        chain
            .config
            .status
            .update(|state| state.pq_signing = Some(PqSigning { usable_from: never, settled_from: never }));
        tracing::info!(
            topic = "app",
            "Signing with the post-quantum keys, so no validator client or remote signer is needed"
        );

        let forward = async |mut queue: mpsc::Receiver<SignCall>| {
            while let Some(call) = queue.recv().await {
                let _ = keeper.request(Request::PqSign(call)).await;
            }
        };
        let forwarding = join_all(queues.into_iter().map(forward));
        tokio::join!(
            forwarding,
            follow_news(&chain, &keeper, &host, &engine),
            prefer(&chain, proposals, &engine)
        );
    }
}

async fn follow_news(chain: &ChainClient, keeper: &Link, host: &net::Host, engine: &mpsc::Sender<Input>) {
    loop {
        let Ok(Response::PqSign(SignReply::News(all))) =
            keeper.request(Request::PqSign(SignCall::AwaitNews)).await
        else {
            chain.quiet_moment().await;
            continue;
        };

        let (mut outgoing, mut reports) = (BTreeMap::<(u8, Duty), Vec<Vec<u8>>>::new(), Vec::new());
        for news in all {
            let (key, subject, news) = match news {
                News::Send(to, subject, Bytes(message)) => {
                    outgoing.entry((to, duty_of(subject))).or_default().push(message);
                    continue;
                }
                News::Usable(Usable(usable_from, settled_from)) => {
                    chain
                        .config
                        .status
                        .update(|state| state.pq_signing = Some(PqSigning { usable_from, settled_from }));
                    continue;
                }
                News::Voted(operator, key, subject) => (
                    key,
                    subject,
                    KeeperNews::Voted { operator: PeerIndex(operator), source: Epoch(subject.source) },
                ),
                News::Signed(key, subject, Bytes(signature)) => {
                    (key, subject, signature.try_into().map_or(KeeperNews::NoKey, KeeperNews::Signed))
                }
                News::NoLeaf(key, subject) => (key, subject, KeeperNews::NoLeaf),
                News::NoKey(key, subject) => (key, subject, KeeperNews::NoKey),
            };
            reports.push(KeeperReport {
                duty: duty_of(subject),
                key,
                signing_root: subject.signing_root,
                news,
            });
        }

        // After a reconnection, the keeper itself repeats what is still needed.
        let expires = tokio::time::Instant::now() + Duration::from_millis(chain.config.spec.slot_duration_ms);
        for ((to, duty), all) in outgoing {
            for messages in frames(all) {
                host.send_message(
                    net::To::Peer(PeerIndex(to)),
                    &PeerMessage::Keeper { duty, messages },
                    expires,
                );
            }
        }
        if !reports.is_empty() {
            let _ = engine.send(Input::Keeper(reports)).await;
        }
    }
}

/// All nodes ask at the same quiet moment, so that their keepers choose the same leaves and disturb no other duty.
async fn prefer(
    chain: &ChainClient,
    proposals: watch::Receiver<BTreeMap<Epoch, EpochDuties>>,
    engine: &mpsc::Sender<Input>,
) {
    // After a restart, the peers have signed those up to the next epoch. Alone, this node would use up the leaves at which they sign next.
    let spec = &chain.config.spec;
    let before_start = chain.current_slot().0.checked_sub(1).map(Slot).filter(|slot| !spec.has_bls(*slot));
    let first_epoch = before_start.map_or(Epoch(0), |slot| Epoch(spec.epoch_of(slot).0 + 2));

    loop {
        let now = chain.quiet_moment().await;
        let wanted = Vec::from_iter(
            proposals
                .borrow()
                .range(first_epoch..)
                .flat_map(|(_, duties)| chain.wanted_preferences(duties, now)),
        );

        for preferences in wanted {
            let slot = preferences.proposal_slot;
            // The network takes only the first preferences for a dependent root.
            if chain
                .xmss_preferences(slot..=slot)
                .iter()
                .all(|signed| signed.message.dependent_root != preferences.dependent_root)
            {
                let _ = engine.send(Input::Prefer(preferences)).await;
            }
        }
    }
}

fn frames(messages: Vec<Vec<u8>>) -> Vec<Vec<Vec<u8>>> {
    let (mut frames, mut room) = (Vec::<Vec<Vec<u8>>>::new(), 0);
    for message in messages {
        let bytes = message.len() + KEEPER_MESSAGE_OVERHEAD;
        if bytes > room {
            frames.push(Vec::new());
            room = MAX_KEEPER_BYTES;
        }
        room = room.saturating_sub(bytes);
        frames.last_mut().expect("one was just added").push(message);
    }
    frames
}

fn duty_of(subject: Subject) -> Duty {
    let kind = match subject.kind {
        Kind::Block => DutyKind::Proposer,
        Kind::Envelope => DutyKind::Payload,
        Kind::Attestation => DutyKind::Attester,
        Kind::Preferences => DutyKind::ProposerPreferences,
        Kind::PayloadVote => DutyKind::PayloadAttestation,
    };
    Duty::new(Slot(subject.slot), kind)
}

#[cfg(test)]
mod tests {
    use threshold_xmss::signing::MAX_MESSAGE_BYTES;

    use super::*;

    #[test]
    fn frames_keep_the_order_and_stay_within_the_peers_limit() {
        let messages =
            Vec::from_iter((0..60).map(|at| vec![at; if at % 20 == 5 { MAX_MESSAGE_BYTES } else { 2_500 }]));
        let frames = frames(messages.clone());

        let bytes = |frame: &Vec<Vec<u8>>| {
            frame.iter().map(|message| message.len() + KEEPER_MESSAGE_OVERHEAD).sum::<usize>()
        };
        assert!(frames.len() < 10 && frames.iter().all(|frame| bytes(frame) <= MAX_KEEPER_BYTES));
        assert_eq!(frames.concat(), messages);
    }
}
