//! The rollback check between hosts, and with hosts that do not speak its protocol.

use duty::{InstanceId, Time, WatermarkQuery, WatermarkReply, Watermarks};
use fixtures::samples::key;
use net::{Class, Event, WatermarkQueryError};
use qbft::PeerIndex;

use crate::cluster::{config, connected, start};
use crate::raw_peer::{RawPeer, frame};

fn query() -> WatermarkQuery {
    WatermarkQuery {
        instance: InstanceId { began: Time(1), nonce: [7; 16] },
        echo: Some(Time(2)),
        wants_watermarks: true,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queries_are_served_on_one_stream_that_stays_open() {
    let mut nodes = connected(2).await;
    let mut streams = Vec::new();
    for at in 0..3 {
        let requester = nodes[0].host.clone();
        let response = tokio::spawn(async move { requester.query_watermarks(PeerIndex(1), &query()).await });
        let (from, received, responder) = nodes[1]
            .wait_for(|event| match event {
                Event::WatermarkQuery { from, query, responder } => Some((from, query, responder)),
                _ => None,
            })
            .await;
        assert_eq!((from, received), (PeerIndex(0), query()));

        let reply = WatermarkReply {
            at: Time(at),
            seen: Some(Watermarks::new()),
            since: Some(Time(2)),
            linked_since: Some(Time(2)),
            duplicate: Some(query().instance),
        };
        responder.send(reply.clone());
        assert_eq!(response.await.expect("it ends"), Ok(reply));
        streams.push(nodes[1].metric("p2p_peer_streams", "witness"));
    }
    assert_eq!(streams, [1.0; 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disconnected_peer_does_not_respond() {
    let node = start(config(0, 2)).await;
    assert_eq!(node.host.query_watermarks(PeerIndex(1), &query()).await, Err(WatermarkQueryError::Failed));
    assert_eq!(node.host.query_watermarks(PeerIndex(9), &query()).await, Err(WatermarkQueryError::Failed));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_malformed_query_is_a_fault() {
    let mut node = start(config(0, 2)).await;
    let peer = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
    node.wait_for_connected(1).await;
    peer.send(Class::Watermarks.id(), &frame(&[])).await;
    assert!(node.wait_for_fault(1).await.contains("instance is missing"));
}
