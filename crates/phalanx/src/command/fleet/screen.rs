//! Formats the text that an operator reads before approving changes to many clusters at once. Each effect of the changes, such as a new fee
//! recipient, is shown once. If an effect applies to only some of the clusters, those clusters are listed with it.

use std::collections::BTreeMap;

use cluster::words::count;

use crate::command::changes::{Consequence, Summary};
use crate::terminal;

/// One effect of a change, such as a new fee recipient, with all the clusters in which the change has that effect. An operator who approves
/// changes in several clusters then reads the description, `meaning`, once instead of once per cluster.
struct Shared<'a> {
    meaning: &'a str,
    clusters: Vec<&'a str>,
    validators: Option<usize>,
}

/// Formats the text that an operator reads before approving changes in several clusters at once. For each type of change, such as adding
/// validators, it lists the affected clusters and then the effects.
pub(super) fn page(all: &[(&str, Summary)]) -> String {
    let mut by_kind: BTreeMap<&str, Vec<(&str, &[Consequence])>> = BTreeMap::new();
    for (name, summary) in all {
        by_kind.entry(summary.kind).or_default().push((name, &summary.consequences));
    }
    let mut sections = Vec::new();
    for (kind, clusters) in by_kind {
        let names: Vec<&str> = clusters.iter().map(|(name, _)| *name).collect();
        sections.push(format!("In {}: {kind}\n  {}", count(names.len(), "cluster"), listed(&names)));
        let mut by_clusters: Vec<(Vec<&str>, Vec<String>)> = Vec::new();
        for shared in gather(&clusters) {
            let line = match shared.validators {
                Some(validators) => format!("{}: {}", count(validators, "validator"), shared.meaning),
                None => shared.meaning.to_owned(),
            };
            match by_clusters.iter_mut().find(|(clusters, _)| *clusters == shared.clusters) {
                Some((_, lines)) => lines.push(line),
                None => by_clusters.push((shared.clusters, vec![line])),
            }
        }
        // The rarest consequence comes last, right above the prompt.
        by_clusters.sort_by_key(|(clusters, _)| std::cmp::Reverse(clusters.len()));
        for (clusters, lines) in by_clusters {
            sections.push(format!("{}{}", heading(&clusters, &names), lines.join("\n")));
        }
    }
    sections.join("\n\n")
}

/// Takes, for each cluster, the effects of the change awaiting approval there, such as a new fee recipient. Merges them into one list
/// without duplicates, in order of first appearance. Each entry records the clusters to which it applies.
fn gather<'a>(clusters: &[(&'a str, &'a [Consequence])]) -> Vec<Shared<'a>> {
    let mut all: Vec<Shared<'a>> = Vec::new();
    let mut places: BTreeMap<&str, usize> = BTreeMap::new();
    for (name, consequences) in clusters {
        for Consequence { meaning, validators } in *consequences {
            let place = *places.entry(meaning).or_insert(all.len());
            if place == all.len() {
                all.push(Shared { meaning, clusters: Vec::new(), validators: None });
            }
            let shared = &mut all[place];
            if shared.clusters.last() != Some(name) {
                shared.clusters.push(name);
            }
            if let Some(validators) = validators {
                *shared.validators.get_or_insert(0) += validators;
            }
        }
    }
    all
}

/// Returns the heading for the effects of a change that apply only to `clusters`, a subset of `all`. It reads "Only in …" or "In all
/// clusters except …", whichever names fewer clusters. The heading is empty if `clusters` includes every cluster.
fn heading(clusters: &[&str], all: &[&str]) -> String {
    let others: Vec<&str> = all.iter().copied().filter(|name| !clusters.contains(name)).collect();
    if others.is_empty() {
        String::new()
    } else if others.len() < clusters.len() {
        format!("In all clusters except {}:\n", listed(&others))
    } else {
        format!("Only in {}:\n", listed(clusters))
    }
}

pub(super) fn listed(names: &[&str]) -> String {
    terminal::one_line(&names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_foreign_address_stands_out_among_twenty_clusters() {
        let names: Vec<String> = (1..=20).map(|number| format!("p{number}")).collect();
        let summary = |name: &str| {
            let address = if name == "p7" { "0xbad" } else { "0xa" };
            let consequences = vec![
                Consequence { meaning: format!("the fee recipient becomes {address}"), validators: Some(2) },
                Consequence { meaning: "suggested by anna".to_owned(), validators: None },
            ];
            Summary { kind: "change the fee recipient", consequences }
        };
        let all: Vec<(&str, Summary)> = names.iter().map(|name| (name.as_str(), summary(name))).collect();
        let expected = format!(
            "In 20 clusters: change the fee recipient\n  {}\n\nsuggested by anna\n\nIn all clusters except p7:\n38 validators: the fee recipient \
             becomes 0xa\n\nOnly in p7:\n2 validators: the fee recipient becomes 0xbad",
            names.join(", ")
        );
        assert_eq!(page(&all), expected);
    }
}
