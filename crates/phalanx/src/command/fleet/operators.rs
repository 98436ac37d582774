//! Makes sure that an operator whom the user names is the same person in every selected cluster.

use std::collections::BTreeMap;

use anyhow::bail;
use cluster::Roster;
use diagnosis::NodeStatus;
use error_help::Explanation;

use super::status;
use crate::arguments::FleetChoice;
use crate::arguments::values::Operator;
use crate::command::version::VERSION;

/// Rejects an operator number that refers to different people in different clusters. Each cluster orders its operators differently.
pub(super) fn require_unambiguous(operator: &Operator, choice: &FleetChoice) -> anyhow::Result<()> {
    let running = status::running(choice)?;
    require_this_release(&running)?;

    let Operator::Number(number) = operator else { return Ok(()) };
    let rosters = running.into_iter().map(|(name, status)| (name, status.roster())).collect();
    require_one_person(usize::from(*number), &rosters)
}

/// A node that has not restarted since an upgrade may not report its peers' nicknames, and those tell people apart across clusters.
fn require_this_release(running: &BTreeMap<String, NodeStatus>) -> anyhow::Result<()> {
    match running.iter().find(|(_, status)| status.node.version != VERSION) {
        Some((name, _)) if running.len() > 1 => bail!(
            Explanation::new(format!("nothing was changed: the node of {name} runs another release than this command"))
                .help("Run `phalanx fleet restart`, or select one cluster with --clusters and give the operator's number")
        ),
        _ => Ok(()),
    }
}

fn require_one_person(number: usize, clusters: &BTreeMap<String, Roster>) -> anyhow::Result<()> {
    let known = clusters.iter().find_map(|(name, roster)| Some((name, roster.nickname(number)?)));
    let Some((first, person)) = known else { return Ok(()) };
    for (name, roster) in clusters {
        let other = match roster.nickname(number) {
            Some(other) if other != person => other,
            None if roster.position_of(person).is_some() => "someone else",
            _ => continue,
        };
        bail!(
            Explanation::new(format!(
                "nothing was changed: operator {number} is {person} in {first}, but {other} in {name}"
            ))
            .help("Use the operator's nickname, or select the clusters with --clusters")
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operator_is_named_in_several_clusters_only_if_their_nodes_run_this_release() {
        let check = |versions: &[&str]| {
            let cluster = |(at, version): (usize, &&str)| {
                let mut status = NodeStatus::default();
                status.node.version = (*version).to_owned();
                (format!("pool-{at}"), status)
            };
            require_this_release(&versions.iter().enumerate().map(cluster).collect())
                .map_err(|error| error.to_string())
        };

        assert_eq!(check(&[VERSION, VERSION]), Ok(()));
        assert_eq!(check(&["0.8.0"]), Ok(()));
        let rejection = check(&[VERSION, "0.8.0"]).expect_err("its nicknames are unknown");
        assert!(rejection.contains("the node of pool-1 runs another release"), "{rejection}");
    }

    #[test]
    fn a_number_is_refused_if_it_means_different_people() {
        let cluster = |name: &str, nicknames: [&str; 3]| {
            let label = |(at, nickname): (usize, &&str)| {
                cluster::OperatorName::at(at).nickname(nickname).peer_name("key")
            };
            (name.to_owned(), nicknames.iter().enumerate().map(label).collect::<Roster>())
        };
        let first = || cluster("a", ["anna", "cleo", "dara"]);
        let check =
            |other| require_one_person(2, &[first(), other].into()).map_err(|error| error.to_string());
        assert_eq!(check(cluster("b", ["cleo", "anna", "dara"])), Ok(()));
        assert_eq!(check(cluster("b", ["anna", "", ""])), Ok(()));
        let rejection = check(cluster("b", ["anna", "dara", "cleo"])).expect_err("they are two");
        assert!(rejection.contains("operator 2 is dara in a, but cleo in b"), "{rejection}");
        let rejection = check(cluster("b", ["anna", "dara", ""])).expect_err("dara has another number");
        assert!(rejection.contains("but someone else in b"), "{rejection}");
    }
}
