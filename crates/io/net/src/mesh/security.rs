//! Negotiates TLS or Noise on a TCP connection. libp2p offers this choice only inside its swarm builder, whose transport cannot be extended
//! with host name resolution afterwards.

use futures::TryFutureExt;
use futures::future::{Either, MapOk};
use libp2p::PeerId;
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo};

/// A security upgrade that extracts the peer ID from the result of either handshake, TLS or Noise.
#[derive(Clone)]
pub(super) struct EitherHandshake<U>(pub(super) U);

type Shaken<A, B> = Either<(PeerId, A), (PeerId, B)>;
type Identified<F, A, B> = MapOk<F, fn(Shaken<A, B>) -> (PeerId, Either<A, B>)>;

impl<U: UpgradeInfo> UpgradeInfo for EitherHandshake<U> {
    type Info = U::Info;
    type InfoIter = U::InfoIter;

    fn protocol_info(&self) -> U::InfoIter {
        self.0.protocol_info()
    }
}

impl<C, A, B, U: InboundConnectionUpgrade<C, Output = Shaken<A, B>>> InboundConnectionUpgrade<C>
    for EitherHandshake<U>
{
    type Output = (PeerId, Either<A, B>);
    type Error = U::Error;
    type Future = Identified<U::Future, A, B>;

    fn upgrade_inbound(self, connection: C, info: U::Info) -> Self::Future {
        self.0.upgrade_inbound(connection, info).map_ok(Either::factor_first as fn(_) -> _)
    }
}

impl<C, A, B, U: OutboundConnectionUpgrade<C, Output = Shaken<A, B>>> OutboundConnectionUpgrade<C>
    for EitherHandshake<U>
{
    type Output = (PeerId, Either<A, B>);
    type Error = U::Error;
    type Future = Identified<U::Future, A, B>;

    fn upgrade_outbound(self, connection: C, info: U::Info) -> Self::Future {
        self.0.upgrade_outbound(connection, info).map_ok(Either::factor_first as fn(_) -> _)
    }
}
