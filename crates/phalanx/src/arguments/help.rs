//! Lays out the help text. `-h` fits on one screen and shows what most operators need, while `--help` shows everything.

use clap::{Arg, Command, CommandFactory};

use super::Arguments;

/// The help's command groups, as a heading and its commands. The commands that a staker needs come first.
const GROUPS: [(&str, &str); 7] = [
    ("Set up and monitor your node", "up status check deposit validators report backup restore notify"),
    ("Change the cluster", "suggest approve decline retract changes pq-keys"),
    ("Practise without real funds", "rehearsal devnet"),
    ("Manage many clusters", "fleet"),
    ("Manual, Charon-style workflow", "run create dkg edit exit fee-recipient cluster enr relay"),
    ("Keys and troubleshooting", "keys slashing combine replay config"),
    ("Other", "version completions manual"),
];

/// The short help describes the subcommands in this many leading entries of `GROUPS`, and lists the other subcommands by name only.
const COMMON_GROUPS: usize = 3;

/// The help content for each command: the command's name, the flags that its short help lists, and the arguments for an example. The
/// example appears in both the short and the long help.
///
/// A parent command needs no entry, because it borrows the example of its first subcommand in this table. So `fleet` shows the example for
/// `fleet add`.
#[rustfmt::skip]
const SHORT: &[(&str, &str, &str)] = &[
    ("up", "beacon-node-endpoints data-dir new network withdrawal-addresses fee-recipient-addresses num-validators nodes notify",
        "--new --network hoodi --withdrawal-addresses 0x… \\\n    --beacon-node http://127.0.0.1:5052"),
    ("run", "beacon-node-endpoints data-dir builder-api validator-keys-dir p2p-tcp-address p2p-peers notify",
        "--beacon-node http://127.0.0.1:5052"),
    ("check", "beacon-node-endpoints data-dir uplink-mbit verbose json", "--uplink-mbit 25"),
    ("status", "data-dir monitoring-address verbose json", "--json"),
    ("backup", "data-dir password-file", "/media/usb"),
    ("restore", "data-dir password-file", "phalanx-operator2-2027-01-31-120000.tar.age"),
    ("notify test", "notify heartbeat data-dir", "--notify https://ntfy.sh/YOUR-SECRET-TOPIC"),
    ("suggest fee-recipient", "gas-limit validators from-csv yes data-dir", "0x…"),
    ("suggest builders", "none yes data-dir", "https://a.example https://b.example,key=0x…,trust=0.5"),
    ("suggest exit", "validators all yes data-dir", "--validators 1234567,1234568"),
    ("suggest exit-files", "validators no-wait yes data-dir", "/srv/ejector/messages"),
    ("suggest validators", "withdrawal-address fee-recipient-address yes data-dir", "2"),
    ("suggest remove-validators", "validators withdrawn yes data-dir", "--withdrawn"),
    ("suggest pq-keys", "validators size dealer yes data-dir", "--validators 1234567"),
    ("suggest new-shares", "yes data-dir", "--data-dir node0"),
    ("suggest replace-operator", "no-wait invitation-validity data-dir", "2"),
    ("suggest add-operator", "no-wait invitation-validity data-dir", "--no-wait"),
    ("suggest remove-operator", "helping yes data-dir", "4"),
    ("approve", "yes number data-dir", "3f9a61c2"),
    ("decline", "yes data-dir", "3f9a61c2"),
    ("retract", "yes data-dir", "3f9a61c2"),
    ("changes", "json data-dir", "--json"),
    ("fleet add", "fleet-dir", "pool-7"),
    ("fleet remove", "yes fleet-dir", "pool-7"),
    ("fleet status", "clusters fleet-dir json", "--json"),
    ("fleet check", "clusters fleet-dir json", "--clusters pool-7"),
    ("fleet backup", "password-file clusters fleet-dir json", "/media/usb"),
    ("fleet restore", "password-file clusters fleet-dir json", "/media/usb"),
    ("fleet report", "from to clusters fleet-dir json", "--from 2026-11-01 --to 2026-11-30"),
    ("fleet suggest fee-recipient", "gas-limit from-csv clusters yes fleet-dir", "0x…"),
    ("fleet suggest builders", "none clusters yes fleet-dir", "https://a.example https://b.example"),
    ("fleet suggest validators", "withdrawal-address fee-recipient-address clusters yes fleet-dir", "2"),
    ("fleet suggest exit", "validators all clusters yes fleet-dir", "--all --clusters pool-7"),
    ("fleet suggest remove-validators", "validators withdrawn clusters yes fleet-dir", "--withdrawn"),
    ("fleet suggest new-shares", "clusters yes fleet-dir", "--clusters pool-7,pool-8"),
    ("fleet suggest remove-operator", "clusters yes fleet-dir", "anna"),
    ("fleet suggest replace-operator", "no-wait clusters fleet-dir", "anna invitations.txt"),
    ("fleet suggest exit-files", "clusters yes fleet-dir", "/srv/ejector/messages"),
    ("fleet approve", "number clusters yes fleet-dir", "3f9a61c2 77d0b41e"),
    ("fleet join", "number fleet-dir", "invitations.txt"),
    ("fleet restart", "no-check clusters fleet-dir json", "--fleet-dir /var/lib/phalanx-fleet"),
    ("fleet targets", "fleet-dir", "targets.json"),
    ("create cluster", "network nodes num-validators withdrawal-addresses fee-recipient-addresses cluster-dir",
        "--network hoodi \\\n    --withdrawal-addresses 0x… --fee-recipient-addresses 0x…"),
    ("create dkg", "operator-enrs network num-validators withdrawal-addresses fee-recipient-addresses",
        "--network hoodi --operator-enrs enr:…,enr:…,… \\\n    --withdrawal-addresses 0x… --fee-recipient-addresses 0x…"),
    ("create enr", "data-dir", "--data-dir .charon"),
    ("dkg", "data-dir definition-file output-dir p2p-tcp-address p2p-peers p2p-relays",
        "--p2p-relays https://relay.example"),
    ("edit add-validators", "num-validators withdrawal-addresses fee-recipient-addresses data-dir p2p-tcp-address p2p-peers",
        "--p2p-relays https://relay.example \\\n    --withdrawal-addresses 0x… --fee-recipient-addresses 0x…"),
    ("edit reshare", "data-dir output-dir p2p-tcp-address p2p-peers p2p-relays", "--p2p-relays https://relay.example"),
    ("edit replace-operator", "old-operator-enr new-operator-enr data-dir p2p-tcp-address p2p-peers",
        "--p2p-relays https://relay.example \\\n    --old-operator-enr enr:… --new-operator-enr enr:…"),
    ("edit add-operators", "new-operator-enrs data-dir p2p-tcp-address p2p-peers",
        "--p2p-relays https://relay.example \\\n    --new-operator-enrs enr:…"),
    ("edit remove-operators", "operator-enrs-to-remove data-dir p2p-tcp-address p2p-peers",
        "--p2p-relays https://relay.example \\\n    --operator-enrs-to-remove enr:…"),
    ("relay", "data-dir http-address p2p-tcp-address p2p-external-hostname",
        "--http-address 0.0.0.0:3640 --p2p-external-ip 192.0.2.1"),
    ("enr", "data-dir", "--data-dir node0"),
    ("keys encrypt", "data-dir new-password-file validator-keys-password-file",
        "--new-password-file /etc/phalanx/passphrase"),
    ("keys password-files", "data-dir validator-keys-password-file output-dir", "--output-dir for-the-signer"),
    ("keys drop-former", "data-dir yes", "--data-dir node0"),
    ("keys list-removed", "data-dir json", "--json"),
    ("keys drop-removed", "validators data-dir yes", "--validators 0x…"),
    ("keys new-recipient", "", "owner.key"),
    ("keys export", "validators recipient-file data-dir yes", "anna.shares --validators 0x… --recipient-file owner.key.pub"),
    ("pq-keys list", "json data-dir", "--json"),
    ("pq-keys confirm", "data-dir", "3f9a6-1c277-d0b41-e5a90-c4d18-77e02-b6f3a-90c5e"),
    ("cluster show", "data-dir json", "cluster-definition.json"),
    ("cluster verify", "data-dir execution-client-rpc-endpoint", "cluster-lock.json"),
    ("cluster sign", "wallet-key-file signature", "cluster-definition.json --wallet-key-file wallet.key"),
    ("cluster typed-data", "address", "cluster-definition.json --address 0x…"),
    ("cluster merge", "", "cluster-definition.json from-anna.json"),
    ("slashing show", "data-dir json", "--json"),
    ("slashing init", "data-dir no-signing-history after-charon", "--after-charon"),
    ("slashing import", "data-dir others-never-signed minimal", "history.json"),
    ("slashing export", "data-dir", "history.json"),
    ("slashing resume", "data-dir no-new-shares", "--no-new-shares"),
    ("validators list", "json data-dir beacon-node-endpoints", "--json"),
    ("validators top-up", "amount stake-goes-to json data-dir", "1234567 --amount 8"),
    ("validators compound", "json execution-client-rpc-endpoint data-dir", "1234567"),
    ("validators consolidate", "into stake-goes-to json execution-client-rpc-endpoint data-dir", "41 42 --into 1234567"),
    ("validators withdraw", "amount json execution-client-rpc-endpoint data-dir", "1234567 --amount 1.5"),
    ("validators exit", "json execution-client-rpc-endpoint data-dir", "1234567"),
    ("validators register", "into max-balance safe json execution-client-rpc-endpoint data-dir", "1234567"),
    ("exit sign", "validator-index validator-public-key all exit-epoch output-dir data-dir",
        "--validator-index 1234567 --exit-epoch 310000"),
    ("exit broadcast", "from from-dir dry-run data-dir beacon-node-endpoints", "--from-dir signed-exits"),
    ("exit list", "from-dir json data-dir beacon-node-endpoints", "--from-dir signed-exits"),
    ("exit drop", "validator-index validator-public-key all data-dir", "--validator-index 1234567"),
    ("deposit check", "data-dir beacon-node-endpoints", "--data-dir node0"),
    ("deposit sign", "validator-public-keys all deposit-amounts output data-dir", "--all --deposit-amounts 8"),
    ("deposit combine", "output-dir data-dir", "deposits-share*.json"),
    ("fee-recipient sign", "all validator-public-keys fee-recipient gas-limit data-dir", "--all --fee-recipient 0x…"),
    ("fee-recipient apply", "data-dir", "fee-recipients-share*.json"),
    ("fee-recipient list", "data-dir", "--data-dir node0"),
    ("combine", "cluster-dir node-dir share-file recipient-key-file output-dir ask-passphrase", "--node-dir node0 --node-dir node1 --node-dir node2"),
    ("report", "from to json csv data-dir", "--from 2026-11-01 --to 2026-11-30 --csv operators"),
    ("replay", "duty missed data-dir", "--missed"),
    ("devnet", "demo nodes validators slots kill slot-ms json", "--nodes 4 --kill 2@10"),
    ("rehearsal start", "slot-ms slots-per-epoch", "--slot-ms 6000"),
    ("rehearsal chain", "address slot-ms slots-per-epoch", "--slot-ms 6000"),
    ("rehearsal deposit", "address", "operator0/.charon/deposit-data.json"),
    ("rehearsal send", "address", "transactions.json"),
    ("rehearsal verdict", "address json", "--json"),
    ("config check", "data-dir beacon-node-endpoints", "--config-file /etc/phalanx/phalanx.toml"),
    ("completions", "", "bash > ~/.local/share/bash-completion/completions/phalanx"),
    ("manual", "", "~/.local/share/man/man1"),
    ("version", "", ""),
];

/// The flags listed first in the long help of `up`.
const FIRST_FLAGS_OF_UP: [&str; 5] =
    ["beacon-node-endpoints", "data-dir", "nickname", "notify", "ask-passphrase"];

const DASHBOARD: &str =
    "A running node serves a dashboard at http://127.0.0.1:3620/ by default (--monitoring-address).";

const FOR_EXPERTS: &str = "Advanced";

/// The section headings in `phalanx up --help`, in display order. These sections come after the first group of flags.
const HEADINGS_OF_UP: [&str; 10] = [
    "New cluster",
    "Beacon node",
    "Peers",
    "Alerts",
    "Signing",
    "Services",
    "Log",
    "Node",
    FOR_EXPERTS,
    "Custom network",
];

/// Builds the clap command with its help text. The help hides the values of environment variables, which may be secret.
pub(crate) fn command(is_short: bool) -> Command {
    let flag = |flag: Arg| {
        if flag.is_global_set() {
            flag.hide_env_values(true).hide_short_help(is_short)
        } else {
            flag.hide_env_values(true)
        }
    };
    with_help(each_flag(Arguments::command(), &flag), "", is_short)
}

/// Applies `change` to every flag of the command and of all its subcommands.
fn each_flag(command: Command, change: &dyn Fn(Arg) -> Arg) -> Command {
    command.mut_args(change).mut_subcommands(|inner| each_flag(inner, change))
}

/// Gives the command a usage line that lists no flags. `path` is its full name.
pub(crate) fn with_short_usage(command: Command, path: &str) -> Command {
    let arguments = if command.get_positionals().count() > 0 { " [ARGUMENTS]" } else { "" };
    command.override_usage(format!("phalanx {path} [OPTIONS]{arguments}"))
}

/// Lists the commands in groups. Clap itself supports only one heading for all commands.
fn with_groups(program: Command, is_short: bool) -> Command {
    let header = *program.get_styles().get_header();
    let literal = *program.get_styles().get_literal();
    let (described, named) = GROUPS.split_at(if is_short { COMMON_GROUPS } else { GROUPS.len() });
    let row = |name: &str| {
        let about = program.find_subcommand(name).and_then(Command::get_about).map(ToString::to_string);
        format!("  {literal}{name:<13}{literal:#}  {}\n", about.unwrap_or_default().trim_end_matches('.'))
    };
    let group = |(heading, names): &(&str, &str)| {
        format!("{header}{heading}:{header:#}\n{}\n", names.split(' ').map(row).collect::<String>())
    };
    let mut commands: String = described.iter().map(group).collect();
    if is_short {
        let line = |pair: &[(&str, &str)]| {
            format!("  {}\n", Vec::from_iter(pair.iter().map(|(_, names)| *names)).join(" "))
        };
        let names: String = named.chunks(2).map(line).collect();
        commands += &format!("{header}More commands (see --help):{header:#}\n{names}\n");
    }
    let options = format!("{header}Options:{header:#}\n{{options}}{{after-help}}");
    program
        .help_template(format!("{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{commands}{options}"))
}

/// Orders the flags of `up` by how soon a new operator needs them.
fn with_first_things_first(up: Command) -> Command {
    let mut up = up.mut_args(|flag| {
        let Some(long) = flag.get_long() else { return flag };
        if let Some(place) = FIRST_FLAGS_OF_UP.iter().position(|first| *first == long) {
            return flag.help_heading(None::<&str>).display_order(place);
        }
        if flag.get_help_heading().is_none() { flag.help_heading(FOR_EXPERTS) } else { flag }
    });
    // Clap shows the headings in the order of their flags, and `mut_arg` moves a flag to the end.
    for heading in HEADINGS_OF_UP {
        let flags = up.get_arguments().filter(|flag| flag.get_help_heading() == Some(heading));
        let ids: Vec<clap::Id> = flags.map(|flag| flag.get_id().clone()).collect();
        for id in ids {
            up = up.mut_arg(id, |flag| flag);
        }
    }
    up
}

fn with_help(mut command: Command, path: &str, is_short: bool) -> Command {
    let is_below = |name: &str| path.is_empty() || name == path || name.starts_with(&format!("{path} "));
    let Some((name, flags, example)) = SHORT.iter().find(|(name, ..)| is_below(name)) else { return command };
    let example = format!("Example:\n  phalanx {name} {example}").trim_end().to_owned();
    let is_long_help_of_program = path.is_empty() && !is_short;
    command = command.after_help(if is_long_help_of_program {
        format!("{example}\n\n{DASHBOARD}")
    } else {
        example
    });
    if is_short {
        command = command.term_width(80);
    }
    if path.is_empty() {
        command = with_groups(command, is_short);
    }
    if path == "up" && !is_short {
        command = with_first_things_first(command);
    }
    if is_short && !command.has_subcommands() {
        command = with_short_usage(command, path).mut_args(|flag| {
            let is_shown = flag.get_long().is_none_or(|long| flags.split(' ').any(|shown| shown == long));
            flag.hide_short_help(!is_shown).hide_env(true).help_heading(None::<&str>)
        });
    }
    command.mut_subcommands(|inner| {
        let path = format!("{path} {}", inner.get_name());
        with_help(inner, path.trim_start(), is_short)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        let program = Arguments::command();
        let mut all: Vec<&str> = program.get_subcommands().map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.split(' ')).collect();
        all.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, all);
    }

    #[test]
    fn the_long_help_of_up_begins_with_what_a_new_operator_needs() {
        let mut program = command(false);
        program.build();
        let help = program.find_subcommand_mut("up").expect("it is a command").render_long_help().to_string();
        let place = |flag: &str| help.find(&format!("      {flag}")).expect(flag);
        let order =
            ["--beacon-node-endpoints <", "--new\n", "--p2p-relays <", "--lock-file <", "--no-verify["];
        assert!(order.map(place).is_sorted(), "{help}");
    }

    #[test]
    fn the_short_help_and_the_examples_name_only_flags_of_their_command() {
        let mut program = Arguments::command();
        program.build();
        for (name, flags, example) in SHORT {
            let command =
                name.split(' ').fold(&program, |outer, name| outer.find_subcommand(name).expect(name));
            let in_example = example.split(' ').filter_map(|word| word.strip_prefix("--"));
            for flag in flags.split_whitespace().chain(in_example) {
                let mut names =
                    command.get_arguments().filter_map(Arg::get_long_and_visible_aliases).flatten();
                assert!(names.any(|name| name == flag), "{name} has no --{flag}");
            }
        }
    }
}
