//! Charon's priority protocol: each peer ranks the versions, protocols and block types that it supports, and scoring finds those that they
//! have in common (docs/protocol/wire.md 4.8).

use std::collections::{BTreeMap, BTreeSet};

/// The name of the list in which a node ranks the versions that it supports. Nodes exchange such lists to find the options that they have
/// in common (the priority protocol).
pub const VERSIONS: &str = "version";
/// In Charon's priority protocol, the name of the list of protocols that a node supports.
pub const PROTOCOLS: &str = "protocol";
/// In Charon's priority protocol, the name of the list of block types that a node accepts.
pub const PROPOSALS: &str = "proposal";
/// The entry that a node puts in its list of accepted block types (`PROPOSALS`) if it accepts blocks from external builders.
pub const BUILDER: &str = "builder";

/// Each node sends its peers lists of the options that it supports, such as versions, in order of preference. Each list must have fewer
/// entries than this.
pub const MAX_PRIORITIES: usize = 1_000;
/// The maximum number of ranked lists (*topics*) that one peer may send in Charon's priority protocol. Charon sends three: versions,
/// protocols and block types.
pub const MAX_TOPICS: usize = 100;

/// One peer's ranked preferences for each topic, such as versions and protocols.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerPriorities {
    /// The peer's libp2p ID in base58. The peers' lists are merged in the order of these IDs, so that all nodes break ties in the merged
    /// ranking the same way.
    pub peer_id: String,
    /// Identifies the exchange that this message belongs to. Once per epoch, the nodes tell each other which versions, protocols and block
    /// types they support. Each exchange is a duty of the kind `InfoSync`, with its own slot.
    pub duty: crate::Duty,
    /// The peer's ranked lists of what it supports, one for each subject (topic), such as versions or protocols.
    pub topics: Vec<Topic>,
}

/// One named list of what a peer supports, in order of preference: its versions, its protocols or its block types. The nodes exchange these
/// lists to find the options that they have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// What the peer is ranking, such as `version` for the software versions that it supports, or `protocol` for the protocols.
    pub topic: String,
    /// The options that the peer supports for `topic`, most preferred first. For the topic `version`, these are version strings.
    pub priorities: Vec<String>,
}

/// One peer's ranked lists of the versions, protocols and block types that it supports, signed by its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedPriorities {
    /// The signed message: the peer's rankings of the software versions, protocols and block types that it supports. It also names the
    /// peer, and the exchange that the rankings were sent for.
    pub preferences: PeerPriorities,
    pub signature: Vec<u8>,
}

/// The versions, protocols and block types that enough nodes support, in order of their combined preference.
///
/// A consensus leader computes this from each node's signed list of preferences, and proposes it to the cluster. The signed lists are
/// included, so that peers can check the result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommonPriorities {
    /// The signed lists from which the consensus leader computed `topics`, included so that other nodes can check the result. Only the
    /// lists that the leader collected are here, so some nodes may be missing.
    pub reports: Vec<SignedPriorities>,
    /// The result of merging the nodes' preferences. Has one entry per topic, such as `version` or `protocol`, with the options that enough
    /// nodes support, most preferred first.
    pub topics: Vec<Scored>,
}

impl CommonPriorities {
    /// Returns the merged ranking for one `topic`, such as `VERSIONS` for software versions. The ranking has the options that at least a
    /// signing threshold of nodes support, ordered by the nodes' combined preference, best first.
    pub fn on(&self, topic: &str) -> impl Iterator<Item = &str> {
        let topic = self.topics.iter().find(|scored| scored.topic == topic);
        topic.into_iter().flat_map(|scored| scored.priorities.iter().map(|(priority, _)| priority.as_str()))
    }

    /// Returns the libp2p IDs of the peers that do not accept builder blocks. Such a peer has reported its accepted block types, and
    /// `BUILDER` is not among them.
    pub fn against_builders(&self) -> BTreeSet<&str> {
        let takes_none =
            |topic: &Topic| topic.topic == PROPOSALS && !topic.priorities.iter().any(|kind| kind == BUILDER);
        let reported = self.reports.iter().map(|signed| &signed.preferences);
        reported
            .filter(|reported| reported.topics.iter().any(takes_none))
            .map(|reported| reported.peer_id.as_str())
            .collect()
    }

    /// Whether so many nodes reject builder blocks that the rest cannot reach `threshold`. With four `peers` and a threshold of three, that
    /// takes two nodes.
    ///
    /// Only an explicit rejection in `self.reports` counts. A missing report says nothing about a node, because the consensus leader may
    /// have left the report out.
    pub fn rules_out_builders(&self, peers: usize, threshold: usize) -> bool {
        self.against_builders().len() > peers.saturating_sub(threshold)
    }

    /// Whether the consensus leader's merged ranking, `self.topics`, really follows from the nodes' lists in `self.reports`. This repeats
    /// the merge, keeping the options that at least `minimum` nodes support.
    ///
    /// The nodes exchange their lists once per epoch, and `duty` identifies the current exchange. Returns false if any list is from a
    /// different exchange.
    pub(crate) fn is_right(&self, duty: crate::Duty, minimum: usize) -> bool {
        let reported: Vec<&PeerPriorities> = self.reports.iter().map(|signed| &signed.preferences).collect();
        let by_topic = |scored: &Scored| (scored.topic.clone(), scored.priorities.clone());
        let claimed: BTreeMap<String, _> = self.topics.iter().map(by_topic).collect();
        let is_for_it = reported.iter().all(|preferences| preferences.duty == duty);
        // Topics are keyed by name, not by hash: any key that is unique to a topic will do here.
        is_for_it
            && claimed.len() == self.topics.len()
            && add_up(&reported, minimum, str::to_owned)
                .is_ok_and(|right| right.values().map(by_topic).collect::<BTreeMap<_, _>>() == claimed)
    }
}

/// The result of merging the peers' ranked lists on one subject (topic), such as versions. Holds the options that at least the required
/// number of peers list, each with a score for how strongly they prefer it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scored {
    /// What kind of option `priorities` ranks, such as `version` or `protocol`.
    pub topic: String,
    /// The options, such as version or protocol names, with their scores, highest first. An option scores more the more peers list it, and
    /// the earlier they list it. A peer's first choice gets `MAX_PRIORITIES` points, its second choice one point less, and so on.
    pub priorities: Vec<(String, i64)>,
}

/// Why the peers' ranked lists of versions, protocols and block types cannot be merged into one ranking.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PriorityError {
    /// No peer sent its lists of supported versions, protocols and block types, so there is nothing to merge.
    #[error("no peer sent preferences")]
    Empty,
    /// The peers' lists have different `duty` fields. The nodes exchange their lists of supported versions, protocols and block types once
    /// per epoch, and `duty` identifies the exchange. Lists from different exchanges cannot be merged.
    #[error("the preferences are for different duties")]
    DifferentDuties,
    /// The same peer ID appears twice among the peers' rankings of their supported versions, protocols and block types.
    #[error("a peer sent preferences twice")]
    DuplicatePeer,
    /// A peer sent rankings for more than `MAX_TOPICS` topics. In Charon's priority protocol, a topic is something for the nodes to agree
    /// on, such as the version or the protocol to use.
    #[error("a peer listed more than {MAX_TOPICS} topics")]
    TooManyTopics,
    /// A peer ranked its supported options for the same topic twice. For example, it sent two lists of supported versions.
    #[error("a peer listed a topic twice")]
    DuplicateTopic,
    /// One of a peer's ranked lists contains the same option twice, such as the same version.
    #[error("a peer listed a priority twice")]
    DuplicatePriority,
    #[error("a peer listed {MAX_PRIORITIES} or more priorities")]
    TooManyPriorities,
}

/// Merges the peers' ranked lists into one ranking for each topic, such as versions or protocols. An option is kept if at least `minimum`
/// peers list it, and scores more the earlier they list it. The result is ordered by `topic_hash`.
///
/// # Errors
/// No peer sent priorities, or a peer's priorities are invalid; see [`PriorityError`].
pub fn score(
    preferences: &[PeerPriorities],
    minimum: usize,
    topic_hash: impl Fn(&str) -> [u8; 32],
) -> Result<Vec<Scored>, PriorityError> {
    let preferences: Vec<&PeerPriorities> = preferences.iter().collect();
    Ok(add_up(&preferences, minimum, topic_hash)?.into_values().collect())
}

fn add_up<K: Ord>(
    preferences: &[&PeerPriorities],
    minimum: usize,
    order: impl Fn(&str) -> K,
) -> Result<BTreeMap<K, Scored>, PriorityError> {
    check(preferences)?;
    let mut ordered = preferences.to_vec();
    ordered.sort_by(|a, b| a.peer_id.cmp(&b.peer_id));

    let mut topics: BTreeMap<K, Scored> = BTreeMap::new();
    for topic in ordered.iter().flat_map(|preferences| &preferences.topics) {
        let scored = topics
            .entry(order(&topic.topic))
            .or_insert_with(|| Scored { topic: topic.topic.clone(), priorities: Vec::new() });
        for (position, priority) in topic.priorities.iter().enumerate() {
            let points = (MAX_PRIORITIES - position) as i64;
            match scored.priorities.iter_mut().find(|(known, _)| known == priority) {
                Some((_, score)) => *score += points,
                None => scored.priorities.push((priority.clone(), points)),
            }
        }
    }
    let least = (minimum as i64 - 1) * MAX_PRIORITIES as i64;
    for scored in topics.values_mut() {
        scored.priorities.retain(|(_, score)| *score > least);
        // Stable: among equals the first seen stays first.
        scored.priorities.sort_by_key(|(_, score)| std::cmp::Reverse(*score));
    }
    Ok(topics)
}

fn check(preferences: &[&PeerPriorities]) -> Result<(), PriorityError> {
    let first = preferences.first().ok_or(PriorityError::Empty)?;
    let mut peers = BTreeSet::new();
    for peer in preferences {
        if peer.duty != first.duty {
            return Err(PriorityError::DifferentDuties);
        }
        if !peers.insert(&peer.peer_id) {
            return Err(PriorityError::DuplicatePeer);
        }
        peer.check()?;
    }
    Ok(())
}

impl PeerPriorities {
    /// Checks that this peer's lists of supported options (versions, protocols and so on) are within the size limits and have no
    /// duplicates.
    ///
    /// # Errors
    /// There are too many lists, a list is too long, two lists have the same name, or a list repeats an option.
    pub fn check(&self) -> Result<(), PriorityError> {
        if self.topics.len() > MAX_TOPICS {
            return Err(PriorityError::TooManyTopics);
        }
        let mut topics = BTreeSet::new();
        for topic in &self.topics {
            if !topics.insert(&topic.topic) {
                return Err(PriorityError::DuplicateTopic);
            }
            if topic.priorities.len() >= MAX_PRIORITIES {
                return Err(PriorityError::TooManyPriorities);
            }
            if topic.priorities.iter().collect::<BTreeSet<_>>().len() != topic.priorities.len() {
                return Err(PriorityError::DuplicatePriority);
            }
        }
        Ok(())
    }
}
