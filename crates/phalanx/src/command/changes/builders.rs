//! `phalanx suggest builders`: creates the new builder list, and the text that an operator reviews before approving it.

use anyhow::ensure;
use cluster::builders::{Builder, BuilderList};
use setup::suggestion;
use store::DataDirectory;
use store::clock::unix_now;

/// The description, notes and warnings shown to an operator before they approve a new builder list.
pub(super) struct Review {
    pub(super) lines: Vec<String>,
    pub(super) notes: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// Creates a new version of the cluster's list of block builders, containing `builders`. Its timestamp is later than that of the list
/// stored in `data`, so that it counts as the newer version.
pub(super) fn next_list(data: &DataDirectory, builders: Vec<Builder>) -> BuilderList {
    let after_present = store::builders::read_stored(data).timestamp.saturating_add(1);
    BuilderList { timestamp: unix_now().max(after_present), builders }
}

/// Builds the text that an operator reads before approving the `new` builder list: the differences from `present`, notes on the effects,
/// and warnings about trusted builders.
///
/// Fails if two builders in `new` share a public key but have different trust limits.
pub(super) fn review(present: &BuilderList, new: &BuilderList) -> anyhow::Result<Review> {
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
    let notes = notes.into_iter().map(str::to_owned).collect();
    Ok(Review { lines, notes, warnings: new.builders.iter().filter_map(suggestion::cost_of_trust).collect() })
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
        assert!(review(&BuilderList::default(), &list(5)).is_ok());
        assert!(
            review(&BuilderList::default(), &list(6))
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
        let Review { lines, warnings, .. } = review(&present, &new).expect("it is later");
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
