//! Charon's priority protocol: each peer ranks the versions, protocols and block types that it supports, and scoring finds those that they
//! have in common (docs/protocol/wire.md 4.8).

use std::collections::{BTreeMap, BTreeSet};

/// In Charon's priority protocol, the name of the list of versions that a node supports.
pub const VERSIONS: &str = "version";
/// In Charon's priority protocol, the name of the list of protocols that a node supports.
pub const PROTOCOLS: &str = "protocol";
/// The priority topic that lists the block types that a node accepts.
pub const PROPOSALS: &str = "proposal";
/// The entry in the `PROPOSALS` topic that means that a node accepts builder blocks.
pub const BUILDER: &str = "builder";

/// Each of a peer's ranked lists, such as its supported versions, must have fewer entries than this.
pub const MAX_PRIORITIES: usize = 1_000;
/// The maximum number of ranked lists (*topics*) that one peer may send in Charon's priority protocol. Charon sends three: versions,
/// protocols and block types.
pub const MAX_TOPICS: usize = 100;

/// One peer's ranked preferences for each topic, such as versions and protocols.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerPriorities {
    /// The peer's libp2p ID in base58. Scoring processes the peers in the order of their IDs, which breaks ties between equal scores.
    pub peer_id: String,
    /// The duty that identifies this exchange, in which the nodes send each other their ranked lists of supported versions, protocols and
    /// block types.
    pub duty: crate::Duty,
    /// The peer's priorities for each topic, most preferred first.
    pub topics: Vec<Topic>,
}

/// The priorities of one peer on one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The name of the ranked list, such as `version` or `protocol`.
    pub topic: String,
    /// The supported options, most preferred first.
    pub priorities: Vec<String>,
}

/// One peer's ranked lists of the versions, protocols and block types that it supports, signed by its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedPriorities {
    /// The priorities.
    pub preferences: PeerPriorities,
    /// The node's signature.
    pub signature: Vec<u8>,
}

/// A ranking of the versions, protocols and block types that enough peers support, as proposed by a consensus leader. Includes the peers'
/// signed lists that it was computed from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommonPriorities {
    /// The peers' signed, ranked lists of the versions, protocols and block types that they support, as received by the leader.
    pub reports: Vec<SignedPriorities>,
    /// One merged ranking for each topic, such as versions or protocols, computed from the peers' lists in `reports`.
    pub topics: Vec<Scored>,
}

impl CommonPriorities {
    /// Returns the options that enough peers support for `topic`, most preferred first. For example, the topic `PROTOCOLS` yields
    /// protocols.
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

    /// Whether so many peers reject builder blocks that the rest cannot reach the threshold. A peer without an entry in `reports` counts as
    /// accepting them, because the consensus leader may have left that entry out.
    pub fn rules_out_builders(&self, peers: usize, threshold: usize) -> bool {
        self.against_builders().len() > peers.saturating_sub(threshold)
    }

    /// Whether the merged ranking that a consensus leader proposed (`self.topics`) follows from the peers' ranked lists (`self.reports`).
    /// Recomputes the ranking, keeping the options that at least `minimum` peers list, and compares the scores. All lists must be for
    /// `duty`. The order of `self.topics` does not matter.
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

/// The priorities for one topic that enough peers share, with their scores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scored {
    /// The name of the ranked list that was scored, such as `version` or `protocol`.
    pub topic: String,
    /// The options, such as version or protocol names, with their scores, highest first. Each peer that lists an option adds
    /// `MAX_PRIORITIES` to its score, minus the option's index in that peer's list.
    pub priorities: Vec<(String, i64)>,
}

/// Why the peers' ranked lists of versions, protocols and block types cannot be merged into one ranking.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PriorityError {
    /// No peer sent its priorities.
    #[error("no peer sent preferences")]
    Empty,
    /// The priorities are for different duties.
    #[error("the preferences are for different duties")]
    DifferentDuties,
    /// A peer occurs twice.
    #[error("a peer sent preferences twice")]
    DuplicatePeer,
    /// A peer lists too many topics.
    #[error("a peer listed more than {MAX_TOPICS} topics")]
    TooManyTopics,
    /// A peer sent two ranked lists with the same name (*topic*), such as two lists of versions.
    #[error("a peer listed a topic twice")]
    DuplicateTopic,
    /// One of a peer's ranked lists contains the same option twice, such as the same version.
    #[error("a peer listed a priority twice")]
    DuplicatePriority,
    /// A peer lists too many priorities.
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
    /// Validates one peer's priorities.
    ///
    /// # Errors
    /// There are too many topics or priorities, or one is listed twice.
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
