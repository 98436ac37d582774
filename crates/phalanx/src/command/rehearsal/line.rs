//! Parses a line typed at the prompt of `phalanx rehearsal`, which runs a local test cluster. Rejects anything that could reach a real
//! node, its files or its chain.

use std::net::SocketAddr;

use anyhow::{Context, bail, ensure};
use diagnosis::validator_status::Stage;
use error_help::Explanation;

use super::relays;
use crate::errors::Help;

/// The commands that are forbidden in a rehearsal, which is a temporary practice cluster. Some create keys, which would be lost when the
/// rehearsal is deleted. The others start a service, which would bind real ports.
const OUTSIDE: [&[&str]; 9] = [
    &["up"],
    &["run"],
    &["create"],
    &["dkg"],
    &["edit"],
    &["relay"],
    &["devnet"],
    &["rehearsal", "start"],
    &["rehearsal", "chain"],
];

/// The validator lifecycle stages that the `wait` command accepts in the interactive shell of `phalanx rehearsal`, which runs a local test
/// cluster. A validator reaches these as time passes, without further action from the user.
const AWAITED: [Stage; 5] =
    [Stage::Activating, Stage::Active, Stage::Exiting, Stage::Exited, Stage::Withdrawn];

const NAME_A_VALIDATOR: &str = "specify a validator index, as in `slash 8`; see `phalanx validators`";

/// A parsed line from the interactive shell of `phalanx rehearsal`, which runs a local test cluster. Operators are identified by their
/// 0-based position in the cluster lock.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Line {
    Empty,
    /// Run a `phalanx` command as one operator of the local test cluster, in the directory that simulates that operator's machine. `output`
    /// optionally names a file there to which the output is redirected.
    Command {
        operator: u8,
        words: Vec<String>,
        output: Option<String>,
    },
    Start(u8),
    Stop(u8),
    Log(u8),
    /// The rehearsal command that simulates a disk failure on the user's node, which loses all its data.
    Lose,
    /// Simulate another signer getting the validator with this index slashed.
    Slash(u64),
    /// Wait until the test cluster's validators reach this lifecycle stage, such as active or exited.
    WaitFor(Stage),
    Wait(u8),
    Relays,
    /// Schedule the next fork at the earliest epoch that leaves the nodes time to prepare.
    Fork,
    Help,
    Quit,
}

impl Line {
    /// Parses a line typed at the prompt of `phalanx rehearsal`, the local test cluster. `chain` holds the addresses of its mock beacon
    /// nodes, which are the only network addresses that a command may use.
    pub(super) fn parse(text: &str, chain: &[SocketAddr]) -> anyhow::Result<Line> {
        let words: Vec<&str> = text.split_whitespace().take_while(|word| !word.starts_with('#')).collect();
        Ok(match words[..] {
            [] => Line::Empty,
            ["phalanx", ref words @ ..] => command(0, words, chain)?,
            ["as", operator, "phalanx", ref words @ ..] => command(number(operator)?, words, chain)?,
            ["start", operator] => Line::Start(number(operator)?),
            ["stop", operator] => Line::Stop(number(operator)?),
            ["log"] => Line::Log(0),
            ["log", operator] => Line::Log(number(operator)?),
            ["lose"] => Line::Lose,
            ["slash", index] => Line::Slash(index.parse().ok().context(NAME_A_VALIDATOR)?),
            ["slash", ..] => bail!(NAME_A_VALIDATOR),
            ["wait"] => Line::Wait(1),
            ["wait", name] => match name.parse() {
                Ok(epochs) => Line::Wait(epochs),
                Err(_) => Line::WaitFor(stage(name)?),
            },
            ["relays"] => Line::Relays,
            ["fork"] => Line::Fork,
            ["help"] => Line::Help,
            ["quit"] => Line::Quit,
            // `exit` is the word that confirms a validator exit. It must not end the rehearsal if it is typed after that prompt has gone.
            ["exit"] => {
                bail!(
                    "type `quit` to end the rehearsal, or `phalanx suggest exit --all` to exit the validators"
                )
            }
            [word @ ("start" | "stop")] => bail!("specify an operator, as in `{word} 2`. You are operator 0"),
            _ => bail!(
                Explanation::new("this prompt is not a shell")
                    .help("type a command that starts with `phalanx`, or `help` to list the other commands")
            ),
        })
    }
}

fn number(word: &str) -> anyhow::Result<u8> {
    word.parse()
        .ok()
        .with_context(|| format!("{word:?} is not an operator number"))
        .help("`phalanx status` lists the operators")
}

fn stage(name: &str) -> anyhow::Result<Stage> {
    let found = AWAITED.into_iter().find(|stage| stage.name() == name);
    found.with_context(|| format!("cannot wait for {name:?}")).help(format!(
        "specify a number of epochs (up to 255), or one of {}",
        AWAITED.map(Stage::name).join(", ")
    ))
}

fn command(operator: u8, words: &[&str], chain: &[SocketAddr]) -> anyhow::Result<Line> {
    let (words, output) = match words {
        ["up"] => return Ok(Line::Start(operator)),
        [words @ .., ">", file] => (words, Some(*file)),
        words => (words, None),
    };
    if let Some(file) = output {
        require_inside(file, chain)?;
    }
    let arguments = arguments(words, chain)?;
    let mut flags = words.iter().take_while(|word| **word != "--");
    if words.first() != Some(&"help") && !flags.any(|word| ["-h", "--help"].contains(word)) {
        // A flag may also stand before a command or between its words.
        let has = |command: &&&[&str]| command.iter().all(|name| words.contains(name));
        if let Some(command) = OUTSIDE.iter().find(has) {
            bail!(
                "`phalanx {}` is not available here, because the cluster already exists. Use `phalanx up` without arguments to start \
                 your node, and `phalanx suggest` to change the cluster",
                command.join(" ")
            );
        }
    }
    Ok(Line::Command { operator, words: arguments, output: output.map(str::to_owned) })
}

/// Converts the words typed at the rehearsal prompt into program arguments. Redirects builder URLs to the rehearsal's mock chain, which
/// listens at `chain`. Rejects paths and network addresses that lead outside the rehearsal.
fn arguments(words: &[&str], chain: &[SocketAddr]) -> anyhow::Result<Vec<String>> {
    let suggests_builders = words.contains(&"suggest") && words.contains(&"builders");
    let mut arguments = Vec::new();
    for word in words {
        if suggests_builders && word.contains("://") && !word.starts_with('-') {
            arguments.push(relays::redirect(word, chain[0])?);
        } else {
            require_inside(word, chain)?;
            arguments.push((*word).to_owned());
        }
    }
    Ok(arguments)
}

fn require_inside(word: &str, chain: &[SocketAddr]) -> anyhow::Result<()> {
    ensure!(
        word.split(['=', ',']).all(|part| stays_inside(part, chain)),
        Explanation::new(format!("{word} is not allowed in a rehearsal")).help(
            "To protect real nodes, a rehearsal only accepts plain words, and no outside paths or addresses"
        )
    );
    Ok(())
}

/// Returns true if `part`, a piece of a command-line argument split at `=` and `,`, cannot refer to anything outside the local test
/// cluster.
///
/// Plain words, relative paths without `..`, and the mock beacon node addresses in `chain` are allowed. Any other URL or `host:port` is
/// rejected, because it contains a colon. So is an empty value or `null`: it resets a flag to its default, which may point to a real node
/// on this machine.
fn stays_inside(part: &str, chain: &[SocketAddr]) -> bool {
    let is_plain = part.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c));
    let is_unset = part.is_empty() || part.eq_ignore_ascii_case("null");
    let leads_out = (part.starts_with(['/', '-']) && part.contains('/')) || part.contains("..");
    (is_plain && !is_unset && !leads_out) || part.parse().is_ok_and(|address| chain.contains(&address))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Line, String> {
        Line::parse(text, &[([127, 0, 0, 1], 24_000).into()]).map_err(|error| error.to_string())
    }

    #[test]
    fn a_command_may_have_an_operator_a_file_and_a_comment() {
        let words = ["validators", "compound", "8", "--json"].map(str::to_owned).to_vec();
        assert_eq!(
            parse("as 2 phalanx validators compound 8 --json > a.json  # /why"),
            Ok(Line::Command { operator: 2, words, output: Some("a.json".to_owned()) })
        );
        assert_eq!(parse(" phalanx up\r\n"), Ok(Line::Start(0)));
        for line in
            ["phalanx rehearsal deposit .charon/a.json --address 127.0.0.1:24000", "phalanx up --help"]
        {
            assert!(matches!(parse(line), Ok(Line::Command { operator: 0, .. })), "{line}");
        }
    }

    #[test]
    fn no_line_names_a_file_or_an_address_outside_of_the_rehearsal() {
        for words in [
            "status --data-dir /var/lib/phalanx/.charon",
            "status --data-dir=../../.charon",
            "status --config-file ~/phalanx.toml",
            "status --monitoring-address 127.0.0.1:3620",
            "status --monitoring-address=",
            "status --monitoring-address NULL",
            "status --data-dir '/var'",
            "exit broadcast --from=a,/b",
            "exit sign -o/var",
            "validators --beacon-node http://127.0.0.1:5052",
            "check --builder-urls https://relay-a.example",
            "suggest builders --none --beacon-node=http://beacon.example",
            "suggest builders https:relay-a.example",
            "version > /var/lib/phalanx/.charon/cluster-lock.json",
        ] {
            assert!(
                parse(&format!("phalanx {words}")).is_err_and(|why| why.contains("To protect real nodes")),
                "{words}"
            );
        }
    }

    #[test]
    fn a_suggested_builder_keeps_its_data_key_and_trust_and_gets_the_address_of_the_chain() {
        let key = mockchain::builders::Builder::HonestRelay.key();
        let trusted = format!(",key={key},trust=500000000gwei");
        for (typed, path, data, rest) in [
            ("https://relay-a.example", "relay-a.example", "relay-a.example", ",trust=0gwei"),
            (
                "'http://127.0.0.1:18550#relay-c.example'",
                "relay-c.example",
                "relay-c.example",
                ",trust=0gwei",
            ),
            (
                &format!("https://relay-b.example,key={key},trust=0.5"),
                "relay-b.example",
                "relay-b.example",
                &trusted,
            ),
            ("https://other.example/path#../..", "not-played", "../..", ",trust=0gwei"),
        ] {
            let builder =
                format!("http://127.0.0.1:24000/relays/{path}#{}{rest}", const_hex::encode_prefixed(data));
            let words = ["suggest", "builders", &builder].map(str::to_owned).to_vec();
            assert_eq!(
                parse(&format!("phalanx suggest builders {typed}")),
                Ok(Line::Command { operator: 0, words, output: None })
            );
        }
    }

    #[test]
    fn no_line_makes_keys_or_starts_a_service() {
        for words in [
            "up --new",
            "up -- --help",
            "run",
            "--use-proxy create cluster",
            "rehearsal --use-proxy chain",
            "relay > log",
        ] {
            let refused = parse(&format!("phalanx {words}"));
            assert!(refused.is_err_and(|why| why.contains("not available here")), "{words}");
        }
    }

    #[test]
    fn a_wrong_line_is_shown_the_right_one() {
        for (line, help) in [
            ("exit", "`quit` to end"),
            ("stop", "`stop 2`"),
            ("stop anna", "`phalanx status` lists"),
            ("wait long", "activating, active, exiting"),
            ("wait 256", "epochs (up to 255)"),
            ("phalanx suggest builders https://relay-b.example,trust=1", "you must also give the key"),
            ("rm -rf .charon", "`help`"),
        ] {
            assert!(parse(line).is_err_and(|why| why.contains(help)), "{line}");
        }
    }
}
