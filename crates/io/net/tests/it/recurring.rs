//! Tests that a host requests a peer's info a second time, and retries after each kind of failure.

use std::time::Duration;

use fixtures::attempts::{OUTCOMES, Outcome, assert_comes};
use fixtures::samples::key;
use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::core::muxing::SubstreamBox;
use net::{Class, Event, Limits};
use wire::charon::PeerInfo;

use crate::cluster::{config, start, with_host};
use crate::raw_peer::{RawPeer, frame};

/// What a peer sends in the place of its information.
const FAILURES: [(&str, &[u8]); 3] = [
    ("no answer", &[]),
    ("an answer that is cut off", &[9, 1]),
    ("an answer that cannot be decoded", &[1, 0xff]),
];

async fn read_request(stream: &mut SubstreamBox) -> PeerInfo {
    let mut prefix = Vec::new();
    let length = loop {
        let mut byte = [0];
        stream.read_exact(&mut byte).await.expect("the request has a length");
        prefix.extend(byte);
        if let Ok((length, _)) = unsigned_varint::decode::usize(&prefix) {
            break length;
        }
    };
    let mut request = vec![0; length];
    stream.read_exact(&mut request).await.expect("the request is whole");
    PeerInfo::decode(&request).expect("a request has the asking node's information")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_is_queried_a_second_time_and_again_after_each_kind_of_failure() {
    // A raw peer does not respond to pings, and a busy machine must not turn a success into a failure.
    let limits = Limits {
        peer_info_interval: Duration::from_millis(20),
        send_deadline: Duration::from_secs(60),
        ping_timeout: Duration::from_secs(60),
        ..Limits::default()
    };
    for (failure, failing_response) in FAILURES {
        let mut node = start(with_host(config(0, 2), |host| host.limits = limits)).await;
        let mut peer = RawPeer::connect(&key(1), &node.host.listening()[0]).await;
        for (attempt, outcome) in OUTCOMES.into_iter().enumerate() {
            let mut stream = assert_comes(failure, attempt, peer.accept(Class::PeerInfo.id())).await;
            let request = read_request(&mut stream).await;
            let nickname = format!("attempt {attempt}");
            let response = match outcome {
                Outcome::Success => frame(&PeerInfo { nickname: nickname.clone(), ..request }.encode()),
                Outcome::Failure => failing_response.to_vec(),
            };
            stream.write_all(&response).await.expect("the connection is open");
            stream.close().await.expect("the connection is open");
            if outcome == Outcome::Success {
                let reported = node.wait_for(|event| match event {
                    Event::PeerInfo { info, .. } => Some(info.nickname),
                    _ => None,
                });
                assert_eq!(reported.await, nickname, "{failure}");
            }
        }
    }
}
