//! Checks references: pages and sections named in any file, and links and anchors of the documentation.

use std::path::Path;

use crate::read;
use crate::sources::project_files;

const DOCS: &str = "docs/";

pub(crate) fn check(root: &Path, complaints: &mut Vec<String>) {
    for file in project_files(root) {
        let text = read(&root.join(&file));
        let directory = Path::new(&file).parent().unwrap_or(Path::new(""));
        let mut missing = named_pages(&text)
            .flat_map(|(page, rest)| missing_of_citation(root, page, rest))
            .collect::<Vec<_>>();
        if file.ends_with(".md") {
            let links = prose(&text).flat_map(links);
            missing.extend(
                links.filter(|link| !leads_somewhere(root, &file, directory, link)).map(str::to_owned),
            );
        }
        complaints
            .extend(missing.iter().map(|what| format!("{file} refers to {what}, which does not exist")));
    }
}

/// The paths below `docs` that a text names, each with the text after it.
fn named_pages(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.match_indices(DOCS).filter_map(move |(at, _)| {
        // A path of another repository has more in front.
        let before = text[..at].trim_end_matches("../");
        let is_ours = !before.ends_with(|c: char| c.is_alphanumeric() || "/-_".contains(c));
        let end = text[at..].find(|c: char| !(c.is_ascii_alphanumeric() || "/-_.".contains(c)));
        let (page, rest) = text[at..].split_at(end.unwrap_or(text.len() - at));
        is_ours.then_some((page.trim_end_matches(['.', '/']), rest))
    })
}

/// The page or the sections of a citation that do not exist.
fn missing_of_citation(root: &Path, page: &str, rest: &str) -> Vec<String> {
    let is_there = root.join(page).exists() || is_decision(root, page);
    if !is_there {
        return vec![page.to_owned()];
    }
    if !page.ends_with(".md") {
        return Vec::new();
    }
    let text = read(&root.join(page));
    let has = |section: &str| headings(&text).any(|heading| heading.split(' ').next() == Some(section));
    sections(rest)
        .into_iter()
        .filter(|section| !has(section))
        .map(|section| format!("{page} {section}"))
        .collect()
}

/// Decisions are cited by their numbers, without the rest of the file's name.
fn is_decision(root: &Path, page: &str) -> bool {
    let Some((directory, number)) = page.rsplit_once('/') else { return false };
    let files = std::fs::read_dir(root.join(directory)).into_iter().flatten().flatten();
    number.len() == 4
        && files.into_iter().any(|file| crate::name(&file.path()).starts_with(&format!("{number}-")))
}

/// The sections cited after a page's name: `3.1`, or `3.1, 4.2 and 4.3`.
fn sections(text: &str) -> Vec<&str> {
    let mut sections = Vec::new();
    let mut rest = text.strip_prefix(' ');
    while let Some(text) = rest.filter(|text| text.starts_with(|c: char| c.is_ascii_digit())) {
        let end = text.find(|c: char| !(c.is_ascii_digit() || c == '.')).unwrap_or(text.len());
        sections.push(text[..end].trim_end_matches('.'));
        rest = text[end..].strip_prefix(", ").or_else(|| text[end..].strip_prefix(" and "));
    }
    sections
}

/// Lines that are no code.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    text.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    })
}

fn headings(page: &str) -> impl Iterator<Item = &str> {
    prose(page).filter(|line| line.starts_with('#')).map(|line| line.trim_start_matches('#').trim())
}

fn links(line: &str) -> impl Iterator<Item = &str> {
    let targets = line.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    targets.filter(|target| !target.contains("://") && !target.starts_with("mailto:"))
}

fn leads_somewhere(root: &Path, file: &str, directory: &Path, link: &str) -> bool {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if path.is_empty() { root.join(file) } else { root.join(directory).join(path) };
    target.exists() && (anchor.is_empty() || headings(&read(&target)).any(|heading| slug(heading) == anchor))
}

fn slug(heading: &str) -> String {
    let kept = heading.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
    kept.flat_map(char::to_lowercase).map(|c| if c == ' ' { '-' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn citations_are_found_with_their_sections() {
        let text = "see docs/decisions/0008. But x/docs/none.md is another's (../docs/protocol/wire.md 3.1, 4 and 5.2).";
        let found: Vec<_> = named_pages(text).map(|(page, rest)| (page, sections(rest))).collect();
        assert_eq!(
            found,
            [("docs/decisions/0008", vec![]), ("docs/protocol/wire.md", vec!["3.1", "4", "5.2"])]
        );
    }

    #[test]
    fn a_missing_page_section_link_or_anchor_is_named() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("it lies in the workspace");
        let missing = |page, rest| missing_of_citation(root, page, rest);
        assert!(missing("docs/protocol/wire.md", " 4.4, 4.6").is_empty());
        assert_eq!(
            missing("docs/protocol/wire.md", " 4.4, 99.1"),
            [["docs/protocol/", "wire.md 99.1"].concat()]
        );
        assert_eq!(missing(&["docs/", "none.md"].concat(), "").len(), 1);
        let leads = |link| leads_somewhere(root, "docs/protocol/wire.md", Path::new("docs/protocol"), link);
        assert!(leads("#44-the-leader") && leads("ceremony.md") && leads("wire.md#44-the-leader"));
        assert!(!leads("#44-the-follower") && !leads("none.md"));
    }

    #[test]
    fn anchors_are_those_of_github() {
        assert_eq!(slug("4.4 The leader's `round`, once more"), "44-the-leaders-round-once-more");
    }
}
