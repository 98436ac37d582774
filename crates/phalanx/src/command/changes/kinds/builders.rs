//! A new list of builders.

use anyhow::ensure;
use cluster::builders::{Builder, BuilderList};
use reconfiguration::Content;
use setup::suggestion;
use store::clock::unix_now;

use crate::arguments::BuilderFlags;
use crate::command::changes::node::OpenedNode;
use crate::command::changes::review::{Draft, InFleet, Review};

pub(in crate::command) fn draft(node: &OpenedNode<'_>, named: &BuilderFlags) -> Draft {
    let builders: Vec<Builder> = named.all().map(|named| named.0.clone()).collect();

    // An agreed empty list is a decision, unlike the empty list with which a cluster begins.
    let present = node.changes.builders();
    if present != BuilderList::default() && present.builders == builders {
        return Draft::Unchanged("Nothing to change: the cluster already has these builders.");
    }

    // The list with the later timestamp wins.
    let after_present = store::builders::read_stored(&node.data()).timestamp.saturating_add(1);
    let list = BuilderList { timestamp: unix_now().max(after_present), builders };
    Draft::of(Content::Builders(list.clone()), move |node, _| review(node, &list))
}

pub(super) fn review(node: &OpenedNode<'_>, new: &BuilderList) -> anyhow::Result<Review> {
    compare(&node.changes.builders(), new)
}

/// Fails if two builders in `new` share a public key but have different trust limits.
fn compare(present: &BuilderList, new: &BuilderList) -> anyhow::Result<Review> {
    require_one_trust_for_each_key(new)?;
    let lines = suggestion::builders(present, new);
    let notes = if new.builders.is_empty() {
        vec![
            "After the Gloas fork, a node with --builder-api will only accept bids from the P2P network and from its own --builder-urls.",
        ]
    } else {
        vec![
            "After the Gloas fork, every operator's beacon node will request bids from these builders, even without --builder-api.",
            "If you sign with a validator client, configure the same builders there, because it signs the bid requests.",
        ]
    };

    Ok(Review {
        in_fleet: InFleet::of_lines(&lines),
        lines,
        notes: notes.into_iter().map(str::to_owned).collect(),
        warnings: new.builders.iter().filter_map(suggestion::cost_of_trust).collect(),
        word: new.builders.iter().any(|builder| builder.trusted_gwei > 0).then_some("trust"),
        ..Review::default()
    })
}

/// Fails if two builders share a public key but have different values of `trusted_gwei`. That value is the largest payment that the cluster
/// accepts on a builder's promise alone.
///
/// A bid identifies its builder only by key, and a node attributes the bid to the most trusted builder with that key. So both builders
/// would get the higher limit, although the operators approved a lower limit for one of them.
fn require_one_trust_for_each_key(list: &BuilderList) -> anyhow::Result<()> {
    for first in &list.builders {
        for second in &list.builders {
            let share_a_key = first.keys.iter().any(|key| second.keys.contains(key));
            ensure!(
                !share_a_key || first.trusted_gwei == second.trusted_gwei,
                "{} and {} use the same key, so they need the same trust limit",
                first.name(),
                second.name()
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use eth::PublicKeyBytes;

    use super::*;

    fn builder(name: &str, trusted_gwei: u64) -> Builder {
        let keys = if trusted_gwei > 0 { vec![PublicKeyBytes([0xab; 48])] } else { Vec::new() };
        Builder { url: format!("https://{name}"), data: name.into(), keys, trusted_gwei }
    }

    #[test]
    fn one_key_cannot_have_two_trusts() {
        let list = |trust| BuilderList { timestamp: 1, builders: vec![builder("a", 5), builder("b", trust)] };
        assert!(compare(&BuilderList::default(), &list(5)).is_ok());
        assert!(
            compare(&BuilderList::default(), &list(6))
                .is_err_and(|why| why.to_string().contains("the same trust"))
        );
    }

    #[test]
    fn the_screen_shows_every_difference_and_what_trust_can_cost() {
        let present =
            BuilderList { timestamp: 1, builders: vec![builder("a", 0), builder("b", 0), builder("c", 0)] };
        let new = BuilderList {
            timestamp: 2,
            builders: vec![builder("a", 0), builder("b", 500_000_000), builder("d", 0)],
        };
        let Review { lines, warnings, .. } = compare(&present, &new).expect("it is later");
        let headings: Vec<_> = lines.iter().filter_map(|text| text.lines().next()).collect();
        assert_eq!(headings, ["a is unchanged:", "b changes:", "d is new:", "c is removed"]);
        let key = "ab".repeat(48);
        assert_eq!(
            lines[1],
            format!(
                "b changes:\n  address  https://b\n  key      0x{key}\n  trust    up to 0.5 ETH per block"
            )
        );
        assert!(
            matches!(&warnings[..], [only] if only.contains("key for b") && only.contains("up to 0.5 ETH in EACH BLOCK"))
        );
    }
}
