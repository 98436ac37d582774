//! A mock relay whose responses to reservation requests are scripted by the test.

use std::time::{SystemTime, UNIX_EPOCH};

use fixtures::samples::key;
use futures::{AsyncReadExt, AsyncWriteExt};
use net::peer_id;

use crate::raw_peer::{RawListener, RawPeer, frame};

const HOP: &str = "/libp2p/circuit/relay/0.2.0/hop";

pub(super) struct FalseRelay {
    number: u8,
    listener: RawListener,
    node: Option<RawPeer>,
}

/// The end of a reservation that has to be renewed at once.
pub(super) fn soon() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970").as_secs() + 1
}

impl FalseRelay {
    pub(super) async fn listen(number: u8) -> FalseRelay {
        FalseRelay { number, listener: RawListener::listen(&key(number)).await, node: None }
    }

    pub(super) fn address(&self) -> String {
        format!("{}/p2p/{}", self.listener.address, peer_id(&key(self.number).public_key()))
    }

    pub(super) async fn accept(&mut self) {
        self.node = Some(self.listener.accept().await);
    }

    /// Accepts the next request for a reservation, which ends at this time.
    pub(super) async fn reserve_until(&mut self, expire: u64) {
        let node = self.node.as_mut().expect("a node is connected");
        let mut stream = node.accept(HOP).await;
        let mut request = Vec::new();
        // The node ends its side after the request.
        stream.read_to_end(&mut request).await.expect("a request");
        let mut buffer = unsigned_varint::encode::u64_buffer();
        let expire = unsigned_varint::encode::u64(expire, &mut buffer);
        // An address: /ip4/127.0.0.1/tcp/1.
        let address = [0x12, 8, 4, 127, 0, 0, 1, 6, 0, 1];
        let reservation = [&[0x08][..], expire, &address].concat();
        let length = u8::try_from(reservation.len()).expect("it is short");
        // Type STATUS, the reservation, status OK.
        let response = [&[0x08, 2, 0x1a, length][..], &reservation, &[0x28, 100]].concat();
        stream.write_all(&frame(&response)).await.expect("the connection is open");
        stream.close().await.expect("the connection is open");
    }

    pub(super) async fn wait_until_closed(&mut self) {
        self.node.as_mut().expect("a node is connected").wait_until_closed().await;
    }
}
