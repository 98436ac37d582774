//! libp2p's ping protocol, with a switch that suspends this node's pings on one connection. Incoming pings always get a response.
//!
//! libp2p pings every connection at one fixed interval, which makes up most of an idle node's traffic. `links.rs` decides when a connection
//! can do without pings.

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::core::upgrade::ReadyUpgrade;
use libp2p::swarm::behaviour::FromSwarm;
use libp2p::swarm::handler::ConnectionEvent;
use libp2p::swarm::{
    ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, NetworkBehaviour,
    NotifyHandler, StreamProtocol, SubstreamProtocol, THandler, ToSwarm,
};
use libp2p::{Multiaddr, PeerId, ping};

type Upgrade = ReadyUpgrade<StreamProtocol>;
type Outcome = Result<Duration, ping::Failure>;

/// Tells a connection's ping handler whether to keep pinging.
///
/// `Once` makes the handler stop after its next successful ping, which confirms that the connection works in both directions. `Continuous`
/// resumes regular pings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    /// Ping at the configured interval. Every connection starts in this mode.
    Continuous,
    /// Keep pinging until a ping succeeds, and then stop.
    Once,
}

pub(crate) struct Behaviour {
    /// libp2p's ping behaviour, which is only used to create the connection handlers.
    inner: ping::Behaviour,
    events: VecDeque<ToSwarm<ping::Event, Pace>>,
    waker: Option<Waker>,
}

impl Behaviour {
    pub(super) fn new(config: ping::Config) -> Behaviour {
        Behaviour { inner: ping::Behaviour::new(config), events: VecDeque::new(), waker: None }
    }

    pub(super) fn set_pace(&mut self, peer: PeerId, connection: ConnectionId, pace: Pace) {
        let handler = NotifyHandler::One(connection);
        self.events.push_back(ToSwarm::NotifyHandler { peer_id: peer, handler, event: pace });
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = Handler;
    type ToSwarm = ping::Event;

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<Handler, ConnectionDenied> {
        Handler::new(|| self.inner.handle_established_inbound_connection(connection, peer, local, remote))
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        remote: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<Handler, ConnectionDenied> {
        Handler::new(|| {
            self.inner.handle_established_outbound_connection(connection, peer, remote, role, port)
        })
    }

    fn on_swarm_event(&mut self, _: FromSwarm<'_>) {}

    fn on_connection_handler_event(&mut self, peer: PeerId, connection: ConnectionId, result: Outcome) {
        self.events.push_back(ToSwarm::GenerateEvent(ping::Event { peer, connection, result }));
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<ping::Event, Pace>> {
        self.waker = Some(cx.waker().clone());
        self.events.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

/// A ping handler that can stop sending pings while it still responds to them. libp2p's handler sends and responds in the same `poll`. So
/// this type wraps two of libp2p's handlers, one for each job, and pauses pings by not polling `sender`.
pub(crate) struct Handler {
    sender: THandler<ping::Behaviour>,
    responder: THandler<ping::Behaviour>,
    pace: Pace,
    is_held: bool,
}

impl Handler {
    fn new(
        mut inner: impl FnMut() -> Result<THandler<ping::Behaviour>, ConnectionDenied>,
    ) -> Result<Handler, ConnectionDenied> {
        Ok(Handler { sender: inner()?, responder: inner()?, pace: Pace::Continuous, is_held: false })
    }
}

impl ConnectionHandler for Handler {
    type FromBehaviour = Pace;
    type ToBehaviour = Outcome;
    type InboundProtocol = Upgrade;
    type OutboundProtocol = Upgrade;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = ();

    fn listen_protocol(&self) -> SubstreamProtocol<Upgrade> {
        self.responder.listen_protocol()
    }

    fn on_behaviour_event(&mut self, pace: Pace) {
        (self.pace, self.is_held) = (pace, false);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ConnectionHandlerEvent<Upgrade, (), Outcome>> {
        // The responder requests an outbound stream once. It never gets one, and so never sends a ping.
        while self.responder.poll(cx).is_ready() {}
        // After responding to a ping, libp2p's handler does not poll for the next one, and so registers no waker.
        while self.responder.poll(cx).is_ready() {}

        if self.is_held {
            return Poll::Pending;
        }

        let event = self.sender.poll(cx);
        if matches!(event, Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(Ok(_)))) {
            self.is_held = self.pace == Pace::Once;
        }
        event
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, Upgrade, Upgrade>) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(_) => self.responder.on_connection_event(event),
            _ => self.sender.on_connection_event(event),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use libp2p::core::muxing::StreamMuxerBox;
    use libp2p::identity::{Keypair, secp256k1};
    use libp2p::swarm::{self, Swarm, SwarmEvent};
    use libp2p::{Transport, quic};

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn quic_swarm<B: NetworkBehaviour>(seed: u8, behaviour: B) -> Swarm<B> {
        let secret = secp256k1::SecretKey::try_from_bytes([seed; 32]).expect("a valid key");
        let key = Keypair::from(secp256k1::Keypair::from(secret));
        let transport = quic::tokio::Transport::new(quic::Config::new(&key))
            .map(|(peer, connection), _| (peer, StreamMuxerBox::new(connection)));
        let config = swarm::Config::with_tokio_executor().with_idle_connection_timeout(HOUR);
        Swarm::new(transport.boxed(), behaviour, key.public().to_peer_id(), config)
    }

    /// On QUIC, nothing else wakes the task of a quiet connection.
    #[tokio::test]
    async fn a_connection_that_holds_its_own_pings_responds_to_every_ping() {
        let config = |interval| ping::Config::new().with_interval(interval).with_timeout(HOUR);
        let mut holder = quic_swarm(1, Behaviour::new(config(HOUR)));
        let mut pinger = quic_swarm(2, ping::Behaviour::new(config(Duration::from_millis(10))));
        holder.listen_on("/ip4/127.0.0.1/udp/0/quic-v1".parse().expect("an address")).expect("a port");

        let mut responded = 0;
        let exchange = async {
            while responded < 50 {
                tokio::select! {
                    event = holder.select_next_some() => match event {
                        SwarmEvent::NewListenAddr { address, .. } => pinger.dial(address).expect("a dial"),
                        SwarmEvent::ConnectionEstablished { peer_id, connection_id, .. } => {
                            holder.behaviour_mut().set_pace(peer_id, connection_id, Pace::Once);
                        }
                        _ => {}
                    },
                    event = pinger.select_next_some() => {
                        responded += u32::from(matches!(event, SwarmEvent::Behaviour(ping::Event { result: Ok(_), .. })));
                    }
                }
            }
        };
        tokio::time::timeout(Duration::from_secs(60), exchange).await.expect("every ping is answered");
    }
}
