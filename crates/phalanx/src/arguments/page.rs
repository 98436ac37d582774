//! Generates the page of all flags from the command line's definition. `cargo xtask flags` writes it.

use std::fmt::Write;

use clap::{Arg, Args, Command, CommandFactory};

use super::{
    Arguments, BeaconNodes, CeremonyFlags, EditFlags, KeymanagerFlags, Log, NewKeystores, NodeFiles,
    PeerFlags, Run, Signing, Testnet, ValidatorApi,
};
use crate::settings::unused::IGNORED;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operate/flags.md");

const INTRODUCTION: &str = "\
# Flags

Made by `cargo xtask flags`. `phalanx COMMAND --help` says the same. `phalanx devnet --help` lists the flags of the devnet.

- **Variables and files.** Most flags are also environment variables, which `--help` names, and keys of `phalanx.toml`.
  [Settings](settings.md) says which source wins, and how values are read.
- **Addresses.** In a user or password, write `#` as `%23`, `/` as `%2F`, `:` as `%3A`, `?` as `%3F`, `@` as `%40` and `%`
  as `%25`. Addresses with passwords, headers and tokens appear in no message and no log.
- **Files.** Text files (keystores, passwords, private keys, cluster files, exits, deposits) may be UTF-8, or UTF-16 with
  a byte order mark, as PowerShell writes it. A directory for results may be a mount, a link or the current directory.
- **Exits, deposits and signing histories** are also read from a list, an answer of an API, or a pasted message with broken lines. If one
  entry is damaged, none is taken. A history that is cut is never taken. The limits are 64 MiB, 256 MiB and 2 GiB.
";

/// What else to read about a command.
const GUIDES: &[(&str, &str)] = &[
    ("up", "start.md"),
    ("run", "start.md#run-it"),
    ("status", "monitoring.md#the-dashboard"),
    ("check", "monitoring.md#check-a-machine"),
    ("create cluster", "keys.md#split-existing-keys"),
    ("create dkg", "by-hand.md#run-a-dkg"),
    ("dkg", "by-hand.md#run-a-dkg"),
    ("edit", "by-hand.md#change-a-cluster-with-phalanx-edit"),
    ("relay", "network.md#run-a-relay"),
    ("cluster", "by-hand.md#cluster-files"),
    ("keys", "keys.md"),
    ("config", "settings.md"),
    ("slashing", "slashing-ledger.md"),
    ("validators", "validators.md"),
    ("exit", "by-hand.md#sign-an-exit"),
    ("deposit", "deposit.md"),
    ("fee-recipient", "by-hand.md#sign-a-fee-recipient"),
    ("combine", "keys.md#put-whole-keys-together"),
    ("rehearsal", "rehearsal.md"),
    ("replay", "monitoring.md#why-was-a-duty-missed"),
];

/// Adds flags to a command.
type Adds = fn(Command) -> Command;

/// Flags that several commands share and that are listed once: the name of their struct, the title, and the function
/// that adds them to a command. A struct comes after those that it contains.
const SHARED: &[(&str, &str, Adds)] = &[
    ("Log", "Log", Log::augment_args),
    ("Testnet", "Custom networks", Testnet::augment_args),
    ("NodeFiles", "Files of a node", NodeFiles::augment_args),
    ("BeaconNodes", "Beacon nodes", BeaconNodes::augment_args),
    ("Signing", "Signing", Signing::augment_args),
    ("ValidatorApi", "Validator API", ValidatorApi::augment_args),
    ("NewKeystores", "New keystores", NewKeystores::augment_args),
    ("PeerFlags", "Peers in a DKG", PeerFlags::augment_args),
    ("KeymanagerFlags", "Importing keystores", KeymanagerFlags::augment_args),
    ("CeremonyFlags", "Ceremonies", CeremonyFlags::augment_args),
    ("EditFlags", "Changes of a cluster", EditFlags::augment_args),
];

const TABLE: &str = "\n| flag | default | what |\n|---|---|---|\n";

fn page() -> String {
    let program = Arguments::command();
    let mut commands = Vec::new();
    collect(&program, "", &mut commands);
    let mut page = INTRODUCTION.to_owned();
    for (name, command) in &commands {
        write_command(name, command, &mut page);
    }
    page.push_str("\n## Shared flags\n");
    for (index, (_, title, _)) in SHARED.iter().enumerate() {
        write!(page, "\n### {title}\n{TABLE}").expect("a string takes all");
        members(index).iter().for_each(|flag| page.push_str(&row(flag)));
    }
    page.push_str(
        "\n## Charon's flags without effect\n\n`phalanx run` takes these flags of Charon, and their variables, so that an \
         existing compose file starts the node.\nIt warns of each one.\n\n| flag | why |\n|---|---|\n",
    );
    for (name, why) in IGNORED {
        writeln!(page, "| `--{name}` | {why} |").expect("a string takes all");
    }
    page
}

/// All commands without subcommands, with their full names.
fn collect<'a>(command: &'a Command, name: &str, found: &mut Vec<(String, &'a Command)>) {
    for sub in command.get_subcommands() {
        let name = [name, sub.get_name()].join(" ").trim_start().to_owned();
        if sub.has_subcommands() {
            collect(sub, &name, found);
        } else if !["devnet", "version"].contains(&name.as_str()) {
            found.push((name, sub));
        }
    }
}

fn write_command(name: &str, command: &Command, page: &mut String) {
    let has = |group: &str| command.get_groups().any(|known| known.get_id().as_str() == group);
    let takes_all_of_run = ["check", "up", "config check"].contains(&name);
    let shared: Vec<usize> =
        (0..SHARED.len()).filter(|index| !takes_all_of_run && has(SHARED[*index].0)).collect();
    let mut elsewhere: Vec<Arg> = shared.iter().flat_map(|index| members(*index)).collect();
    if takes_all_of_run {
        elsewhere.extend(Run::augment_args(Command::new("run")).get_arguments().cloned());
    }
    let is_shared = |flag: &Arg| elsewhere.iter().any(|other| other.get_id() == flag.get_id());
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    write!(page, "\n## phalanx {name}\n\n{}.", about.trim_end_matches('.')).expect("a string takes all");
    let is_about = |(of, _): &&(&str, &str)| name == *of || name.starts_with(&format!("{of} "));
    if let Some((_, guide)) = GUIDES.iter().find(is_about) {
        write!(page, " See [{}]({guide}).", guide.split('.').next().unwrap_or_default())
            .expect("a string takes all");
    }
    page.push('\n');
    let own: Vec<&Arg> = command.get_arguments().filter(|flag| !is_shared(flag)).collect();
    if !own.is_empty() {
        page.push_str(TABLE);
        own.into_iter().for_each(|flag| page.push_str(&row(flag)));
    }
    let link = |index: &usize| {
        let title = SHARED[*index].1.to_lowercase();
        format!("[{title}](#{})", title.replace(' ', "-"))
    };
    let mut links: Vec<String> = shared.iter().map(link).collect();
    if takes_all_of_run {
        links.push("the flags of [phalanx run](#phalanx-run)".to_owned());
    }
    if !links.is_empty() {
        writeln!(page, "\nAlso: {}.", links.join(", ")).expect("a string takes all");
    }
}

/// The flags of a shared struct, without those of the structs that it contains.
fn members(index: usize) -> Vec<Arg> {
    let flags = |(_, _, augment): &(&str, &str, fn(Command) -> Command)| {
        augment(Command::new("none")).get_arguments().cloned().collect::<Vec<_>>()
    };
    let whole = SHARED[index].2(Command::new("none"));
    let is_inner = |(name, ..): &&(&str, &str, Adds)| whole.get_groups().any(|group| group.get_id() == name);
    let inner: Vec<Arg> = SHARED[..index].iter().filter(is_inner).flat_map(flags).collect();
    let is_own = |flag: &Arg| !inner.iter().any(|other| other.get_id() == flag.get_id());
    flags(&SHARED[index]).into_iter().filter(is_own).collect()
}

/// A row for one flag. If clap knows no default, the help text may contain one.
fn row(flag: &Arg) -> String {
    let name = match (flag.get_long(), flag.get_short()) {
        (Some(long), Some(short)) => format!("`--{long}`, `-{short}`"),
        (Some(long), None) => format!("`--{long}`"),
        (None, _) => format!("`{}`", flag.get_id().as_str().to_uppercase()),
    };
    let text = flag.get_long_help().or(flag.get_help()).map(ToString::to_string).unwrap_or_default();
    // The first paragraph of a help text has no full stop.
    let sentences = text.split("\n\n").map(|paragraph| paragraph.trim_end().trim_end_matches('.'));
    let text = sentences.collect::<Vec<_>>().join(". ").replace(". [default: ", " [default: ");
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let (text, told) = text.split_once(" [default: ").unwrap_or((&text, ""));
    let given: Vec<_> = flag.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
    let default = if given.is_empty() || flag.is_hide_default_value_set() {
        told.trim_end_matches(['.', ']']).to_owned()
    } else {
        given.join(",")
    };
    let cells = [default, text.trim_end_matches('.').to_owned()]
        .map(|cell| cell.replace('|', "\\|").replace('<', "\\<"));
    format!("| {name} | {} | {} |\n", cells[0], cells[1])
}

#[test]
fn the_page_of_flags_matches_the_command_line() {
    let page = page();
    if std::env::var_os("PHALANX_WRITE_FLAGS").is_some() {
        std::fs::write(PAGE, &page).expect("the page can be written");
    }
    let written = std::fs::read_to_string(PAGE).expect("the page is there");
    assert!(written == page, "docs/operate/flags.md is out of date: run `cargo xtask flags`");
}
