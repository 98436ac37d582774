//! Finds lines of the core that the simulator never runs, with the compiler's coverage.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// The crates that are looked at.
const CRATES: [&str; 3] = ["qbft", "slashing", "duty"];

/// Arguments of the simulator where none are given.
const WORLDS: [&str; 2] = ["--seeds", "1000"];

/// Runs the simulator with these arguments and prints each stretch of lines that it never ran.
pub(crate) fn run(root: &Path, arguments: impl Iterator<Item = String>) -> ExitCode {
    let mut arguments: Vec<String> = arguments.collect();
    if arguments.is_empty() {
        arguments = WORLDS.map(str::to_owned).into();
    }
    match report(root, &arguments) {
        Ok(text) => {
            println!("{text}");
            ExitCode::SUCCESS
        }
        Err(why) => {
            eprintln!("coverage: {why}");
            ExitCode::FAILURE
        }
    }
}

fn report(root: &Path, arguments: &[String]) -> Result<String, String> {
    let tools = tools()?;
    let target = super::target(root).join("coverage");
    let mut build = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    build.args(["build", "--release", "--package", "sim", "--target-dir"]).arg(&target);
    // Build scripts write profiles, too.
    let (raw, merged) = (target.join("sim.profraw"), target.join("sim.profdata"));
    let discarded = target.join("build.profraw");
    succeed(
        build
            .current_dir(root)
            .env("RUSTFLAGS", "-C instrument-coverage")
            .env("LLVM_PROFILE_FILE", discarded),
    )?;
    let sim = target.join("release/sim");
    succeed(Command::new(&sim).args(arguments).env("LLVM_PROFILE_FILE", &raw))?;
    succeed(
        Command::new(tools.join("llvm-profdata")).args(["merge", "-sparse", "-o"]).arg(&merged).arg(&raw),
    )?;
    let mut export = Command::new(tools.join("llvm-cov"));
    export.args(["export", "--format=lcov", "--instr-profile"]).arg(&merged).arg(&sim);
    export.args(CRATES.iter().filter_map(|name| Some(super::package_directory(root, name)?.join("src"))));
    let exported = export.output().map_err(|error| format!("{export:?}: {error}"))?;
    if !exported.status.success() {
        return Err(String::from_utf8_lossy(&exported.stderr).into_owned());
    }
    Ok(missed_lines(root, &lines(&String::from_utf8_lossy(&exported.stdout))))
}

/// The directory of the LLVM tools: the one that `LLVM_TOOLS` names, or the toolchain's.
fn tools() -> Result<PathBuf, String> {
    if let Some(named) = std::env::var_os("LLVM_TOOLS") {
        return Ok(named.into());
    }
    let requested = Command::new("rustc").args(["--print", "target-libdir"]).output();
    let libraries = requested.map_err(|error| format!("rustc: {error}"))?.stdout;
    let tools = Path::new(String::from_utf8_lossy(&libraries).trim()).with_file_name("bin");
    match tools.join("llvm-cov").with_extension(std::env::consts::EXE_EXTENSION).exists() {
        true => Ok(tools),
        false => Err("the toolchain lacks its LLVM tools: rustup component add llvm-tools, or name their directory in LLVM_TOOLS".to_owned()),
    }
}

fn succeed(command: &mut Command) -> Result<(), String> {
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{command:?}: {status}")),
        Err(error) => Err(format!("{command:?}: {error}")),
    }
}

/// How often each line ran, by file, of a report in the format of lcov.
fn lines(report: &str) -> BTreeMap<PathBuf, BTreeMap<usize, u64>> {
    let mut files: BTreeMap<PathBuf, BTreeMap<usize, u64>> = BTreeMap::new();
    let mut file = PathBuf::new();
    for line in report.lines() {
        if let Some(path) = line.strip_prefix("SF:") {
            file = path.into();
        } else if let Some((number, times)) = line.strip_prefix("DA:").and_then(|line| line.split_once(','))
            && let (Ok(number), Ok(times)) = (number.parse(), times.parse::<u64>())
        {
            *files.entry(file.clone()).or_default().entry(number).or_default() += times;
        }
    }
    files
}

/// The stretches that never ran, each with its first line and its function.
fn missed_lines(root: &Path, files: &BTreeMap<PathBuf, BTreeMap<usize, u64>>) -> String {
    let mut text = String::new();
    let (mut all, mut ran) = (0, 0);
    for (path, lines) in files {
        all += lines.len();
        ran += lines.values().filter(|times| **times > 0).count();
        let source = super::read(path);
        let source: Vec<&str> = source.lines().collect();
        let name = path.strip_prefix(root).unwrap_or(path).display();
        for (first, last) in silent(lines) {
            let function = source[..first].iter().rev().find_map(|line| function(line)).unwrap_or_default();
            text += &format!("{name}:{first}-{last} {function}: {}\n", source[first - 1].trim());
        }
    }
    text + &format!("{ran} of {all} lines ran")
}

/// The first and last of lines that follow each other and never ran.
fn silent(lines: &BTreeMap<usize, u64>) -> Vec<(usize, usize)> {
    let mut stretches: Vec<(usize, usize)> = Vec::new();
    let mut is_open = false;
    for (number, times) in lines {
        match stretches.last_mut().filter(|_| is_open && *times == 0) {
            Some((_, last)) => *last = *number,
            None if *times == 0 => stretches.push((*number, *number)),
            None => {}
        }
        is_open = *times == 0;
    }
    stretches
}

fn function(line: &str) -> Option<&str> {
    let (before, after) = line.split_once("fn ")?;
    let is_first = before.split_whitespace().all(|word| word.starts_with("pub") || word == "const");
    is_first.then(|| after.split(['(', '<']).next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_never_ran_are_reported_in_ranges() {
        let report = "SF:/a/b.rs\nFN:1,x\nDA:1,4\nDA:2,0\nDA:3,0\nDA:5,0\nDA:6,1\nDA:9,0\nend_of_record\n";
        let files = lines(report);
        assert_eq!(silent(&files[Path::new("/a/b.rs")]), [(2, 5), (9, 9)]);
    }

    #[test]
    fn functions_are_found_by_their_first_line() {
        assert_eq!(function("    pub(super) fn judge(&mut self) {"), Some("judge"));
        assert_eq!(function("pub const fn next<T>() {"), Some("next"));
        assert_eq!(function("    let it = a.map(fn of) "), None);
    }
}
