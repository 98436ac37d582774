//! Adapts a node's config files to the directory that it is restored into. The files may refer to arbitrary paths on the old machine.

use std::collections::BTreeMap;
use std::path::Path;

use clap::CommandFactory;
use setup::backup::{self, Backup};
use store::config_file::{flag_name, quoted};
use store::{migrations, names};
use toml::{Spanned, Value};

use super::value::is_path;
use crate::arguments::Arguments;

/// Path settings that `phalanx restore` removes from the backed-up config files without a warning. They are not needed, because the files
/// are restored to their default locations.
const DEFAULTS: [&str; 4] = ["data-dir", "config-file", "slashing-ledger-file", "overrides-file"];

/// The settings that `phalanx restore` removes from the backed-up config files, because they could skip a safety check on the restored
/// node.
const SHORTCUTS: [&str; 2] = ["trust-ledger", "doppelganger-epochs"];

/// Rewrites the config files in `backup` for the directory that the node is being restored into. Returns a warning for each setting that is
/// dropped.
pub(crate) fn adapt(backup: &mut Backup) -> Vec<String> {
    let files = [names::CONFIGURATION, names::LAST_START];
    // A file that is not text is reported below, as invalid TOML.
    let [mut own, mut last_start] = files.map(|name| {
        let bytes = backup.file(name).unwrap_or_default();
        cluster::text::decode(bytes).map_or_else(|_| "\0".to_owned(), String::from)
    });
    let lost = migrations::for_restore(&mut own, &mut last_start);
    let mut warnings =
        Vec::from_iter(lost.iter().map(|what| format!("{}: {what} was not restored", names::CONFIGURATION)));

    for (name, text) in files.into_iter().zip([own, last_start]) {
        let (text, lost) = adapted(&text, |flag| place_of(flag, backup))
            .unwrap_or_else(|| (String::new(), vec!["the content (invalid TOML)".to_owned()]));
        warnings.extend(lost.iter().map(|what| format!("{name}: {what} was not restored")));
        backup.replace(name, text.into_bytes());
    }
    warnings
}

/// Returns where a restore puts the file that `flag` points to, such as the cluster lock for `lock-file`. The path is relative to the
/// restored node's directory. `None` if the backup does not have the file.
fn place_of(flag: &str, backup: &Backup) -> Option<String> {
    match flag {
        "lock-file" => Some(names::LOCK.to_owned()),
        "private-key-file" => Some(names::PRIVATE_KEY.to_owned()),
        "validator-keys-dir" if backup.keystores() == 0 => None,
        "validator-keys-dir" => Some(names::KEYSTORES.to_owned()),
        flag => Some(backup::named_file(flag)).filter(|place| backup.file(place).is_some()),
    }
}

/// Rewrites a backed-up config file so that its paths point into the data directory that is being restored, preserving comments and order.
/// `place_of` returns a setting's new path. Path settings without a new path are dropped, and so are settings that would skip a safety
/// check.
///
/// Returns the new text and the dropped keys to warn about, or `None` if the text is not valid TOML.
pub(super) fn adapted(
    text: &str,
    place_of: impl Fn(&str) -> Option<String>,
) -> Option<(String, Vec<String>)> {
    let mut text = text.to_owned();
    let mut lost = Vec::new();
    let table: BTreeMap<Spanned<String>, Spanned<Value>> = toml::from_str(&text).ok()?;
    let mut table: Vec<_> = table.into_iter().collect();
    table.sort_by_key(|(key, _)| std::cmp::Reverse(key.span().start));
    let program = Arguments::command();
    let flags: Vec<_> =
        program.find_subcommand("run")?.get_arguments().chain(program.get_arguments()).collect();
    for (key, value) in table.into_iter().filter(|(_, value)| !value.get_ref().is_table()) {
        let name = flag_name(key.get_ref());
        let names_file = flags.iter().any(|flag| flag.get_long() == Some(&name) && is_path(flag));
        // An empty path switches something off.
        let is_empty = value.get_ref().as_str().is_some_and(|path| Path::new(path) == Path::new(""));
        if !SHORTCUTS.contains(&name.as_str()) && (!names_file || is_empty) {
            continue;
        }
        match place_of(&name) {
            Some(place) => text.replace_range(value.span(), &quoted(&place)),
            None => {
                let end = value.span().end + usize::from(text[value.span().end..].starts_with('\n'));
                text.replace_range(key.span().start..end, "");
                if !DEFAULTS.contains(&name.as_str()) {
                    lost.push(name);
                }
            }
        }
    }
    Some((text, lost))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_path_of_the_old_machine_and_no_shortcut_stays() {
        let old = "# Mine\nlock-file = \"/a/lock.json\" # here\nSlashing_Ledger_File = '/b/ledger'\n\"trust-ledger\" = true\n\
                   p2p-peers = [\n  \"1=a:1\",\n]\nlog-output-path = \"/etc/passwd\"\ndoppelganger-epochs = 0\nnickname = \"/a\"";
        let place_of = |flag: &str| (flag == "lock-file").then(|| names::LOCK.to_owned());
        let (new, lost) = adapted(old, place_of).expect("it is TOML");
        let expected = "# Mine\nlock-file = \"cluster-lock.json\" # here\np2p-peers = [\n  \"1=a:1\",\n]\nnickname = \"/a\"";
        assert_eq!(new, expected);
        assert_eq!(lost, ["doppelganger-epochs", "log-output-path", "trust-ledger"]);
        assert_eq!(adapted("a = ", place_of), None);
    }
}
