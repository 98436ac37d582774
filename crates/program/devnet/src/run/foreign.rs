//! Support for running some devnet nodes with another program: a different client, or a different build of Phalanx.

use std::str::FromStr;

/// An external program that runs some of the devnet's nodes, such as Charon or another Phalanx build.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Foreign {
    /// The zero-based indices of the nodes that are started with `command`.
    pub nodes: Vec<usize>,
    /// The program and its arguments. Each [`PLACEHOLDERS`] name in braces is replaced with the node's value.
    pub command: Vec<String>,
}

/// The placeholders that an external program's command may contain, each written in braces.
pub const PLACEHOLDERS: [&str; 8] =
    ["node", "dir", "beacon-node", "validator-api", "monitoring", "p2p", "peers", "relay"];

/// A placeholder in an external program's command. It expands to all the arguments that the devnet would pass to `phalanx`, and is used
/// when that program is a different build of Phalanx, such as an older release.
const RUN: &str = "{run}";

/// One node's placeholder values, in the order of [`PLACEHOLDERS`].
pub(super) type Values = [String; PLACEHOLDERS.len()];

impl Foreign {
    /// Returns true if the external program's command line contains this placeholder, such as `{relay}`. Pass the name without the braces.
    pub(super) fn uses(&self, placeholder: &str) -> bool {
        let written = format!("{{{placeholder}}}");
        self.command.iter().any(|part| part.contains(&written))
    }

    /// Returns true if the external program is a build of Phalanx, such as an older release, rather than a different client. Its command
    /// then contains `{run}`, the placeholder for the arguments that the devnet passes to `phalanx`.
    pub(super) fn is_phalanx(&self) -> bool {
        self.command.iter().any(|part| part == RUN)
    }

    /// Returns the program and its arguments for one node. Placeholders in the command, such as `{dir}`, are replaced with the node's
    /// `values`. The placeholder `{run}` is replaced with `run`, the arguments that the devnet would pass to `phalanx`.
    pub(super) fn filled(&self, values: &Values, run: &[String]) -> (String, Vec<String>) {
        let fill = |part: &String| {
            let named = PLACEHOLDERS.iter().zip(values);
            named.fold(part.clone(), |text, (name, value)| text.replace(&format!("{{{name}}}"), value))
        };
        let mut parts =
            self.command.iter().flat_map(|part| if part == RUN { run.to_vec() } else { vec![fill(part)] });
        (parts.next().unwrap_or_default(), parts.collect())
    }
}

/// Parses `NODES=COMMAND`, such as `2,3=/opt/other/client run --lock-file {dir}/cluster-lock.json`. Arguments are split at spaces, and
/// quoting is not supported.
impl FromStr for Foreign {
    type Err = String;

    fn from_str(text: &str) -> Result<Foreign, String> {
        let form = || format!("{text:?} is not in the form NODES=COMMAND, such as 2,3=/path/to/program run");
        let (nodes, command) = text.split_once('=').ok_or_else(form)?;
        let nodes = nodes.split(',').map(|node| node.trim().parse()).collect::<Result<Vec<usize>, _>>();
        let command: Vec<String> = command.split_whitespace().map(str::to_owned).collect();
        if command.first().is_none_or(|program| program == RUN) {
            return Err(form());
        }
        if let Some(unknown) =
            command.iter().filter(|part| *part != RUN).find_map(|part| unknown_placeholder(part))
        {
            let known = PLACEHOLDERS.map(|name| format!("{{{name}}}")).join(", ");
            return Err(format!(
                "unknown placeholder {{{unknown}}} in command; use {known}, or {RUN} as a whole argument"
            ));
        }
        Ok(Foreign { nodes: nodes.map_err(|_| form())?, command })
    }
}

fn unknown_placeholder(part: &str) -> Option<&str> {
    let opened = part.split('{').skip(1);
    opened
        .filter_map(|rest| rest.split_once('}'))
        .map(|(name, _)| name)
        .find(|name| !PLACEHOLDERS.contains(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_gets_the_values_of_its_node() {
        let foreign: Foreign = "2, 3=/bin/other run --lock={dir}/lock --api {validator-api} {node}{node}"
            .parse()
            .expect("right");
        assert_eq!(foreign.nodes, [2, 3]);
        assert!(foreign.uses("dir") && !foreign.uses("relay"));
        let mut values = Values::default();
        (values[0], values[1], values[3]) = ("2".into(), "/a b".into(), "127.0.0.1:1".into());
        let (program, arguments) = foreign.filled(&values, &[]);
        assert_eq!(program, "/bin/other");
        assert_eq!(arguments, ["run", "--lock=/a b/lock", "--api", "127.0.0.1:1", "22"]);
        let older: Foreign = "0=older {run} --nickname=old{node}".parse().expect("right");
        assert!(older.is_phalanx() && !foreign.is_phalanx());
        let run = ["run", "--lock-file", "/a b/{node}"].map(str::to_owned);
        assert_eq!(older.filled(&values, &run).1, ["run", "--lock-file", "/a b/{node}", "--nickname=old2"]);
    }

    #[test]
    fn a_command_that_cannot_run_is_refused_with_the_reason() {
        let refused = |text: &str| text.parse::<Foreign>().expect_err("refused");
        for wrong in ["", "2", "2=", "2= ", "x=program", "=program", "2,=program", "2={run}"] {
            assert!(refused(wrong).contains("NODES=COMMAND"), "{wrong}");
        }
        let why = refused("2=program {lock}");
        assert!(why.contains("{lock}") && why.contains("{dir}"), "{why}");
    }
}
