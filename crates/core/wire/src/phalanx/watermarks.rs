//! Encodes and decodes the messages of the rollback check (docs/protocol/rollback-check.md). A node asks its peers which signatures they
//! have seen from it, to detect that its slashing protection database is outdated.

use cluster::GroupKey;
use duty::{AttestationEpochs, InstanceId, Time, Watermark, WatermarkQuery, WatermarkReply, Watermarks};
use eth::{Epoch, PublicKeyBytes, Slot};
use prost::Message as _;

use super::proto;
use crate::charon::MAX_ENTRIES;
use crate::fields::{Field, Fields};
use crate::reject::Reject;

/// The protobuf field number of `WatermarkReply::marks`, which lists the highest epochs and slot seen for each validator.
const MARKS: u32 = 3;

/// Encodes the query that this node periodically sends to each peer. The query always identifies this process, so that the peer can report
/// a second process with the same keys.
///
/// If `wants_watermarks` is set, it also requests the highest epochs and slot that the peer has seen this node sign. These reveal an
/// outdated slashing protection database.
pub fn encode_watermark_query(query: &WatermarkQuery) -> Vec<u8> {
    let query = proto::WatermarkQuery {
        instance: Some(encode_instance(query.instance)),
        echo_ns: query.echo.map(|echo| echo.0),
        wants_watermarks: query.wants_watermarks,
    };
    query.encode_to_vec()
}

/// Decodes a peer's periodic query. The peer uses the reply to detect that its slashing protection database is outdated, or that a second
/// process runs with its keys.
///
/// # Errors
/// The message is malformed, which is the peer's fault.
pub fn decode_watermark_query(bytes: &[u8]) -> Result<WatermarkQuery, Reject> {
    let proto::WatermarkQuery { instance, echo_ns, wants_watermarks } = proto::WatermarkQuery::decode(bytes)?;
    let instance = decode_instance(&instance.ok_or(Reject::Missing("instance"))?)?;
    Ok(WatermarkQuery { instance, echo: echo_ns.map(Time), wants_watermarks })
}

/// Encodes this node's reply to a peer's `WatermarkQuery`.
///
/// Every reply has a timestamp, and says whether this node sees the peer running twice. If the query set `wants_watermarks`, the reply also
/// lists the highest epochs and slot that this node has seen the peer sign.
pub fn encode_watermark_reply(reply: &WatermarkReply) -> Vec<u8> {
    let marks = reply.seen.iter().flatten().map(|(key, mark)| encode_mark(key, mark)).collect();
    let reply = proto::WatermarkReply {
        at_ns: reply.at.0,
        has_marks: reply.seen.is_some(),
        marks,
        duplicate: reply.duplicate.map(encode_instance),
        since_ns: reply.since.map(|since| since.0),
        linked_since_ns: reply.linked_since.map(|since| since.0),
    };
    reply.encode_to_vec()
}

/// Decodes a peer's report of the highest epochs and slot that it has seen this node sign for each validator. The node uses such reports to
/// detect that its slashing DB is outdated. To bound memory use, a report with too many entries is rejected before decoding.
///
/// # Errors
/// The message is malformed, which is the peer's fault.
pub fn decode_watermark_reply(bytes: &[u8]) -> Result<WatermarkReply, Reject> {
    let is_mark = |field: &Result<Field<'_>, Reject>| matches!(field, Ok(Field::Bytes(MARKS, _)));
    if Fields::of(bytes).filter(is_mark).count() > MAX_ENTRIES {
        return Err(Reject::TooManyEntries { limit: MAX_ENTRIES });
    }
    let proto::WatermarkReply { at_ns, has_marks, marks, duplicate, since_ns, linked_since_ns } =
        proto::WatermarkReply::decode(bytes)?;
    let marks = marks.iter().map(decode_mark).collect::<Result<Watermarks, Reject>>()?;
    let duplicate = duplicate.as_ref().map(decode_instance).transpose()?;
    let since = since_ns.map(Time);
    let linked_since = linked_since_ns.map(Time);
    let seen = if has_marks { Some(marks) } else { None };
    Ok(WatermarkReply { at: Time(at_ns), seen, since, linked_since, duplicate })
}

fn encode_instance(instance: InstanceId) -> proto::Instance {
    proto::Instance { began_ns: instance.began.0, nonce: instance.nonce.to_vec() }
}

fn decode_instance(instance: &proto::Instance) -> Result<InstanceId, Reject> {
    let nonce = instance.nonce[..].try_into().map_err(|_| Reject::Malformed("nonce"))?;
    Ok(InstanceId { began: Time(instance.began_ns), nonce })
}

fn encode_mark(key: &GroupKey, mark: &Watermark) -> proto::Mark {
    let vote = |vote: AttestationEpochs| proto::AttestationMark {
        source_epoch: vote.source.0,
        target_epoch: vote.target.0,
    };
    proto::Mark {
        key: key.0.as_bytes().to_vec(),
        vote: mark.vote.map(vote),
        block_slot: mark.block.map(|slot| slot.0),
    }
}

fn decode_mark(mark: &proto::Mark) -> Result<(GroupKey, Watermark), Reject> {
    let key: [u8; 48] = mark.key[..].try_into().map_err(|_| Reject::Malformed("key of a mark"))?;
    let vote = |vote: &proto::AttestationMark| AttestationEpochs {
        source: Epoch(vote.source_epoch),
        target: Epoch(vote.target_epoch),
    };
    let mark = Watermark { vote: mark.vote.as_ref().map(vote), block: mark.block_slot.map(Slot) };
    Ok((GroupKey(PublicKeyBytes(key)), mark))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn instance(began: i64, nonce: u8) -> InstanceId {
        InstanceId { began: Time(began), nonce: [nonce; 16] }
    }

    fn query() -> WatermarkQuery {
        WatermarkQuery { instance: instance(-1, 7), echo: Some(Time(300)), wants_watermarks: true }
    }

    fn reply() -> WatermarkReply {
        let vote = AttestationEpochs { source: Epoch(0), target: Epoch(300) };
        let seen = Watermarks::from([
            (GroupKey(PublicKeyBytes([1; 48])), Watermark { vote: Some(vote), block: None }),
            (GroupKey(PublicKeyBytes([2; 48])), Watermark { vote: None, block: Some(Slot(0)) }),
        ]);
        WatermarkReply {
            at: Time(5),
            seen: Some(seen),
            since: None,
            linked_since: None,
            duplicate: Some(instance(4, 9)),
        }
    }

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn the_encoding_is_pinned() {
        let nonce = |byte: &str| byte.repeat(16);
        let expected = format!("0a140801121{}{}10d8041801", "0", nonce("07"));
        assert_eq!(hex(&encode_watermark_query(&query())), expected);
        let first = format!("1a37 0a30{} 1203 10ac02", "01".repeat(48)).replace(' ', "");
        let second = format!("1a34 0a30{} 1800", "02".repeat(48)).replace(' ', "");
        let expected = format!("080a 1001 {first}{second} 2214 0808 1210{}", nonce("09")).replace(' ', "");
        assert_eq!(hex(&encode_watermark_reply(&reply())), expected);
        let reporting = WatermarkReply { since: Some(Time(5)), ..reply() };
        assert_eq!(hex(&encode_watermark_reply(&reporting)), format!("{expected}280a"));
        let linked = WatermarkReply { linked_since: Some(Time(6)), ..reporting };
        assert_eq!(hex(&encode_watermark_reply(&linked)), expected + "280a300c");
    }

    #[test]
    fn messages_survive_encoding() {
        let bare = WatermarkQuery { echo: None, wants_watermarks: false, ..query() };
        for query in [query(), bare] {
            assert_eq!(decode_watermark_query(&encode_watermark_query(&query)), Ok(query));
        }
        let unqueried = WatermarkReply {
            seen: None,
            since: Some(Time(-2)),
            linked_since: Some(Time(3)),
            duplicate: None,
            ..reply()
        };
        let nothing = WatermarkReply { seen: Some(Watermarks::new()), ..unqueried.clone() };
        for reply in [reply(), unqueried, nothing] {
            assert_eq!(decode_watermark_reply(&encode_watermark_reply(&reply)), Ok(reply));
        }
    }

    #[test]
    fn invalid_messages_are_refused() {
        assert_eq!(decode_watermark_query(&[]), Err(Reject::Missing("instance")));
        let short = proto::WatermarkQuery {
            instance: Some(proto::Instance { began_ns: 0, nonce: vec![1; 15] }),
            ..proto::WatermarkQuery::default()
        };
        assert_eq!(decode_watermark_query(&short.encode_to_vec()), Err(Reject::Malformed("nonce")));
        let keyless =
            proto::WatermarkReply { marks: vec![proto::Mark::default()], ..proto::WatermarkReply::default() };
        assert_eq!(decode_watermark_reply(&keyless.encode_to_vec()), Err(Reject::Malformed("key of a mark")));
        let endless = [0x1a, 0].repeat(MAX_ENTRIES + 1);
        assert_eq!(decode_watermark_reply(&endless), Err(Reject::TooManyEntries { limit: MAX_ENTRIES }));
        for length in 0..encode_watermark_reply(&reply()).len() {
            // A truncated message must not panic.
            let _ = decode_watermark_reply(&encode_watermark_reply(&reply())[..length]);
        }
    }
}
