//! The scores of docs/protocol/wire.md 4.8 against the shared vectors.

use duty::priority::{PeerPriorities, PriorityError, Topic, score};
use duty::{Duty, DutyKind};
use eth::Slot;
use serde_json::Value;

fn vectors() -> Value {
    serde_json::from_slice(&test_inputs::dvspec_suite("priority_scoring.json")).expect("the vectors are JSON")
}

/// Any injective function will do, because the test vectors do not specify an order of topics.
fn topic_hash(topic: &str) -> [u8; 32] {
    sim::world::fake::hash(&[topic.as_bytes()])
}

fn text(value: &Value) -> String {
    value.as_str().expect("a string").to_owned()
}

fn preferences(input: &Value) -> Vec<PeerPriorities> {
    let duty = Duty::new(Slot(input["slot"].as_u64().expect("a slot")), DutyKind::InfoSync);
    let of_peer = |peer: &Value| PeerPriorities {
        peer_id: text(&peer["peer_id"]),
        duty,
        topics: vec![
            Topic {
                topic: text(&input["topic"]),
                priorities: peer["priorities"].as_array().expect("a list").iter().map(text).collect(),
            },
            Topic { topic: text(&input["ignored_topic"]), priorities: vec![] },
        ],
    };
    input["peers"].as_array().expect("a list").iter().map(of_peer).collect()
}

#[test]
#[ignore = "needs the conformance vectors"]
fn scores_are_those_of_the_vectors() {
    let vectors = vectors();
    let cases = vectors["cases"].as_array().expect("cases");
    assert_eq!(cases.len(), 18);
    for case in cases {
        let input = &case["input"];
        let minimum =
            usize::try_from(input["min_required"].as_u64().expect("a number")).expect("a small one");
        let mut preferences = preferences(input);
        // The order of arrival does not matter.
        preferences.reverse();
        let scored = score(&preferences, minimum, topic_hash).expect("sound preferences");
        let of = |name: &Value| scored.iter().find(|scored| scored.topic == text(name)).expect("a result");
        let expected: Vec<(String, i64)> = case["result"]
            .as_array()
            .expect("a list")
            .iter()
            .map(|entry| (text(&entry["priority"]), entry["score"].as_i64().expect("a score")))
            .collect();
        assert_eq!(of(&input["topic"]).priorities, expected, "{}", case["name"]);
        assert!(of(&input["ignored_topic"]).priorities.is_empty(), "{}", case["name"]);
        assert!(scored.is_sorted_by_key(|scored| topic_hash(&scored.topic)), "{}", case["name"]);
    }
}

/// The first place counts 1,000, each further one less; what fewer than the minimum name never gets there.
#[test]
fn what_enough_peers_prefer_comes_first() {
    let duty = Duty::new(Slot(1), DutyKind::InfoSync);
    let peers = [["new", "old"].as_slice(), &["new", "old"], &["old"], &["new", "own"]];
    let of = |(peer, priorities): (usize, &&[&str])| PeerPriorities {
        peer_id: peer.to_string(),
        duty,
        topics: vec![Topic {
            topic: "version".to_owned(),
            priorities: priorities.iter().map(|priority| (*priority).to_owned()).collect(),
        }],
    };
    let preferences: Vec<PeerPriorities> = peers.iter().enumerate().map(of).collect();
    let scored = |minimum| {
        let topics = score(&preferences, minimum, topic_hash).expect("sound preferences");
        assert_eq!(topics.len(), 1);
        let priorities = topics[0].priorities.clone();
        priorities.into_iter().map(|(priority, score)| format!("{priority} {score}")).collect::<Vec<_>>()
    };
    assert_eq!(scored(1), ["new 3000", "old 2998", "own 999"]);
    assert_eq!(scored(3), ["new 3000", "old 2998"]);
    assert!(scored(4).is_empty());
}

#[test]
fn unsound_preferences_are_refused() {
    let duty = Duty::new(Slot(1), DutyKind::InfoSync);
    let of = |peer: &str, topics: Vec<(&str, Vec<String>)>| PeerPriorities {
        peer_id: peer.to_owned(),
        duty,
        topics: topics
            .into_iter()
            .map(|(topic, priorities)| Topic { topic: topic.to_owned(), priorities })
            .collect(),
    };
    let refused = |preferences: &[PeerPriorities]| score(preferences, 1, topic_hash).expect_err("unsound");
    let one = || vec!["a".to_owned()];
    assert_eq!(refused(&[]), PriorityError::Empty);
    assert_eq!(refused(&[of("x", vec![]), of("x", vec![])]), PriorityError::DuplicatePeer);
    assert_eq!(refused(&[of("x", vec![("t", one()), ("t", one())])]), PriorityError::DuplicateTopic);
    assert_eq!(refused(&[of("x", vec![("t", [one(), one()].concat())])]), PriorityError::DuplicatePriority);
    let many = (0..1_000).map(|number| number.to_string()).collect();
    assert_eq!(refused(&[of("x", vec![("t", many)])]), PriorityError::TooManyPriorities);
    let names: Vec<String> = (0..=100).map(|number| number.to_string()).collect();
    let topics = |count| of("x", names.iter().take(count).map(|name| (name.as_str(), one())).collect());
    assert_eq!(refused(&[topics(101)]), PriorityError::TooManyTopics);
    assert_eq!(score(&[topics(100)], 1, topic_hash).map(|topics| topics.len()), Ok(100));
    let other = PeerPriorities { duty: Duty::new(Slot(2), DutyKind::InfoSync), ..of("y", vec![]) };
    assert_eq!(refused(&[of("x", vec![]), other]), PriorityError::DifferentDuties);
}
