//! Tests the one-time fields of the DAppNode package: which `phalanx` commands its entry point runs, and when. A stub records the calls.
#![cfg(target_os = "linux")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::program::finish;

/// Records each call as one line, with `|` after each argument. Fails while the file `fails` exists.
const STUB: &str = r#"#!/bin/sh
case "$*" in "status --json") echo '{"peers":[]}'; exit ;; up) exit ;; esac
{ printf '%s|' "$@"; echo; } >> calls
[ ! -e fails ]
"#;

const ANSWER: &str = "approve 0123456789abcdef0123456789abcdef";

struct Package {
    place: TempDir,
}

impl Package {
    /// A package whose volume is empty.
    fn new() -> Package {
        let package = Package { place: tempfile::tempdir().expect("a directory") };
        let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packaging/dappnode");
        let source = |name| fs::read_to_string(sources.join(name)).expect("a script");

        // Changing the user needs root, and has its own test.
        let start = source("start")
            .replace(r#"setpriv --reuid "$user" --regid "$user" --clear-groups --no-new-privs"#, "env")
            .replace("\nchown ", "\n: ")
            .replace("/var/lib/phalanx", &package.at("home").display().to_string())
            .replace(
                "/usr/lib/phalanx/dappnode-run-command",
                &package.at("run-command").display().to_string(),
            );
        let scripts = [
            ("start", &*start),
            ("run-command", &source("run-command")),
            ("phalanx", STUB),
            ("sleep", "#!/bin/sh\n"),
        ];
        for (name, text) in scripts {
            fs::write(package.at(name), text).expect("written");
            fs::set_permissions(package.at(name), fs::Permissions::from_mode(0o755)).expect("set");
        }
        fs::create_dir(package.at("home")).expect("made");
        package
    }

    fn with_node() -> Package {
        let package = Package::new();
        package.add_node("started-by = \"up\"\n");
        package
    }

    fn add_node(&self, last_start: &str) {
        fs::create_dir_all(self.at("home/.charon")).expect("made");
        fs::write(self.at("home/.charon/cluster-lock.json"), "{}").expect("written");
        fs::write(self.at("home/.charon/last-start.toml"), last_start).expect("written");
    }

    fn at(&self, name: &str) -> PathBuf {
        self.place.path().join(name)
    }

    /// Starts the package with this text in a field. Returns the calls of `phalanx` other than the node's start, and the log.
    fn start(&self, field: &str, text: &str) -> (Vec<String>, String) {
        let mut start = Command::new("/bin/sh");
        start
            .current_dir(self.place.path())
            .env("PATH", format!("{}:/usr/bin:/bin", self.place.path().display()));
        // The pipe to `cat` stays open until a command in the background has ended too.
        let said = finish(start.env(field, text).args(["-c", "sh start up 2>&1 | cat"])).well();

        let calls = fs::read_to_string(self.at("calls")).unwrap_or_default();
        fs::write(self.at("calls"), "").expect("emptied");
        (calls.lines().map(str::to_owned).collect(), said.stdout)
    }

    fn calls(&self, field: &str, text: &str) -> Vec<String> {
        self.start(field, text).0
    }
}

#[test]
fn a_field_that_failed_is_retried_only_on_request() {
    for (field, text) in [("SUGGESTION_ANSWER", ANSWER), ("COMMAND", "suggest exit --validators 7")] {
        let package = Package::with_node();
        fs::write(package.at("fails"), "").expect("written");
        let (failed, log) = package.start(field, text);
        assert!(failed.len() == 1 && log.contains("' # 2'"), "{failed:?} {log}");

        fs::remove_file(package.at("fails")).expect("removed");
        assert_eq!(package.calls(field, text), [""; 0], "a restart repeats {field}");
        assert_eq!(package.calls(field, &format!(" {text}\n")), [""; 0], "white space is no new request");
        assert_eq!(package.calls(field, &format!("{text} # 2")), failed);
        assert_eq!(package.calls(field, &format!("{text} # 2")), [""; 0]);
    }
}

#[test]
fn a_new_volume_or_an_upgrade_replays_no_field() {
    for (field, text) in [("SUGGESTION_ANSWER", ANSWER), ("COMMAND", "suggest exit --validators 7")] {
        let restored = Package::new();
        assert_eq!(restored.calls(field, text), [""; 0]);
        restored.add_node("started-by = \"up\"\n");
        assert_eq!(restored.calls(field, text), [""; 0], "a restored node replays {field}");

        let upgraded = Package::new();
        upgraded.add_node("# no record of the command\n");
        let (calls, log) = upgraded.start(field, text);
        assert!(calls.is_empty() && log.contains("left over"), "{calls:?} {log}");
        upgraded.add_node("started-by = \"up\"\n");
        assert_eq!(upgraded.calls(field, text), [""; 0]);
        assert_eq!(upgraded.calls(field, &format!("{text} # 2")).len(), 1);
    }
}

#[test]
fn the_command_is_split_into_arguments_and_never_evaluated() {
    let package = Package::with_node();
    let calls =
        package.calls("COMMAND", "phalanx suggest builders https://a.example#a $(touch made) `id` ; * $HOME");
    assert_eq!(calls, ["suggest|builders|https://a.example#a|$(touch|made)|`id`|;|*|$HOME|--yes|"]);
    assert!(!package.at("made").exists());

    assert_eq!(package.calls("COMMAND", "deposit check"), ["deposit|check|"]);
    assert_eq!(package.calls("COMMAND", "keys export a.shares"), ["keys|export|a.shares|"]);
    assert_eq!(package.calls("COMMAND", "status --dismiss"), ["status|--dismiss|"]);
}

#[test]
fn the_command_field_refuses_unnamed_exits_approvals_and_other_commands() {
    let package = Package::with_node();
    let approval = format!("{ANSWER} --yes");
    for text in
        ["suggest exit", "suggest exit --all", "exit sign --all", &approval, "run", "combine", "--help"]
    {
        let (calls, log) = package.start("COMMAND", text);
        assert!(calls.is_empty() && log.contains("THE COMMAND FAILED"), "{text}: {calls:?} {log}");
    }

    let (calls, log) = package.start("COMMAND", &format!("status {}", "x".repeat(9_000)));
    assert!(calls.is_empty() && log.contains("longer than 8,192"), "{log}");
}
