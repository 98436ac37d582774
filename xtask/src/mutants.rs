//! Mutation testing: `cargo mutants` changes the safety code a little, and some test has to fail each time.
//!
//! A surviving mutant needs a new test, or an entry with the reason why no test can detect it
//! (docs/develop/testing.md).

#![allow(clippy::disallowed_types, reason = "the time limit needs a clock")]

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::Instant;

use crate::{package_of_tests, read};

/// The crates that are tested so, each by its own tests.
const CRATES: [&str; 7] = ["qbft", "slashing", "bls", "custody", "signer", "dkg", "duty"];

/// Survivors that no test can detect.
const ACCEPTED: &str = "xtask/accepted-mutants.txt";

const USAGE: &str = "usage: cargo xtask mutants [--crate NAME] [--part K/N] [--minutes N | --seconds N]";

const HELP: &str = "\
The safety code can be changed so, and every test of its crate still passes. Write a test that states what the change breaks.
If it breaks nothing, add the mutant to xtask/accepted-mutants.txt with the reason. See docs/develop/testing.md.";

/// The exit codes of `timeout` when it had to interrupt the command, and to kill it.
const TIME_IS_OVER: [i32; 2] = [124, 137];

/// The exit code if this machine cannot run the command.
const SKIPPED: u8 = 77;

#[derive(Debug, PartialEq, Eq)]
struct Options {
    crates: Vec<String>,
    /// Part K of N, from 1: every Nth mutant.
    part: Option<(u32, u32)>,
    /// After that no more mutants are tested, which is no failure if some were. The tests do not run without any before.
    seconds: Option<u64>,
}

/// Runs the mutants and compares the survivors with the accepted ones.
pub(crate) fn run(root: &Path, arguments: impl Iterator<Item = String>) -> ExitCode {
    let Some(options) = Options::parse(arguments) else {
        eprintln!("{USAGE}\nthe crates are {}", CRATES.join(", "));
        return ExitCode::from(2);
    };
    let began = Instant::now();
    let has_tool = Command::new(cargo()).args(["mutants", "--version"]).stdout(Stdio::null()).status();
    if !has_tool.is_ok_and(|status| status.success()) {
        eprintln!("cargo-mutants is missing: cargo install --locked cargo-mutants");
        return ExitCode::from(SKIPPED);
    }
    let Some(existing) = options.list(root) else { return ExitCode::FAILURE };
    let accepted = accepted(&read(&root.join(ACCEPTED)), &options.crates);
    let gone = gone(&accepted, &existing);
    let Some(outcome) = options.test(root, began) else { return ExitCode::FAILURE };
    let summaries = options.crates.iter().filter_map(|name| outcome.summary(name, &accepted));
    let summaries = summaries.collect::<Vec<_>>().join("\n");
    println!("{}", if summaries.is_empty() { "no mutant was tested" } else { &summaries });
    let unexpected = unexpected(&outcome.missed, &accepted);
    unexpected.iter().chain(&gone).for_each(|complaint| eprintln!("mutants: {complaint}"));
    if !unexpected.is_empty() {
        eprintln!("{HELP}");
    }
    // A partial run reports outdated lines, but fails only on the results of its own mutants.
    let is_sound =
        !summaries.is_empty() && unexpected.is_empty() && (gone.is_empty() || options.part.is_some());
    if is_sound { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

impl Options {
    fn parse(mut arguments: impl Iterator<Item = String>) -> Option<Options> {
        let (mut crates, mut part, mut seconds) = (Vec::new(), None, None);
        while let Some(argument) = arguments.next() {
            match (argument.as_str(), arguments.next()?) {
                ("--crate", name) if CRATES.contains(&name.as_str()) => crates.push(name),
                ("--part", text) => {
                    let (number, of) = text.split_once('/')?;
                    let (number, of) = (number.parse().ok()?, of.parse().ok()?);
                    part = (1..=of).contains(&number).then_some((number, of));
                    part?;
                }
                ("--minutes", text) => seconds = Some(60 * u64::from(text.parse::<NonZeroU32>().ok()?.get())),
                ("--seconds", text) => seconds = Some(u64::from(text.parse::<NonZeroU32>().ok()?.get())),
                _ => return None,
            }
        }
        if crates.is_empty() {
            crates = CRATES.map(str::to_owned).into();
        }
        Some(Options { crates, part, seconds })
    }

    /// The `cargo mutants` command with its time limit.
    fn command(&self, root: &Path, seconds: Option<u64>) -> Command {
        let mut command = Command::new(cargo());
        if let Some(seconds) = seconds {
            command = Command::new("timeout");
            command
                .args(["--foreground", "--signal=INT", "--kill-after=5"])
                .arg(seconds.to_string())
                .arg(cargo());
        }
        command.current_dir(root).args(["mutants", "--colors", "never"]);
        self.crates.iter().for_each(|name| {
            command.args(["--package", name]);
        });
        command
    }

    /// After that the tests with a mutant count as hanging, where their usual time is not measured.
    fn hang_seconds(&self) -> &'static str {
        let are_quick = self.crates.iter().all(|name| matches!(name.as_str(), "qbft" | "slashing"));
        if are_quick { "20" } else { "120" }
    }

    fn list(&self, root: &Path) -> Option<Vec<String>> {
        let mut command = self.command(root, None);
        command.args(["--list", "--line-col", "false"]).stderr(Stdio::inherit());
        let output = command.output().ok().filter(|output| output.status.success())?;
        Some(String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect())
    }

    /// Tests each mutant of the part. None if the tests fail without any, or nothing could be tested.
    fn test(&self, root: &Path, began: Instant) -> Option<Outcome> {
        let home = root.join("target/mutants");
        std::fs::create_dir_all(&home).ok()?;
        // A run that is interrupted before its first result must not report those of the last run.
        let results = home.join("mutants.out");
        if results.exists() {
            std::fs::remove_dir_all(&results).ok()?;
        }
        // To `timeout`, zero means no limit.
        let left = self.seconds.map(|seconds| seconds.saturating_sub(began.elapsed().as_secs()).max(1));
        let mut command = self.command(root, left);
        command.args(["--jobs", "1", "--build-timeout", "600", "--no-times"]);
        match self.seconds {
            Some(_) => command.args(["--baseline", "skip", "--timeout", self.hang_seconds()]),
            None => command.args(["--timeout-multiplier", "3", "--minimum-test-timeout", "30"]),
        };
        command.arg("--output").arg(&home);
        // Builds run one after the other in one directory, each on top of the one before.
        command.env("CARGO_TARGET_DIR", home.join("target"));
        command.env("CARGO_INCREMENTAL", "1");
        // The end of the time would be shown with two backtraces.
        command.env("RUST_BACKTRACE", "0");
        // The same cases in every run, and no search for the smallest that fails.
        command.env("PROPTEST_RNG_SEED", "1").env("PROPTEST_MAX_SHRINK_ITERS", "0");
        if let Some((number, of)) = self.part {
            command.args(["--shard", &format!("{}/{of}", number - 1), "--sharding", "round-robin"]);
        }
        for name in &self.crates {
            let tests = package_of_tests(root, name);
            // As an argument of cargo, the package also reaches the run without a mutant, from which the time limits follow.
            if tests != *name {
                command.arg(format!("--cargo-arg=--package={tests}"));
            }
        }
        // Skips doc tests: they are slow to compile and check nothing here.
        command.args(["--", "--tests"]);
        // The slow tests catch mutants too. The conformance vectors are outside the copy in which the mutants are built.
        command.args(["--", "--include-ignored", "--skip", "by_hand_", "--skip", "vectors"]);
        let status = command.status().ok()?;
        let is_time_over = left.is_some() && status.code().is_some_and(|code| TIME_IS_OVER.contains(&code));
        if is_time_over {
            println!("the time is over: the other mutants of this part were not tested");
        }
        // The exit codes 2 and 3 mean survivors and timeouts.
        let is_tested = is_time_over || matches!(status.code(), Some(0 | 2 | 3));
        is_tested.then(|| Outcome::read(&results))
    }
}

/// The mutants by result. Those that do not compile are left out.
#[derive(Debug, Default)]
struct Outcome {
    missed: Vec<String>,
    killed: Vec<String>,
}

impl Outcome {
    fn read(directory: &Path) -> Outcome {
        let names = |file: &str| {
            let text = read(&directory.join(file));
            text.lines().map(without_place).collect::<Vec<_>>()
        };
        Outcome { missed: names("missed.txt"), killed: [names("caught.txt"), names("timeout.txt")].concat() }
    }

    /// What became of the mutants of a crate, if any were tested.
    fn summary(&self, name: &str, accepted: &BTreeMap<String, usize>) -> Option<String> {
        let count = |names: &[String]| names.iter().filter(|mutant| is_of(mutant, name)).count();
        let (killed, missed) = (count(&self.killed), count(&self.missed));
        let is_accepted = |mutant: &&String| is_of(mutant, name) && accepted.contains_key(*mutant);
        let accepted = self.missed.iter().filter(is_accepted).count();
        let tested = killed + missed;
        (tested > 0).then(|| {
            format!("{name}: {killed} killed of {tested} mutants, {accepted} of the others accepted")
        })
    }
}

/// A mutant's name starts with its file, such as `crates/basics/qbft/src/quorum.rs`.
fn is_of(mutant: &str, name: &str) -> bool {
    mutant.split('/').nth(2) == Some(name)
}

/// The name of a mutant as it is after edits elsewhere in its file: without line and column.
fn without_place(mutant: &str) -> String {
    let mut parts = mutant.splitn(4, ':');
    match (parts.next(), parts.next(), parts.next(), parts.next()) {
        (Some(file), Some(line), Some(column), Some(change))
            if [line, column].iter().all(|number| number.parse::<u32>().is_ok()) =>
        {
            format!("{file}:{change}")
        }
        _ => mutant.to_owned(),
    }
}

/// The accepted survivors of these crates, and how many of that name there are.
fn accepted(text: &str, crates: &[String]) -> BTreeMap<String, usize> {
    let mut accepted = BTreeMap::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let mutant = line.split_once(" # ").map_or(line, |(mutant, _)| mutant).trim_end();
        if crates.iter().any(|name| is_of(mutant, name)) {
            *accepted.entry(mutant.to_owned()).or_default() += 1;
        }
    }
    accepted
}

/// The survivors that are not listed, or not so often.
fn unexpected(missed: &[String], accepted: &BTreeMap<String, usize>) -> Vec<String> {
    let mut left = accepted.clone();
    let is_unexpected = |mutant: &&String| match left.get_mut(*mutant) {
        Some(count) if *count > 0 => {
            *count -= 1;
            false
        }
        _ => true,
    };
    let unexpected = missed.iter().filter(is_unexpected);
    unexpected.map(|mutant| format!("no test fails with: {mutant}")).collect()
}

/// The listed ones that no longer exist, or not so often.
fn gone(accepted: &BTreeMap<String, usize>, existing: &[String]) -> Vec<String> {
    let count = |mutant: &String| existing.iter().filter(|other| *other == mutant).count();
    let gone = accepted.iter().filter(|(mutant, times)| count(mutant) < **times);
    gone.map(|(mutant, _)| format!("{ACCEPTED} lists what no longer exists: {mutant}")).collect()
}

fn cargo() -> std::ffi::OsString {
    std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "crates/basics/qbft/src/quorum.rs: replace + with - in quorum";

    fn parse(arguments: &[&str]) -> Option<Options> {
        Options::parse(arguments.iter().map(|argument| (*argument).to_owned()))
    }

    #[test]
    fn a_crate_and_a_part_may_be_chosen() {
        assert_eq!(
            parse(&[]),
            Some(Options { crates: CRATES.map(str::to_owned).into(), part: None, seconds: None })
        );
        let chosen = Options { crates: vec!["bls".to_owned()], part: Some((3, 3)), seconds: Some(300) };
        assert_eq!(parse(&["--part", "3/3", "--crate", "bls", "--minutes", "5"]), Some(chosen));
        assert_eq!(parse(&["--seconds", "300"]), parse(&["--minutes", "5"]));
        for wrong in [
            &["--crate"][..],
            &["--crate", "nobody"],
            &["--part", "0/3"],
            &["--part", "4/3"],
            &["--minutes", "0"],
            &["--seconds", "0"],
            &["bls"],
        ] {
            assert_eq!(parse(wrong), None, "{wrong:?}");
        }
    }

    #[test]
    fn a_mutant_keeps_its_name_when_its_line_moves() {
        assert_eq!(without_place("crates/basics/qbft/src/quorum.rs:7:15: replace + with - in quorum"), ONE);
        assert_eq!(without_place(ONE), ONE);
    }

    #[test]
    fn survivors_must_be_listed_as_often_as_they_are() {
        let list = accepted(&format!("# why\n\n{ONE} # the sum is never odd\n"), &["qbft".to_owned()]);
        assert!(unexpected(&[ONE.to_owned()], &list).is_empty());
        assert_eq!(unexpected(&[ONE.to_owned(), ONE.to_owned()], &list).len(), 1);
        assert!(accepted(ONE, &["bls".to_owned()]).is_empty(), "another crate's concern");
    }

    #[test]
    fn only_crates_of_which_something_was_tested_are_summed_up() {
        let list = accepted(ONE, &["qbft".to_owned()]);
        let other = ONE.replace(" - ", " * ");
        let outcome = Outcome { missed: vec![ONE.to_owned()], killed: vec![other.clone(), other] };
        let expected = "qbft: 2 killed of 3 mutants, 1 of the others accepted";
        assert_eq!(outcome.summary("qbft", &list).as_deref(), Some(expected));
        assert_eq!(outcome.summary("bls", &list), None);
    }

    #[test]
    fn what_is_listed_must_exist() {
        let list = accepted(ONE, &["qbft".to_owned()]);
        assert!(gone(&list, &[ONE.to_owned()]).is_empty());
        assert_eq!(gone(&list, &[]).len(), 1);
    }
}
