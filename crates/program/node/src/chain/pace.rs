//! Schedules optional beacon node requests, meaning those that no duty depends on. Some beacon nodes do nothing else while they serve such
//! a request, so four rules apply:
//!
//! - Each task sends its requests one at a time, in the last sixth of a slot.
//! - Operators take turns, slot by slot, to send requests that need a beacon state. So enough operators always have a free beacon node for
//!   the cluster to keep signing.
//! - If a request lasts into the next slot, optional requests pause for several epochs. The exception is a beacon node that stays
//!   responsive, which it shows by serving a cheap probe request in the meantime.
//! - By default, no state is requested that the beacon node would have to rebuild by replaying blocks.

use std::time::Duration;

use eth::{Epoch, Slot, Spec};
use qbft::PeerIndex;

use super::ChainClient;
use crate::config::OptionalRequests;

/// The budget per slot, in points, for beacon node requests that no duty depends on. A cheap lookup, such as for a header, costs 1 point.
/// Any other request costs 4.
const EFFORT_A_SLOT: u32 = 48;

/// How long after the end of its slot an optional beacon node request may still be running, in nanoseconds. A request is optional if no
/// duty depends on it. If one runs longer, optional requests pause for some epochs.
///
/// Blocks seldom arrive in the first second of a slot, so a request that ends by then is unlikely to delay a block import.
const TOLERATED_NS: i64 = 1_000_000_000;

/// The initial and the maximum number of epochs for which optional beacon node requests pause after a slow response.
const BACKOFF_EPOCHS: (u64, u64) = (2, 64);

/// The maximum age, in epochs, of a beacon state that the node may request with `--optional-requests recent`. Such a state is not finalized
/// yet, so a beacon node can serve it without replaying blocks.
const RECENT_EPOCHS: u64 = 2;

/// How much work a request is for a beacon node.
#[derive(Clone, Copy)]
pub(crate) enum Effort {
    /// A cheap request, for which the beacon node only looks up a header or its checkpoints.
    Lookup,
    /// A request of medium cost for the beacon node, such as one for a whole block or for the head state's committees. It costs more than
    /// looking up a header, and less than loading a state.
    Block,
    /// An expensive request, for which the beacon node may have to load or compute a beacon state from this epoch. Some beacon nodes serve
    /// nothing else in the meantime.
    State(Epoch),
}

/// Why a beacon node request that no duty depends on (an optional request) was not sent.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Withheld {
    #[error("--optional-requests is off")]
    Off,
    #[error(
        "a slow beacon node response could have delayed duties, so optional requests are paused until epoch {0}"
    )]
    BackingOff(Epoch),
    #[error("the beacon node would have to replay an old state, which requires --optional-requests all")]
    OldState,
}

/// This operator's index and the cluster size. Nodes use them to take turns at restarting, and at sending expensive beacon node requests,
/// so that they are not all unavailable at once.
#[derive(Clone, Copy)]
pub(crate) struct Turn {
    pub(crate) me: PeerIndex,
    pub(crate) nodes: usize,
}

impl Turn {
    /// Whether `slot` is this node's turn to send expensive beacon node requests that no duty depends on, such as for rewards.
    ///
    /// The cluster's nodes take turns, so that their beacon nodes are not all busy at once. Always true if an epoch has too few slots for
    /// turns, as on a local test chain.
    ///
    /// An epoch's last slot can be a node's turn too. But callers send nothing in that slot, because beacon nodes are preparing the next
    /// epoch. The turns shift every epoch, so that the same nodes do not always lose out.
    fn has(self, slot: Slot, spec: &Spec) -> bool {
        let groups = self.nodes.div_ceil(qbft::faults(self.nodes).max(1)) as u64;
        spec.slots_per_epoch <= groups
            || (slot.0 % spec.slots_per_epoch + spec.epoch_of(slot).0) % groups
                == u64::from(self.me.0) % groups
    }
}

/// The latest pause in optional beacon node requests, which are those that no duty depends on. A slow response starts a pause, so that such
/// requests do not delay duties. The pause lasts `epochs` epochs and ends at epoch `until`.
#[derive(Clone, Copy, Default)]
struct BackoffWindow {
    epochs: u64,
    until: Epoch,
}

impl BackoffWindow {
    /// Returns the next pause in optional beacon node requests, after one of them got a late response in epoch `now`.
    ///
    /// Each pause is twice as long as the previous one, up to `longest` epochs. A quiet period resets the length to its minimum. For
    /// example, after a pause of 8 epochs, the reset takes 8 more epochs without a late response.
    fn next(self, now: Epoch, longest: u64) -> BackoffWindow {
        let last = if now.0 < self.until.0 + self.epochs { self.epochs } else { 0 };
        let epochs = (2 * last).max(BACKOFF_EPOCHS.0).min(longest);
        BackoffWindow { epochs, until: Epoch(now.0 + epochs) }
    }
}

/// Paces one task's optional beacon node requests, so that they do not delay duties.
pub(crate) struct Pace {
    chain: ChainClient,
    /// The budget left in this slot for beacon node requests that no duty depends on. A cheap request (`Effort::Lookup`), such as for a
    /// header, costs 1. Any other request costs 4.
    left: u32,
    /// The deadline in this slot for starting an optional beacon node request, which is one that no duty depends on. In nanoseconds since
    /// genesis. After the deadline, optional requests wait for another slot.
    until_ns: i64,
    /// The expected duration of the next request that makes the beacon node load a state, in nanoseconds. Based on the slowest recent such
    /// request.
    expected_ns: i64,
    backoff: BackoffWindow,
    max_backoff: u64,
}

impl Pace {
    pub(crate) fn new(chain: ChainClient) -> Pace {
        Pace {
            chain,
            left: 0,
            until_ns: 0,
            expected_ns: 0,
            backoff: BackoffWindow::default(),
            max_backoff: BACKOFF_EPOCHS.1,
        }
    }

    /// Limits the backoff to `epochs` epochs.
    ///
    /// After a slow beacon node response, a `Pace` stops sending its requests for a while, so that they do not delay duties. Use this limit
    /// if the requested data becomes misleading after more than `epochs` epochs without a refresh.
    pub(crate) fn with_max_backoff(self, epochs: u64) -> Pace {
        Pace { max_backoff: epochs, ..self }
    }

    /// Creates a request pacer for tests that sends requests straight away, instead of rationing them and waiting for the end of a slot.
    ///
    /// The exception is a request that needs a beacon state. Such a request waits for a slot in which it is this node's turn, as in
    /// production.
    #[cfg(test)]
    pub(crate) fn unlimited(chain: ChainClient) -> Pace {
        Pace { left: u32::MAX, until_ns: i64::MAX, ..Pace::new(chain) }
    }

    /// Waits for the next time window for requests that no duty depends on, and returns its slot. The window is the last sixth of a slot.
    /// The last slot of an epoch and the slot before one of the cluster's proposals are skipped.
    ///
    /// The window inherits the budget of the slots that were just skipped for a proposal. Otherwise a cluster that proposes every second block
    /// of a test network could not fetch an epoch's rewards within one epoch.
    pub(crate) async fn next_slot(&mut self) -> Slot {
        let spec = &self.chain.config.spec;
        let mut budget = EFFORT_A_SLOT;
        loop {
            let slot = self.chain.quiet_moment().await;
            let next = Slot(slot.0 + 1);
            // The beacon node prepares the next epoch or the cluster's block then.
            let ends_epoch = spec.slots_per_epoch > 1 && next.0.is_multiple_of(spec.slots_per_epoch);
            let precedes_proposal = self.chain.precedes_proposal(slot);
            if ends_epoch || precedes_proposal {
                budget += if precedes_proposal { EFFORT_A_SLOT } else { 0 };
                continue;
            }
            self.left = budget;
            self.until_ns = spec.slot_start_ns(next) - margin_ns(spec);
            return slot;
        }
    }

    /// Checks whether an optional request, such as for rewards, may be sent in epoch `now` if it needs the beacon state of `epoch`. Fails
    /// in these cases:
    ///
    /// - `--optional-requests` is `off`.
    /// - Optional requests are paused after a slow response.
    /// - `--optional-requests` is `recent`, and the state is more than `RECENT_EPOCHS` old.
    pub(crate) fn allows(&self, epoch: Epoch, now: Epoch) -> Result<(), Withheld> {
        match self.chain.config.optional_requests {
            OptionalRequests::Off => Err(Withheld::Off),
            _ if now < self.backoff.until => Err(Withheld::BackingOff(self.backoff.until)),
            OptionalRequests::Recent if epoch.0 + RECENT_EPOCHS < now.0 => Err(Withheld::OldState),
            OptionalRequests::Recent | OptionalRequests::All => Ok(()),
        }
    }

    /// Sends a beacon node request that no duty depends on, after waiting for a time at which it will not delay any duty. Returns
    /// `Withheld` if `--optional-requests` forbids the request, or if such requests are paused after a slow response.
    ///
    /// A cheap request (`Effort::Lookup`), such as for a header, is never withheld. The caller may need it to make use of an expensive
    /// response that it already has.
    pub(crate) async fn request<T>(
        &mut self,
        effort: Effort,
        request: impl Future<Output = T>,
    ) -> Result<T, Withheld> {
        self.request_with_probe(effort, request, async { false }).await
    }

    /// Like `request`, sends a beacon node request that no duty depends on, or returns `Withheld` under the same rules. The difference is
    /// that a slow response need not pause later requests.
    ///
    /// The pause protects duties from a beacon node that serves nothing else during a slow request. `probe` tests for that. It should send
    /// a cheap request to the same beacon node, and return true on success.
    ///
    /// `probe` runs if `request` is still pending when the next slot starts. If `probe` succeeds first, its finishing time decides whether
    /// to pause.
    pub(crate) async fn request_with_probe<T>(
        &mut self,
        effort: Effort,
        request: impl Future<Output = T>,
        probe: impl Future<Output = bool>,
    ) -> Result<T, Withheld> {
        self.wait_for_turn(effort).await?;
        let began_ns = self.now_ns();
        let left_ns =
            self.until_ns.saturating_add(margin_ns(&self.chain.config.spec)).saturating_sub(began_ns);
        let probe = async {
            tokio::time::sleep(Duration::from_nanos(left_ns.try_into().unwrap_or(0))).await;
            probe.await
        };
        let (response, served_ns) = first_service(request, probe, || self.now_ns()).await;
        if matches!(effort, Effort::State(_)) {
            self.expected_ns = (self.now_ns() - began_ns).max(self.expected_ns / 8 * 7);
        }
        self.note_response(served_ns);
        Ok(response)
    }

    async fn wait_for_turn(&mut self, effort: Effort) -> Result<(), Withheld> {
        let (cost, expected_ns) = match effort {
            Effort::Lookup => (1, 0),
            Effort::Block => (4, 0),
            Effort::State(_) => (4, self.expected_ns),
        };
        let mut slot = self.chain.current_slot();
        let mut fits = self.left >= cost && self.now_ns() + expected_ns < self.until_ns;
        loop {
            let config = &self.chain.config;
            let now = config.spec.epoch_of(slot);
            let is_turn = match effort {
                Effort::Lookup => true,
                Effort::Block => {
                    self.allows(now, now)?;
                    true
                }
                Effort::State(epoch) => {
                    self.allows(epoch, now)?;
                    config.turn.has(slot, &config.spec)
                }
            };
            if fits && is_turn {
                self.left -= cost;
                return Ok(());
            }
            slot = self.next_slot().await;
            fits = true;
        }
    }

    /// Takes note that an optional beacon node request, one that no duty depends on, got its response at `now_ns`. If the response was
    /// late, pauses optional requests so that they cannot delay duties. The first pause lasts two epochs, and repeated pauses grow longer.
    ///
    /// A response is late if it arrives more than one second after the end of the slot in which it was requested. With slots shorter than
    /// three seconds, the tolerance is a third of a slot. With `--optional-requests all`, it is a whole slot.
    fn note_response(&mut self, now_ns: i64) {
        let config = &self.chain.config;
        let slot_ns = config.spec.slot_duration_ns();
        let now = config.spec.epoch_of(config.spec.slot_at_ns(now_ns));
        let tolerated_ns = if config.optional_requests == OptionalRequests::All {
            slot_ns
        } else {
            TOLERATED_NS.min(slot_ns / 3)
        };
        if now_ns - tolerated_ns - margin_ns(&config.spec) > self.until_ns && now >= self.backoff.until {
            self.backoff = self.backoff.next(now, self.max_backoff);
            tracing::info!(
                topic = "tracker", until_epoch = %self.backoff.until,
                "Pausing optional requests because the beacon node is slow"
            );
        }
    }

    fn now_ns(&self) -> i64 {
        self.chain.config.clock.now().0
    }
}

impl ChainClient {
    /// Whether the cluster proposes in the slot after `slot`, but not in `slot` itself. In such a slot, the node sends only the beacon node
    /// requests that duties need, so that the beacon node is free to prepare the block.
    ///
    /// The result is false if the cluster also proposes in `slot`, because a cluster on a test network may propose every block, which would
    /// leave no slot for other requests.
    pub(crate) fn precedes_proposal(&self, slot: Slot) -> bool {
        let proposals = self.proposals();
        proposals.contains(&Slot(slot.0 + 1)) && !proposals.contains(&slot)
    }
}

/// Waits for `request`, and returns its response together with the time at which the beacon node first proved responsive. That is when the
/// response arrived, or when the cheap test request `probe` succeeded, whichever came first.
async fn first_service<T>(
    request: impl Future<Output = T>,
    probe: impl Future<Output = bool>,
    now_ns: impl Fn() -> i64,
) -> (T, i64) {
    tokio::pin!(request);
    tokio::select! {
        biased;
        response = &mut request => (response, now_ns()),
        true = probe => {
            let served_ns = now_ns();
            (request.await, served_ns)
        }
    }
}

/// Returns how long before the end of a slot the node stops starting beacon node requests that no duty depends on, in nanoseconds. This
/// gives them time to finish before the next slot.
fn margin_ns(spec: &Spec) -> i64 {
    spec.slot_duration_ns() / 24
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use eth::Fork;

    use super::*;
    use crate::chain::tests::{chain_of, changed, local_spec};

    #[test]
    fn no_more_operators_query_in_one_slot_than_may_fail_and_each_has_a_turn_in_every_epoch() {
        let spec = local_spec(Fork::Fulu);
        for (nodes, epoch) in (1..=13).flat_map(|nodes| (0..12).map(move |epoch| (nodes, epoch))) {
            let turns = || (0..).take(nodes).map(|me| Turn { me: PeerIndex(me), nodes });
            let slots = || (8 * epoch..8 * epoch + 7).map(Slot);
            assert!(slots().all(
                |slot| turns().filter(|turn| turn.has(slot, &spec)).count() <= qbft::faults(nodes).max(1)
            ));
            assert!(turns().all(|turn| slots().any(|slot| turn.has(slot, &spec))));
        }
    }

    #[tokio::test]
    async fn a_response_that_runs_over_a_second_into_the_next_slot_begins_a_backoff_that_doubles() {
        let (spec, mut pace) = (local_spec(Fork::Fulu), Pace::new(chain_of(Fork::Fulu, Router::new()).await));
        for (epoch, late_ms, until) in [
            (10, 1_000, None),
            (10, 1_001, Some(12)),
            (11, 3_000, Some(12)),
            (12, 0, None),
            (12, 3_000, Some(16)),
            (16, 3_000, Some(24)),
            (32, 3_000, Some(34)),
        ] {
            let start_ns = spec.slot_start_ns(Slot(8 * epoch + 1));
            pace.until_ns = start_ns - margin_ns(&spec);
            pace.note_response(start_ns + late_ms * 1_000_000);
            assert_eq!(
                pace.allows(Epoch(epoch), Epoch(epoch)).err(),
                until.map(Epoch).map(Withheld::BackingOff)
            );
        }
    }

    #[test]
    fn a_backoff_grows_only_up_to_the_limit_of_its_task() {
        assert_eq!(BackoffWindow { epochs: 8, until: Epoch(20) }.next(Epoch(20), 10).until, Epoch(30));
    }

    #[tokio::test]
    async fn a_slow_response_counts_from_the_moment_in_which_a_probe_succeeds() {
        for (succeeds, served) in [(true, 0), (false, 9)] {
            let (now, probed) = (std::cell::Cell::new(0), tokio::sync::Notify::new());
            let request = async {
                probed.notified().await;
                now.set(9);
            };
            let probe = async {
                probed.notify_one();
                succeeds
            };
            assert_eq!(first_service(request, probe, || now.get()).await.1, served);
        }
    }

    #[tokio::test]
    async fn an_old_state_is_requested_only_with_consent() {
        for (setting, expected) in [
            (OptionalRequests::Off, Err(Withheld::Off)),
            (OptionalRequests::Recent, Err(Withheld::OldState)),
            (OptionalRequests::All, Ok(())),
        ] {
            let chain = changed(chain_of(Fork::Fulu, Router::new()).await, |config| {
                config.optional_requests = setting
            });
            assert_eq!(Pace::unlimited(chain).request(Effort::State(Epoch(0)), async {}).await, expected);
        }
    }
}
