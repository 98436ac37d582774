//! Carries the keepers' messages while they make leaves without a dealer. That is nearly 1 MB for each leaf, so the messages keep to the
//! operator's upload limit, rest during duties, and use only direct connections.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use custody::pq_keys::{Call, Overview, Reply};
use eth::{Slot, Spec};
use futures::future::join_all;
use net::{Way, bulk};
use parking_lot::Mutex;
use qbft::PeerIndex;
use threshold_xmss::MAX_LINK_BYTES;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Context, call};

const SUBPROTOCOL: &str = "pq-leaves/1";

const ROUTES_INTERVAL: Duration = Duration::from_secs(1);

/// A stream that takes no message for this long is replaced.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);

/// The unused allowance that a sender can still use. Timers are too coarse for single chunks.
const BURST: Duration = Duration::from_millis(20);

pub(super) async fn run(context: &Context, mut overview: watch::Receiver<Overview>) {
    let is_making = |overview: &Overview| overview.ceremonies.values().any(|it| it.progress.making.is_some());
    if overview.wait_for(is_making).await.is_err() {
        return;
    }

    let (host, mut messages) = loop {
        match bulk::Host::start(context.subprotocol_host(SUBPROTOCOL), MAX_LINK_BYTES).await {
            Ok(started) => break started,
            Err(error) => {
                tracing::warn!(topic = "change", %error, "Failed to open the connection for post-quantum keys, retrying")
            }
        }
        sleep(15 * ROUTES_INTERVAL).await;
    };

    let receiving = async {
        while let Some((peer, message)) = messages.recv().await {
            call(context, Call::Deliver(peer.0, message.into())).await;
        }
    };

    let carrier = Carrier { context, host, direct: Mutex::default(), free_at: Mutex::new(Instant::now()) };
    let routing = async {
        while overview.wait_for(is_making).await.is_ok() {
            carrier.update_routes().await;
            sleep(ROUTES_INTERVAL).await;
        }
    };

    let operators = (0..=u8::MAX).map(PeerIndex).take(context.lock.definition.operators.len());
    tokio::join!(
        receiving,
        routing,
        join_all(operators.filter(|peer| *peer != context.me).map(|peer| carrier.send_to(peer)))
    );
}

struct Carrier<'a> {
    context: &'a Context,
    host: bulk::Host,
    direct: Mutex<BTreeSet<u8>>,
    /// When the upload limit allows the next chunk.
    free_at: Mutex<Instant>,
}

impl Carrier<'_> {
    async fn update_routes(&self) {
        let peers =
            self.context.host.carrier().address_snapshot().await.map_or_else(BTreeMap::new, |it| it.peers);
        let direct = BTreeSet::from_iter(
            peers.iter().filter(|(_, it)| it.ways.contains(&Way::Direct)).map(|(peer, _)| peer.0),
        );

        self.direct.lock().clone_from(&direct);
        call(self.context, Call::Reachable(direct)).await;
    }

    /// A message that cannot be sent is dropped. Its attempt then ends, and another begins.
    async fn send_to(&self, peer: PeerIndex) {
        let mut stream: Option<bulk::Sender> = None;
        loop {
            let Reply::Message(message) = call(self.context, Call::Collect(peer.0)).await else {
                sleep(ROUTES_INTERVAL).await;
                continue;
            };
            if !self.direct.lock().contains(&peer.0) {
                stream = None;
                continue;
            }

            // An idle stream may have broken unnoticed, so the second try is on a new one.
            for _ in 0..2 {
                let send = async {
                    let mut sender = match stream.take() {
                        Some(sender) => sender,
                        None => self.host.open(peer).await?,
                    };
                    sender.send(&message, |bytes| self.wait_for_turn(bytes)).await.ok().map(|()| sender)
                };
                stream = timeout(SEND_TIMEOUT, send).await.ok().flatten();
                if stream.is_some() {
                    break;
                }
            }
        }
    }

    async fn wait_for_turn(&self, bytes: usize) {
        let Context { spec, clock, chain, config, .. } = self.context;
        let rest = rest(spec, clock.now().0, |slot| chain.has_urgent_duty(slot));
        let takes = Duration::from_nanos(bytes as u64 * 8_000 / u64::from(config.pq_upload_mbit.max(1)));

        let (now, turn);
        {
            let mut free_at = self.free_at.lock();
            now = Instant::now();
            turn = (*free_at).max(if rest.is_zero() { now - BURST } else { now + rest });
            *free_at = turn + takes;
        }
        if turn > now {
            sleep_until(turn).await;
        }
    }
}

/// Returns for how long nothing may be sent: from a twelfth before a slot with a duty, until five twelfths into it.
fn rest(spec: &Spec, now_ns: i64, has_duty: impl Fn(Slot) -> bool) -> Duration {
    let twelfth = spec.slot_duration_ns() / 12;
    let slot = spec.slot_at_ns(now_ns + twelfth);

    let left_ns = (spec.slot_start_ns(slot) + 5 * twelfth - now_ns).clamp(0, 6 * twelfth);
    Duration::from_nanos(if has_duty(slot) { left_ns.unsigned_abs() } else { 0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_messages_rest_only_around_the_start_of_a_slot_with_a_duty() {
        let spec = cluster::network::Network::from_name("mainnet")
            .and_then(|network| network.chain())
            .expect("built in")
            .spec;
        let at = |second: i64| rest(&spec, second * 1_000_000_000, |slot| slot == Slot(2)).as_secs();
        assert_eq!([12, 22, 23, 24, 28, 29, 35].map(at), [0, 0, 6, 5, 1, 0, 0]);
    }
}
