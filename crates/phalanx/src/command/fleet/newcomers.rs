//! Lets a new operator join many clusters at once. One file carries every cluster's invitation, a secret join string. The operators then
//! compare a single fingerprint, the verification code, that covers all of the clusters.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::ensure;
use error_help::Explanation;
use setup::joining::{Invitation, fingerprint};

use crate::{fleet, terminal};

/// The maximum size of an invitations file. One invitation is under a kilobyte.
const MAX_BYTES: usize = 4 << 20;

/// Fails if `path` is an existing file that is not in the exact format of [`write_invitations`]. Any other file must not be overwritten,
/// even if it contains invitations, because the rest of its text would be lost.
pub(super) fn require_replaceable(path: &Path) -> anyhow::Result<()> {
    super::require_replaceable(path, "invitations", |path| {
        read_text(path).is_ok_and(|text| as_written(&text).is_some())
    })
}

/// Writes the invitations, the secret strings with which a new operator joins each of several clusters, to `path`. Each line has a
/// cluster's name, a space and its invitation.
pub(super) fn write_invitations(path: &Path, invitations: &BTreeMap<&str, String>) -> anyhow::Result<()> {
    let text: String = invitations.iter().map(|(name, line)| format!("{name} {line}\n")).collect();
    Ok(store::directory::replace_file(path, text.as_bytes(), 0o600)?)
}

/// Reads a file of invitations, keyed by cluster name. Errors never quote an invitation, because it is a secret.
pub(super) fn read_invitations(path: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    let text = read_text(path)?;
    if let Some(all) = as_written(&text) {
        return Ok(all);
    }
    let all = find_invitations(&text)
        .map_err(|(line, why)| anyhow::anyhow!("line {line} of {}: {why}", path.display()))?;
    ensure!(!all.is_empty(), "no invitations found in {}", path.display());
    Ok(all)
}

fn read_text(path: &Path) -> anyhow::Result<String> {
    let bytes = store::cluster_files::read("invitations file", path, "Check the path", MAX_BYTES)?;
    Ok(cluster::text::decode_lossy(&bytes).into_owned())
}

/// Parses the exact format that `write_invitations` produces, and returns the invitations by cluster name. Each line has two words: the
/// cluster's name, then the invitation. Returns `None` for any other text.
fn as_written(text: &str) -> Option<BTreeMap<String, String>> {
    let mut all = BTreeMap::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [name, invitation] = words[..] else { return None };
        let is_to_join = invitation.parse::<Invitation>().is_ok_and(|parsed| parsed.is_to_running_cluster());
        if !is_to_join || fleet::require_name(name).is_err() || all.contains_key(name) {
            return None;
        }
        all.insert(name.to_owned(), invitation.to_owned());
    }
    if all.is_empty() { None } else { Some(all) }
}

/// Extracts the invitations (secret strings for joining a cluster) from free-form text, such as an email. Each must be preceded by its
/// cluster's name, as in `NAME INVITATION`.
///
/// Returns the invitations by cluster name, or the line number and reason of the first error.
fn find_invitations(text: &str) -> Result<BTreeMap<String, String>, (usize, String)> {
    let starts: Vec<usize> =
        text.to_ascii_uppercase().match_indices(Invitation::PREFIX).map(|(start, _)| start).collect();
    let mut all = BTreeMap::new();
    let mut previous = String::new();
    let mut previous_start = 0;
    for (place, start) in starts.iter().copied().enumerate() {
        let rejection = |why: String| (text[..start].matches('\n').count() + 1, why);
        let end = starts.get(place + 1).copied().unwrap_or(text.len());
        let invitation =
            Invitation::from_bytes(&text.as_bytes()[start..end]).map_err(|why| rejection(why.to_string()))?;
        if !invitation.is_to_running_cluster() {
            return Err(rejection(
                "this invitation is for a new cluster: use it with `phalanx up`".to_owned(),
            ));
        }
        let name = last_word(&text[previous_start..start]);
        // Without a name, the last word is the end of the invitation before, which no message may repeat.
        if fleet::require_name(name).is_err() || previous.ends_with(name) {
            return Err(rejection("the invitation must be preceded by a one-word cluster name".to_owned()));
        }
        previous = invitation.to_string();
        previous_start = start;
        // A reply may quote the same invitation again.
        if all.insert(name.to_owned(), previous.clone()).is_some_and(|earlier| earlier != previous) {
            return Err(rejection("another invitation has the same name".to_owned()));
        }
    }
    Ok(all)
}

/// Returns the last word of `text`, to find the cluster name in front of a pasted invitation.
///
/// Quotation marks and backticks count as whitespace. So do `>` and `|`, which mark the quoted lines in a reply.
fn last_word(text: &str) -> &str {
    let is_mark = |letter: char| letter.is_whitespace() || ">|`\"'".contains(letter);
    text.split(is_mark).rfind(|word| !word.is_empty()).unwrap_or_default()
}

/// Combines the verification codes of several clusters into one. When an operator joins all those clusters, the operators then have only
/// one code to compare.
///
/// The order of the codes does not matter. A single code is returned without being hashed again. Returns `None` if `numbers` is empty.
pub(super) fn number(numbers: impl IntoIterator<Item = String>) -> Option<String> {
    let numbers: BTreeSet<String> = numbers.into_iter().map(|number| number.replace('-', " ")).collect();
    match numbers.len() {
        0 | 1 => numbers.into_iter().next(),
        _ => Some(fingerprint(&eth::Root(cluster::hash::hash_bytes(
            Vec::from_iter(numbers).join(",").as_bytes(),
        )))),
    }
}

/// Formats the text shown before the prompt to confirm a joining operator. It asks all operators to compare the verification code `number`
/// by phone or in person. That one code is a fingerprint of the membership change and the joining operator's key in all affected clusters.
/// `clusters` is their count.
pub(super) fn comparison(number: &str, clusters: usize) -> String {
    format!(
        "This verification code covers the change and the joining operator's key in {}. All operators, including the joining \
         one,\nmust compare it by phone or in person, not over the channel that carried the invitations:\n\n    {number}\n",
        cluster::words::count(clusters, "cluster")
    )
}

/// Fails unless the verification code that the user typed (`given`) matches the code that this command computed (`number`). Also fails if
/// `number` is `None`.
///
/// Operators compare this code before a new operator joins, to detect that someone else has used an invitation. Case, spaces and
/// punctuation are ignored.
pub(super) fn require_same(given: &str, number: Option<&str>) -> anyhow::Result<()> {
    ensure!(
        number.is_some_and(|number| terminal::plain(number) == terminal::plain(given)),
        Explanation::new("--number does not match the verification code for these clusters")
            .help(
                "If you have already approved some of them, approve the rest one at a time with --clusters, and compare each \
                 verification code"
            )
            .help("If all operators selected the same clusters, someone else may have used an invitation: do not continue")
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const INVITATION: &str = "PHALANX1ANGGX5WVKW2KCO7UHBGISSXXPAVUBQSN6ZSTMLDWTIIYC2ZUIFRS6ADLGZI4YCLDTH42C6MGHROFVXV5OKMFR3ZUPX7SCMLX7TQ6FQL\
                              OF3PXSUUASF4WN4QTXJMUJLXA6OLAXRFLQYAQ6MJSG4XDALRQFYYTUMRSGAYTAAEELUOP6";

    #[test]
    fn invitations_are_found_in_every_form_of_a_message_and_never_without_their_names() {
        let (head, tail) = INVITATION.split_at(160);
        let forms = [
            format!("a {INVITATION}\nb {INVITATION}\n"),
            format!("Hello!\n\n> a\n> {head}\n> {tail}\n>b {INVITATION}\nThanks"),
            format!("```\r\na {head}\r\n{tail}\r\nb {INVITATION}\r\n```\r\n> a {INVITATION}"),
        ];
        let expected = BTreeMap::from(["a", "b"].map(|name| (name.to_owned(), INVITATION.to_owned())));
        assert_eq!(
            as_written(&format!("phalanx1 {INVITATION}\n6 {INVITATION}\n")).map(|all| all.len()),
            Some(2)
        );
        for form in forms {
            assert_eq!(find_invitations(&form), Ok(expected.clone()), "{form}");
        }
        for (text, line) in [
            (format!("a {head}\n{tail}\n{INVITATION}"), 3),
            (format!("Here: {INVITATION}"), 1),
            (format!("\na {head}"), 2),
        ] {
            let (found_line, why) = find_invitations(&text).expect_err("it is refused");
            assert!(found_line == line && !why.contains(tail), "{why}");
        }
    }

    #[test]
    #[ignore = "takes over five seconds"]
    fn one_number_stands_for_the_same_clusters_in_any_order_and_for_no_others() {
        let of = |numbers: &[&str]| number(numbers.iter().map(|number| (*number).to_owned()));
        let both = of(&["11111 2", "33333 4"]);
        assert_eq!((of(&[]), of(&["11111-2"])), (None, Some("11111 2".to_owned())));
        assert_eq!(of(&["33333-4", "11111-2"]), both);
        assert_ne!(of(&["11111 2", "33333 5"]), both);
        // Operators with different releases compare it.
        assert_eq!(
            of(&["11111 11111 11111 11111 11111", "33333 33333 33333 33333 33333"]).as_deref(),
            Some("78245 41026 77014 99152 47097")
        );
    }
}
