//! Encodes and decodes the peer info message, in which nodes report their version, cluster lock and status to each other
//! (docs/protocol/wire.md 2.5).

use std::cmp::Ordering;

use prost::Message as _;

use super::proto;
use crate::reject::Reject;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerInfo {
    /// The Charon version whose protocols the peer speaks, such as `v1.10.0`. Phalanx nodes report a Charon version here too, and their own
    /// in `release`.
    pub version: String,
    pub lock_hash: Vec<u8>,
    /// The peer's clock when it sent the message, in Unix nanoseconds.
    pub sent_at_ns: i64,
    /// The commit that the peer was built from: 7 hex digits, or `unknown`.
    pub git_hash: String,
    /// When the peer started, in Unix nanoseconds.
    pub started_at_ns: i64,
    pub builder_api: bool,
    /// Whether the peer copied its `builder_api` setting from the other nodes, because its operator has not set it.
    pub follows_on_builders: bool,
    pub nickname: String,
    /// The name of the peer's client software. Empty means Charon.
    pub client: String,
    /// Whether the peer can perform its duties for all validators in its lock. `None` if its software does not report this.
    pub is_able: Option<bool>,
    /// The peer's Phalanx release, such as `0.8.0`. Empty for Charon.
    pub release: String,
    /// Whether the peer has a backup of all its key shares for its current lock. `None` if its software does not report this.
    pub has_backup: Option<bool>,
    /// Whether the peer has promised to stop signing with its current key shares, by storing an expiry epoch for them in its slashing DB.
    pub has_promised: bool,
    /// The hash of the new cluster lock that the peer has after a cluster change, but does not use yet. Empty if there is no such lock, and
    /// `None` if the peer's software does not report this.
    pub next_lock_hash: Option<Vec<u8>>,
    /// The epoch of the last fork in the peer's fork schedule. `None` if its software does not report this.
    pub last_fork_epoch: Option<u64>,
    /// The operator indices of the nodes that the sender depends on as relays. For each peer that the sender can reach only through one
    /// other cluster node, the list has that relaying node's index. So an index appears twice if that node is the only route to two peers.
    pub sole_relays: Vec<u8>,
    /// A bitmask of the peer's components that are not known to be ready for the forks (docs/protocol/wire.md 2.5).
    pub fork_gaps: u32,
    /// The latest slot in which the sender failed to sign, for a cause that its operator has since marked as fixed with `phalanx status
    /// --dismiss`. The other nodes then stop warning about that failure.
    pub repaired_slot: Option<u64>,
    /// Whether the peer can sign the next duty. `None` for Charon.
    pub ability: Option<Ability>,
    /// Whether the peer's software can remove validators from a running cluster, and import existing ones.
    pub moves_validators: bool,
    /// Whether the peer's software can make post-quantum keys.
    pub makes_pq_keys: bool,
    /// The number of the newest fork that the peer's software supports, if it reports one.
    pub latest_fork: Option<u64>,
}

/// A node's own assessment of whether it can sign the next duty. The discriminants are the wire values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ability {
    /// The node reports that it can sign its next validator duty.
    Signs = 1,
    /// The node is still starting, so it cannot sign its next duty yet. Its operator does not need to do anything.
    Waits = 2,
    /// The node cannot sign until something is fixed.
    Unable = 3,
}

impl Ability {
    /// Converts a wire value to an `Ability`: 1 is `Signs`, 2 is `Waits` and 3 is `Unable`. Returns `None` for any other number, which a
    /// later release might send.
    fn from_number(number: u32) -> Option<Ability> {
        [Ability::Signs, Ability::Waits, Ability::Unable]
            .into_iter()
            .find(|ability| *ability as u32 == number)
    }
}

/// The maximum length of a string in a peer's info, in characters. Peers choose these strings, and they become metric labels.
const TEXT: usize = 64;
const NS: i64 = 1_000_000_000;

impl PeerInfo {
    /// Encodes the peer info. Requests and responses use the same encoding.
    pub fn encode(&self) -> Vec<u8> {
        let info = proto::PeerInformation {
            version: self.version.clone(),
            lock_hash: self.lock_hash.clone(),
            sent_at: Some(timestamp(self.sent_at_ns)),
            git_hash: self.git_hash.clone(),
            started_at: Some(timestamp(self.started_at_ns)),
            // Peers count this field as an operator's choice.
            builder_api_enabled: self.builder_api && !self.follows_on_builders,
            followed_builder_api: if self.follows_on_builders { Some(self.builder_api) } else { None },
            nickname: self.nickname.clone(),
            client: self.client.clone(),
            is_able: self.is_able,
            release: self.release.clone(),
            has_backup: self.has_backup,
            has_promised: self.has_promised,
            next_lock_hash: self.next_lock_hash.clone(),
            last_fork_epoch: self.last_fork_epoch,
            sole_relays: self.sole_relays.clone(),
            fork_gaps: self.fork_gaps,
            repaired_slot: self.repaired_slot,
            ability: self.ability.map(|ability| ability as u32),
            moves_validators: self.moves_validators,
            makes_pq_keys: self.makes_pq_keys,
            latest_fork: self.latest_fork,
        };
        info.encode_to_vec()
    }

    /// Decodes a peer's info, and truncates overlong strings.
    ///
    /// # Errors
    /// The message is malformed, which is the peer's fault.
    pub fn decode(bytes: &[u8]) -> Result<PeerInfo, Reject> {
        let info = proto::PeerInformation::decode(bytes)?;
        let git_hash = info.git_hash;
        let hex = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if git_hash != "unknown" && !(git_hash.len() == 7 && git_hash.bytes().all(hex)) {
            return Err(Reject::GitHash);
        }
        Ok(PeerInfo {
            version: shortened(&info.version),
            lock_hash: info.lock_hash,
            sent_at_ns: nanoseconds(info.sent_at, "sent_at")?,
            git_hash,
            started_at_ns: nanoseconds(info.started_at, "started_at")?,
            builder_api: info.followed_builder_api.unwrap_or(info.builder_api_enabled),
            follows_on_builders: info.followed_builder_api.is_some(),
            nickname: shortened(&info.nickname),
            client: shortened(&info.client),
            is_able: info.is_able,
            release: shortened(&info.release),
            has_backup: info.has_backup,
            has_promised: info.has_promised,
            next_lock_hash: info.next_lock_hash,
            last_fork_epoch: info.last_fork_epoch,
            sole_relays: info.sole_relays.into_iter().take(u8::MAX.into()).collect(),
            fork_gaps: info.fork_gaps,
            repaired_slot: info.repaired_slot,
            ability: info.ability.and_then(Ability::from_number),
            moves_validators: info.moves_validators,
            makes_pq_keys: info.makes_pq_keys,
            latest_fork: info.latest_fork,
        })
    }

    /// Whether this node supports the peer's protocol version (docs/protocol/wire.md 2.5). A Charon peer must report v1.0 or later, with no
    /// upper limit. Any other client is accepted, whatever version it reports.
    pub fn is_supported(&self) -> bool {
        let foreign = !self.client.is_empty() && self.client != "charon";
        foreign || SuiteVersion::read(&self.version).is_some_and(|version| version.numbers >= (1, 0))
    }

    /// Whether the peer can decode consensus values that have several sync committee contributions for one validator. A peer without this
    /// support drops the whole value (docs/protocol/wire.md 4.7).
    pub fn reads_plural_contributions(&self) -> bool {
        match self.client.as_str() {
            "phalanx" => true,
            "" | "charon" => {
                SuiteVersion::read(&self.version).is_some_and(|version| self.is_since_v1_11_rc2(&version))
            }
            _ => false,
        }
    }

    /// Whether the peer runs Charon v1.11-rc2 or later. Earlier releases cannot decode several sync contributions per validator.
    ///
    /// The version v1.11-dev could be from before or after rc2. Charon has reported its client name only since rc2, so the presence of that
    /// name decides such a case.
    fn is_since_v1_11_rc2(&self, version: &SuiteVersion<'_>) -> bool {
        let label = match version.numbers.cmp(&(1, 11)) {
            Ordering::Less => return false,
            Ordering::Greater => return true,
            Ordering::Equal => version.label,
        };
        let candidate = label.and_then(|label| label.strip_prefix("rc")?.parse::<u32>().ok());
        match (label, candidate) {
            (None, _) => true,
            (Some(_), Some(candidate)) => candidate >= 2,
            (Some(_), None) => !self.client.is_empty(),
        }
    }
}

/// A parsed Charon protocol suite version, of the form `v<major>.<minor>[.<patch>][-label]`.
pub(crate) struct SuiteVersion<'a> {
    /// The major and minor numbers of the Charon version, such as `(1, 11)` for `v1.11.0`.
    pub(crate) numbers: (u32, u32),
    label: Option<&'a str>,
}

impl SuiteVersion<'_> {
    pub(crate) fn read(version: &str) -> Option<SuiteVersion<'_>> {
        let version = version.strip_prefix('v')?;
        let (numbers, label) =
            version.split_once('-').map_or((version, None), |(numbers, label)| (numbers, Some(label)));
        let mut numbers = numbers.split('.').map(|number| number.parse().ok());
        let major = numbers.next()??;
        let minor = numbers.next()??;
        let rest_is_numeric = numbers.all(|number: Option<u32>| number.is_some());
        if rest_is_numeric { Some(SuiteVersion { numbers: (major, minor), label }) } else { None }
    }
}

/// Truncates a string from a peer to `TEXT` characters.
pub(crate) fn shortened(text: &str) -> String {
    text.chars().take(TEXT).collect()
}

pub fn timestamp(unix_ns: i64) -> proto::Timestamp {
    let nanos = i32::try_from(unix_ns.rem_euclid(NS)).expect("less than a second");
    proto::Timestamp { seconds: unix_ns.div_euclid(NS), nanos }
}

fn nanoseconds(timestamp: Option<proto::Timestamp>, field: &'static str) -> Result<i64, Reject> {
    let proto::Timestamp { seconds, nanos } = timestamp.ok_or(Reject::Time(field))?;
    let whole = seconds.checked_mul(NS).ok_or(Reject::Time(field))?;
    whole.checked_add(i64::from(nanos)).ok_or(Reject::Time(field))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info() -> PeerInfo {
        PeerInfo {
            version: "v1.10.0".to_owned(),
            lock_hash: vec![7; 32],
            sent_at_ns: 1_700_000_000_123_456_789,
            git_hash: "0123abc".to_owned(),
            started_at_ns: -1,
            builder_api: true,
            follows_on_builders: false,
            nickname: "north".to_owned(),
            client: "phalanx".to_owned(),
            is_able: None,
            release: String::new(),
            has_backup: None,
            has_promised: false,
            next_lock_hash: None,
            last_fork_epoch: None,
            sole_relays: Vec::new(),
            fork_gaps: 0,
            repaired_slot: None,
            ability: None,
            moves_validators: false,
            makes_pq_keys: false,
            latest_fork: None,
        }
    }

    #[test]
    fn peer_information_survives_encoding() {
        assert_eq!(PeerInfo::decode(&info().encode()), Ok(info()));
    }

    #[test]
    fn whether_a_node_is_able_follows_the_fields_that_older_programs_know() {
        for (is_able, field) in [(false, [0xc0, 0x3e, 0]), (true, [0xc0, 0x3e, 1])] {
            let reported = PeerInfo { is_able: Some(is_able), ..info() };
            assert_eq!(reported.encode(), [&info().encode()[..], &field].concat());
            assert_eq!(PeerInfo::decode(&reported.encode()), Ok(reported));
        }
    }

    #[test]
    fn the_release_follows_the_fields_that_older_programs_know() {
        let reported = PeerInfo { release: "0.2".to_owned(), ..info() };
        assert_eq!(reported.encode(), [&info().encode()[..], b"\xca\x3e\x030.2"].concat());
        assert_eq!(PeerInfo::decode(&reported.encode()), Ok(reported));
    }

    #[test]
    fn the_report_of_a_backup_follows_the_fields_that_older_programs_know() {
        let reported = PeerInfo { has_backup: Some(true), ..info() };
        assert_eq!(reported.encode(), [&info().encode()[..], b"\xd0\x3e\x01"].concat());
        assert_eq!(PeerInfo::decode(&reported.encode()), Ok(reported));
    }

    #[test]
    fn the_report_of_a_promise_follows_the_fields_that_older_programs_know() {
        let reported = PeerInfo { has_promised: true, ..info() };
        assert_eq!(reported.encode(), [&info().encode()[..], b"\xf0\x3e\x01"].concat());
        assert_eq!(PeerInfo::decode(&reported.encode()), Ok(reported));
    }

    #[test]
    fn a_node_without_a_next_lock_differs_from_one_that_does_not_report_it() {
        for hash in [vec![], vec![9; 32]] {
            let reported = PeerInfo { next_lock_hash: Some(hash.clone()), ..info() };
            assert_eq!(
                reported.encode(),
                [&info().encode()[..], &[0xda, 0x3e, hash.len() as u8], &hash].concat()
            );
            assert_eq!(PeerInfo::decode(&reported.encode()), Ok(reported));
        }
    }

    #[test]
    fn the_sole_relays_follow_the_fields_that_older_programs_know() {
        let reported = PeerInfo { sole_relays: vec![0, 0], ..info() };
        assert_eq!(reported.encode(), [&info().encode()[..], b"\xea\x3e\x02\x00\x00"].concat());
        assert_eq!(PeerInfo::decode(&reported.encode()), Ok(reported));
    }

    #[test]
    fn the_last_fork_follows_the_fields_that_older_programs_know() {
        let reported = PeerInfo { last_fork_epoch: Some(0), ..info() };
        assert_eq!(reported.encode(), [&info().encode()[..], b"\xe0\x3e\x00"].concat());
        assert_eq!(PeerInfo::decode(&reported.encode()), Ok(reported));
    }

    #[test]
    fn older_programs_read_a_follower_as_a_node_without_builders() {
        let without_builders = PeerInfo { builder_api: false, ..info() }.encode();
        for (builder_api, field) in [(false, [0x80, 0x3f, 0]), (true, [0x80, 0x3f, 1])] {
            let reported = PeerInfo { builder_api, follows_on_builders: true, ..info() };
            assert_eq!(reported.encode(), [&without_builders[..], &field].concat());
            assert_eq!(PeerInfo::decode(&reported.encode()), Ok(reported));
        }
    }

    #[test]
    fn the_latest_fork_follows_the_fields_that_older_programs_know() {
        let reported = PeerInfo { latest_fork: Some(eth::Fork::Heze.number()), ..info() };
        assert_eq!(reported.encode(), [&info().encode()[..], b"\xa0\x3f\x08"].concat());
        assert_eq!(PeerInfo::decode(&reported.encode()), Ok(reported));
    }

    #[test]
    fn the_fork_gaps_follow_the_fields_that_older_programs_know() {
        let reported = PeerInfo { fork_gaps: 4, ..info() };
        assert_eq!(reported.encode(), [&info().encode()[..], b"\xf8\x3e\x04"].concat());
        assert_eq!(PeerInfo::decode(&reported.encode()), Ok(reported));
    }

    #[test]
    fn invalid_responses_are_refused() {
        let decode = |change: fn(&mut proto::PeerInformation)| {
            let mut message = proto::PeerInformation::decode(&info().encode()[..]).expect("our own encoding");
            change(&mut message);
            PeerInfo::decode(&message.encode_to_vec()).expect_err("the answer is improper")
        };
        assert_eq!(decode(|message| message.sent_at = None), Reject::Time("sent_at"));
        assert_eq!(decode(|message| message.started_at = None), Reject::Time("started_at"));
        assert_eq!(decode(|message| message.git_hash = "0123ABC".to_owned()), Reject::GitHash);
        let absurd = Some(proto::Timestamp { seconds: i64::MAX, nanos: 0 });
        assert_eq!(
            decode(|message| message.sent_at = Some(proto::Timestamp { seconds: i64::MAX, nanos: 0 })),
            Reject::Time("sent_at")
        );
        assert!(nanoseconds(absurd, "sent_at").is_err());
    }

    #[test]
    fn versions_are_compared_by_number() {
        for (version, client, supported) in [
            ("v1.10.3", "", true),
            ("v1.11-dev", "charon", true),
            ("v2.0.0", "", true),
            ("v0.19.0", "", false),
            ("1.10.0", "", false),
            ("v1.x", "", false),
            ("anything", "phalanx", true),
        ] {
            let info = PeerInfo { version: version.to_owned(), client: client.to_owned(), ..info() };
            assert_eq!(info.is_supported(), supported, "{version} of {client:?}");
        }
    }

    #[test]
    fn only_newer_peers_get_several_contributions_of_a_validator() {
        for (version, client, reads) in [
            ("v1.10.3", "", false),
            ("v1.11.0-rc1", "", false),
            ("v1.11-dev", "", false),
            ("v1.11-rc2", "", true),
            ("v1.11.0-rc1", "charon", false),
            ("v1.11.0-rc2", "charon", true),
            ("v1.11.0-rc10", "charon", true),
            ("v1.11-dev", "charon", true),
            ("v1.11.0", "charon", true),
            ("v1.11.2", "", true),
            ("v1.12-dev", "", true),
            ("v2.0.0", "charon", true),
            ("1.11.0", "charon", false),
            ("", "", false),
            ("v1.10.0", "phalanx", true),
            ("v1.12.0", "another", false),
        ] {
            let info = PeerInfo { version: version.to_owned(), client: client.to_owned(), ..info() };
            assert_eq!(info.reads_plural_contributions(), reads, "{version} of {client:?}");
        }
    }

    #[test]
    fn support_for_post_quantum_keys_is_field_1013() {
        let reported = PeerInfo { makes_pq_keys: true, ..info() };
        assert_eq!(reported.encode(), [&info().encode()[..], b"\xa8\x3f\x01"].concat());
    }

    #[test]
    fn support_for_moving_validators_is_field_1011() {
        let reported = PeerInfo { moves_validators: true, ..info() };
        assert_eq!(reported.encode(), [&info().encode()[..], b"\x98\x3f\x01"].concat());
        assert_eq!(PeerInfo::decode(&reported.encode()), Ok(reported));
    }

    #[test]
    fn the_repaired_slot_is_field_1009() {
        let reported = PeerInfo { repaired_slot: Some(5), ..info() };
        assert_eq!(reported.encode(), [info().encode(), vec![0x88, 0x3f, 5]].concat());
        assert_eq!(PeerInfo::decode(&reported.encode()).expect("it is valid"), reported);
    }

    #[test]
    fn the_ability_is_field_1010_and_an_unknown_value_is_ignored() {
        let with = |number| [info().encode(), vec![0x90, 0x3f, number]].concat();
        for (ability, number) in [(Ability::Signs, 1), (Ability::Waits, 2), (Ability::Unable, 3)] {
            let sent = PeerInfo { ability: Some(ability), ..info() };
            assert_eq!(sent.encode(), with(number));
            assert_eq!(PeerInfo::decode(&with(number)).expect("it is valid"), sent);
        }
        assert_eq!(PeerInfo::decode(&with(4)).expect("it is valid"), info());
    }
}
