//! Estimates whether this node's blocks will be published before the attestation deadline of their slot.

use std::time::Duration;

use eth::{Fork, Spec};

use super::member::Member;
use super::{network, slot_at};
use crate::status::{Finding, Level};

/// The time that a beacon node is assumed to need to build a block.
const BUILDING: Duration = Duration::from_millis(500);
/// The slot duration divided by this number is the time that a published block needs to reach the attesters: one second on mainnet. The
/// cluster must publish a block at least that long before the attestation deadline.
const SPREADING_PART: i64 = 12;
/// The size in KiB of a large blinded block on mainnet. Used to estimate how long it takes to send a block to the peers.
const BLINDED_KIB: u64 = 60;
/// The size of a typical mainnet block with its payload and 14 blobs.
const FULL_KIB: u64 = 2048;
/// The size in KiB of a typical block with its execution payload, from Gloas on. It excludes blobs, because from that fork on the cluster's
/// nodes agree on a block without its blobs.
const FULL_KIB_GLOAS: u64 = 256;
/// Under Charon's protocol, a node sends the full block to each peer about this many times.
const CHARON_COPIES: u64 = 3;

/// The inputs for estimating how long it takes to send a block to all peers: the cluster's size, the worst round-trip time, and this node's
/// upload bandwidth.
#[derive(Clone, Copy)]
struct Lines {
    nodes: usize,
    /// The round-trip time to the slowest peer. This is the worst case, because a quorum needs that peer when other nodes are down.
    round_trip: Option<Duration>,
    uplink_mbit: Option<u32>,
}

/// The inputs for estimating whether the links between the nodes are fast enough for a block proposal: the time available, and the typical
/// size of a full block in KiB.
#[derive(Clone, Copy)]
struct Demands {
    /// The time that the nodes have to agree on a block and sign it, after it is built and before it must be published.
    time: Duration,
    full_kib: u64,
}

/// How blocks are sent between the cluster's nodes. `Fast` sends blinded blocks. `FullBlocks` is slower, because it sends unblinded ones.
/// `Charon` is slower still, because Charon's protocol sends the unblinded block to each peer several times.
///
/// The `String` in `FullBlocks` and `Charon` is a comma-separated list of the operators whose nodes require that mode.
enum Protocol {
    /// The way in which blocks would be sent is unknown. It depends on the peers' software, and this node has to be running to learn what
    /// they use.
    Unknown,
    Fast,
    FullBlocks(String),
    Charon(String),
}

pub(super) fn finding(member: &Member, spec: Option<&Spec>, now: u64) -> Finding {
    let protocol = match member.running_node.as_ref().map(|node| (node.old_nodes(), node.full_block_nodes()))
    {
        None => Protocol::Unknown,
        Some((old, _)) if !old.is_empty() => Protocol::Charon(old.join(", ")),
        Some((_, full)) if !full.is_empty() => Protocol::FullBlocks(full.join(", ")),
        Some(_) => Protocol::Fast,
    };
    let lines = Lines {
        nodes: member.operators,
        round_trip: network::longest_round_trip(&member.peers, member.running_node.is_some()),
        uplink_mbit: member.uplink_mbit,
    };

    let (level, text) = assess(lines, spec.map_or(Demands::USUAL, |spec| Demands::at(now, spec)), &protocol);
    Finding::probed("blocks", level, text)
}

impl Demands {
    /// The values for mainnet before Gloas, used when the chain's spec is unknown. Once a block is built, the nodes have 2.5 seconds to
    /// agree on it and sign it. The size is that of a typical unblinded block with its blobs.
    const USUAL: Demands = Demands { time: Duration::from_millis(2500), full_kib: FULL_KIB };

    fn at(now: u64, spec: &Spec) -> Demands {
        let slot = slot_at(now, spec);
        let latest_ns = spec.attestation_due_ns(slot) - spec.slot_duration_ns() / SPREADING_PART;
        Demands {
            time: Duration::from_nanos(latest_ns.max(0).unsigned_abs()).saturating_sub(BUILDING),
            full_kib: if spec.fork_at(spec.epoch_of(slot)) >= Fork::Gloas {
                FULL_KIB_GLOAS
            } else {
                FULL_KIB
            },
        }
    }
}

/// Estimates whether the cluster can agree on a block and sign it in time, and returns a severity and a message. The estimate is two round
/// trips to the slowest peer, plus the time to upload the block to every peer.
///
/// `lines` has the latency and bandwidth to the peers. `demands` has the time limit and the size of a full block. `protocol` determines the
/// upload per peer: a blinded block, a full block, or about three full blocks with Charon's protocol.
fn assess(lines: Lines, demands: Demands, protocol: &Protocol) -> (Level, String) {
    let Some(round_trip) = lines.round_trip else {
        return (
            Level::Poor,
            "cannot estimate block timing without a peer's latency: check again when a peer is online"
                .to_owned(),
        );
    };
    let trip_ms = round_trip.as_millis() as u64;
    let time_ms = demands.time.as_millis() as u64;
    let Some(upload_ms @ 1..) = time_ms.checked_sub(2 * trip_ms) else {
        let text = format!(
            "too slow: two round trips of {trip_ms} ms use up the {time_ms} ms available for a block. Check for a saturated uplink or \
             a distant P2P relay"
        );
        return (Level::Poor, text);
    };
    let peers = lines.nodes.saturating_sub(1) as u64;
    let kilobits = |kib: u64| peers * kib * 8192 / 1000;
    let needed_mbit = |kib| kilobits(kib).div_ceil(upload_ms);
    let charon_kib = CHARON_COPIES * demands.full_kib;
    let (kib, what, help) = match protocol {
        Protocol::Unknown | Protocol::Fast => {
            (BLINDED_KIB, "with the fast protocol, a block".to_owned(), None)
        }
        Protocol::FullBlocks(names) => {
            let what = format!("a full block of {} KiB", demands.full_kib);
            (demands.full_kib, what, Some(format!("ask {names} to remove --full-blocks")))
        }
        Protocol::Charon(names) => {
            let what = format!("with Charon's protocol, a locally built block of {} KiB", demands.full_kib);
            (charon_kib, what, Some(format!("ask {names} to switch from Charon to Phalanx")))
        }
    };
    let needed = needed_mbit(kib);
    let (is_in_time, mut text) = match lines.uplink_mbit {
        Some(mbit) => {
            let takes_ms = 2 * trip_ms + kilobits(kib).div_ceil(mbit.max(1).into());
            let takes = format!(
                "{what} takes about {takes_ms} ms of the available {time_ms} ms at {mbit} Mbit/s and a round trip of {trip_ms} ms"
            );
            if takes_ms <= time_ms {
                (true, format!("fast enough: {takes}"))
            } else {
                (false, format!("too slow: {takes}. Upgrade the uplink to {needed} Mbit/s"))
            }
        }
        None => {
            let text = format!(
                "{what} needs {needed} Mbit/s of upload bandwidth at a round trip of {trip_ms} ms. To check yours, pass --uplink-mbit"
            );
            // Any line that carries a beacon node carries blinded blocks too.
            (help.is_none(), text)
        }
    };
    if !is_in_time && let Some(help) = help {
        text += &format!(", or {help}");
    }
    if matches!(protocol, Protocol::Unknown) {
        text += &format!(". With Charon in the cluster, a block needs {} Mbit/s", needed_mbit(charon_kib));
    }
    (if is_in_time { Level::Good } else { Level::Poor }, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_four(round_trip_ms: u64, uplink_mbit: Option<u32>, protocol: &Protocol) -> (Level, String) {
        let lines = Lines { nodes: 4, round_trip: Some(Duration::from_millis(round_trip_ms)), uplink_mbit };
        assess(lines, Demands::USUAL, protocol)
    }

    #[test]
    fn a_home_line_carries_blinded_blocks_but_not_those_of_charons_protocol() {
        let text = "fast enough: with the fast protocol, a block takes about 219 ms of the available 2500 ms at 25 Mbit/s \
            and a round trip of 80 ms";
        assert_eq!(of_four(80, Some(25), &Protocol::Fast), (Level::Good, text.to_owned()));
        let charon = Protocol::Charon("eve".to_owned());
        let text = "too slow: with Charon's protocol, a locally built block of 2048 KiB takes about 6200 ms of the available 2500 ms \
            at 25 Mbit/s and a round trip of 80 ms. Upgrade the uplink to 65 Mbit/s, or ask eve to switch from Charon to Phalanx";
        assert_eq!(of_four(80, Some(25), &charon), (Level::Poor, text.to_owned()));
        assert_eq!([64, 65].map(|mbit| of_four(80, Some(mbit), &charon).0), [Level::Poor, Level::Good]);
    }

    #[test]
    fn full_blocks_travel_once_and_the_help_names_who_requests_them() {
        let full = Protocol::FullBlocks("bob".to_owned());
        assert_eq!(of_four(80, Some(25), &full).0, Level::Good);
        let (level, text) = of_four(80, Some(10), &full);
        assert!(
            level == Level::Poor && text.ends_with("22 Mbit/s, or ask bob to remove --full-blocks"),
            "{text}"
        );
    }

    #[test]
    fn without_an_uplink_the_finding_says_which_one_is_needed() {
        let text = "with the fast protocol, a block needs 1 Mbit/s of upload bandwidth at a round trip of 80 ms. To check yours, pass \
             --uplink-mbit. With Charon in the cluster, a block needs 65 Mbit/s";
        assert_eq!(of_four(80, None, &Protocol::Unknown), (Level::Good, text.to_owned()));
        assert_eq!(of_four(80, None, &Protocol::Charon("eve".to_owned())).0, Level::Poor);
    }

    #[test]
    fn no_uplink_makes_up_for_a_long_or_unknown_round_trip() {
        let (level, text) = of_four(1250, Some(1000), &Protocol::Fast);
        assert!(level == Level::Poor && text.starts_with("too slow: two round trips of 1250 ms"), "{text}");
        let lines = Lines { nodes: 4, round_trip: None, uplink_mbit: Some(1000) };
        assert_eq!(assess(lines, Demands::USUAL, &Protocol::Fast).0, Level::Poor);
    }
}
