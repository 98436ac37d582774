//! A reader at the prompt of `phalanx rehearsal start`.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::process::Child;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::dialogues::assert_dialogue;
use crate::documents::{block_lines, document};
use crate::pace::{choose_slot_ms, step_limit};
use crate::process::wait_until;
use crate::program::{self, phalanx};
use crate::terminal;

const PROMPT: &str = "\nrehearsal> ";
const CONTROL_C: &str = "\u{3}";

/// The commands of the rehearsal whose dialogue another page shows.
const DIALOGUES: [(&str, &str); 5] = [
    ("backup.md", "phalanx backup my.backup"),
    ("backup.md", "phalanx restore my.backup"),
    ("deposit.md", "phalanx deposit check"),
    ("changing-clusters.md", "phalanx suggest fee-recipient 0x2222222222222222222222222222222222222222"),
    ("exit.md", "phalanx suggest exit --all"),
];

struct Reader {
    child: Child,
    terminal: File,
    output: Receiver<Vec<u8>>,
    screen: Vec<u8>,
    temporary: TempDir,
    /// Where the reader has typed the command, with the settings of a real node.
    own: TempDir,
}

impl Reader {
    /// Types the command that starts the rehearsal, and does not wait. Its slots last `reference_ms` on the reference machine.
    fn begin(command: &str, reference_ms: u64) -> Reader {
        let command = format!("{command} --slot-ms {}", choose_slot_ms(reference_ms));
        let [temporary, own] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        // Any command that read one of these would fail.
        fs::write(own.path().join("phalanx.toml"), "no settings").expect("written");
        let mut program = phalanx();
        program.args(command.split(' ').skip(1)).current_dir(&own).env("TMPDIR", temporary.path());
        program.env("PHALANX_DATA_DIR", own.path()).env("CHARON_LOCK_FILE", own.path().join("lock"));
        let (child, terminal) = terminal::start(program);
        let (mut side, (sender, output)) = (terminal.try_clone().expect("a copy"), channel());
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(length @ 1..) = side.read(&mut bytes) {
                sender.send(bytes[..length].to_vec()).ok();
            }
        });
        Reader { child, terminal, output, screen: Vec::new(), temporary, own }
    }

    fn start(command: &str, reference_ms: u64) -> Reader {
        let mut reader = Reader::begin(command, reference_ms);
        reader.read_until(PROMPT);
        reader
    }

    fn press(&mut self, keys: &str) {
        self.terminal.write_all(keys.as_bytes()).expect("typed");
    }

    fn shown_since(&self, position: usize) -> String {
        String::from_utf8_lossy(&self.screen[position..]).replace('\r', "")
    }

    /// Replies yes to every prompt until `text` appears, and returns the output.
    #[track_caller]
    fn read_until(&mut self, text: &str) -> String {
        let (before, until) = (self.screen.len(), Instant::now() + 2 * step_limit());
        loop {
            let Ok(bytes) = self.output.recv_timeout(until.saturating_duration_since(Instant::now())) else {
                panic!("{text:?} never came:\n{}", self.shown_since(0));
            };
            self.screen.extend(bytes);
            let shown = self.shown_since(before);
            if shown.contains(text) {
                return shown;
            }
            let prompt = shown.rsplit('\n').next().filter(|last| last.ends_with(": "));
            if prompt.is_some() && !self.echoes() {
                self.press("a sample, and no secret\n");
            } else if let Some(word) = prompt.and_then(|prompt| prompt.split('"').nth(1)) {
                self.press(&format!("{word}\n"));
            }
        }
    }

    /// Returns true if terminal echo is on. It is off during a passphrase prompt.
    fn echoes(&self) -> bool {
        // SAFETY: the structure consists of numbers, and the call writes one of its kind.
        unsafe {
            let mut mode: libc::termios = std::mem::zeroed();
            assert_eq!(libc::tcgetattr(self.terminal.as_raw_fd(), &raw mut mode), 0);
            mode.c_lflag & libc::ECHO != 0
        }
    }

    #[track_caller]
    fn enter(&mut self, line: &str) -> String {
        self.press(&format!("{line}\n"));
        self.read_until(PROMPT)
    }

    /// Re-enters the line until `is_wanted` accepts its output, as a user would after a "too early" message.
    #[track_caller]
    fn repeat(&mut self, line: &str, is_wanted: impl Fn(&Reader, &str) -> bool) -> String {
        let until = Instant::now() + step_limit();
        loop {
            let shown = self.enter(line);
            if is_wanted(self, &shown) {
                return shown;
            }
            assert!(Instant::now() < until, "`{line}` never worked:\n{}", self.shown_since(0));
            // Each try starts a process, and the nodes need the processors.
            std::thread::sleep(Duration::from_millis(500));
        }
    }

    #[track_caller]
    fn succeed(&mut self, line: &str) -> String {
        self.repeat(line, |_, shown| !shown.contains("\n(exit code ") && !shown.contains("\nerror: "))
    }

    /// Waits until a command's JSON fulfils the condition.
    #[track_caller]
    fn see(&mut self, command: &str, holds: impl Fn(&Value) -> bool) {
        self.repeat(&format!("phalanx {command} --json > seen.json"), |reader, _| {
            let seen = fs::read(reader.home().join("seen.json")).expect("it is there");
            serde_json::from_slice(&seen).is_ok_and(|seen| holds(&seen))
        });
    }

    fn home(&self) -> PathBuf {
        let rehearsal = fs::read_dir(&self.temporary).expect("a directory").flatten().next();
        rehearsal.expect("the rehearsal has a directory").path().join("you")
    }

    fn processes(&self) -> Vec<u32> {
        let all = fs::read_dir("/proc").expect("a directory").flatten();
        let ids = all.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        ids.filter(|id| living_parent(*id) == Some(self.child.id())).collect()
    }

    /// Ends the rehearsal in some way, and waits until all its processes are gone. Returns its exit code.
    fn leave(&mut self, how: impl FnOnce(&mut Reader)) -> Option<i32> {
        let processes = self.processes();
        assert!(!processes.is_empty());
        how(self);
        wait_until(|| self.child.try_wait().expect("it can be asked").is_some());
        wait_until(|| processes.iter().all(|id| living_parent(*id).is_none()));
        assert_eq!(fs::read_dir(&self.own).expect("a directory").count(), 1);
        self.child.wait().expect("it has ended").code()
    }

    fn has_left_files(&self) -> bool {
        fs::read_dir(&self.temporary).expect("a directory").next().is_some()
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// The parent of a process, unless the process has ended.
fn living_parent(id: u32) -> Option<u32> {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    fields.next().filter(|state| *state != "Z").and(fields.next()?.parse().ok())
}

#[test]
#[ignore = "waits for slots"]
fn the_commands_of_the_page_lead_from_the_deposit_to_the_exit() {
    let page = document("rehearsal.md");
    let lines = block_lines(&page);
    let [start, steps @ .., quit] = &lines[..] else { panic!("the page has no commands") };
    let mut reader = Reader::start(start, 1_500);
    for step in steps {
        if step.starts_with("phalanx deposit check") {
            let has_backup = |peer: &Value| peer["has_backup"] == true;
            reader.see("status", |status| {
                status["peers"].as_array().is_some_and(|peers| peers.iter().all(has_backup))
            });
        }
        let shown = reader.succeed(step);
        let command = step.split('#').next().unwrap_or_default().trim();
        if let Some((page, _)) = DIALOGUES.iter().find(|(_, shown)| *shown == command) {
            let output = shown.split_once('\n').map_or("", |(_, output)| output);
            assert_dialogue(page, command, output.trim_end_matches(PROMPT));
        }
        let operators = |count: u64| move |status: &Value| status["verdict"]["margin"]["able"] == count;
        match command {
            "phalanx deposit check" => {
                let printed = shown.split("phalanx rehearsal deposit ").nth(1).expect("a payment is advised");
                let printed = printed.split(['`', '\n']).next().unwrap_or_default();
                let (file, address) = printed.split_once(" --address ").expect("the chain's address");
                assert!(page.contains(&format!("phalanx rehearsal deposit {file}\n")), "{printed}");
                reader.succeed(&format!("phalanx rehearsal verdict --address {address}"));
            }
            "wait active" => {
                reader.see("validators", |seen| seen["validators"][0]["stage"] == "active");
                assert_dialogue("deposit.md", "phalanx validators", &reader.succeed("phalanx validators"));
            }
            "phalanx rehearsal send compound.json" => {
                reader.see("validators", |seen| seen["validators"][0]["credentials"] == "compounding")
            }
            "stop 2" => reader.see("status", operators(3)),
            "start 2" | "phalanx up" => reader.see("status", operators(4)),
            "lose" => assert!(!reader.home().join(".charon").exists()),
            _ => {}
        }
    }
    reader.see("validators", |seen| {
        let validator = &seen["validators"][0];
        validator["stage"] == "withdrawn" && validator["fee_recipient"] == format!("0x{}", "22".repeat(20))
    });
    reader.see("rehearsal verdict", |verdict| {
        verdict["stages"] == json!({ "withdrawn": 1 })
            && verdict["slashable"] == 0
            && verdict["duties"]["done"].as_u64() > Some(0)
            && verdict["exits"][0]["withdrawn_gwei"].as_u64() > Some(31_000_000_000)
    });
    assert_eq!(reader.leave(|reader| reader.press(&format!("{quit}\n"))), Some(0));
    assert!(!reader.has_left_files());
}

#[test]
#[ignore = "waits for slots"]
fn the_commands_of_the_page_on_gloas_cross_the_fork_and_distinguish_the_relays() {
    let page = document("gloas.md");
    let (_, rehearsal) = page.split_once("\n## Rehearse").expect("the page has that section");
    let lines = block_lines(rehearsal.split("\n## ").next().unwrap_or_default());
    let [start, steps @ .., quit] = &lines[..] else { panic!("the section has no commands") };
    // Blocks have to be in time, and the nodes check payments only in the time that their duties leave.
    let mut reader = Reader::start(start, 2_500);
    for step in steps {
        let command = step.split(" #").next().unwrap_or_default().trim();
        if command == "phalanx report" {
            reader.see("report", distinguishes_relays);
        }
        // Both also assess the machine, so their exit codes depend on its load.
        let is_final = ["phalanx check", "phalanx status"].contains(&command);
        let shown = if is_final { reader.enter(step) } else { reader.succeed(step) };
        if page.contains(&format!("```console\n$ {command}\n")) {
            assert_dialogue("gloas.md", command, &shown);
        }
        if command.starts_with("phalanx suggest") {
            reader.see("changes", |changes| {
                changes.as_array().is_some_and(|all| all.iter().all(|change| change["state"] == "done"))
            });
        }
    }
    let list = program::json(&reader.home().join(".charon").join(store::names::BUILDERS));
    assert_eq!(list["builders"].as_array().map(Vec::len), Some(2), "{list}");
    assert!(reader.succeed("fork").contains("Heze is active"));
    assert!(reader.enter("fork").contains("error: the next fork is Izar, which exits"));
    reader.see("rehearsal verdict", |verdict| verdict["slashable"] == 0);
    assert_eq!(reader.leave(|reader| reader.press(&format!("{quit}\n"))), Some(0));
}

fn distinguishes_relays(report: &Value) -> bool {
    let fees = report["fees"].as_array().expect("a list");
    let found: Vec<Value> = fees
        .iter()
        .map(|fee| json!([fee["builder"], fee["outcome"], fee["evidence"], fee["paid_gwei"]]))
        .collect();
    let expected = [
        json!(["relay-a.example", "paid", "bid", 50_000_000]),
        json!(["relay-b.example", "paid", "receipt", 60_000_000]),
        json!(["relay-c.example", "underpaid", "balance", 8_000_000]),
    ];
    expected.iter().all(|fee| found.contains(fee))
}

#[test]
#[ignore = "waits for slots"]
fn a_played_newcomer_joins_and_no_process_outlives_a_kill() {
    let mut reader = Reader::start("phalanx rehearsal start", 4_000);
    assert_dialogue("rehearsal.md", "phalanx rehearsal start", &reader.shown_since(0));
    reader.see("status", |status| {
        let exposure = &status["beacon_nodes"]["exposure"];
        exposure["harm"] == "nothing" && exposure["unknown"] == json!([])
    });
    for (line, help) in [
        ("wait active", "no validator has been funded"),
        ("start 1", "is already running"),
        ("stop 4", "there is no operator 4"),
        ("phalanx status --data-dir ..", "To protect real nodes"),
        ("phalanx stauts", "(exit code 2)"),
    ] {
        assert!(reader.enter(line).contains(help), "{}", reader.shown_since(0));
    }
    reader.press("wait\n");
    reader.read_until("Press Ctrl-C to stop waiting.");
    reader.press(CONTROL_C);
    reader.read_until(PROMPT);

    reader.succeed("as 1 phalanx suggest replace-operator 3 --no-wait");
    reader.see("changes", |changes| changes[0]["missing"] == json!([0]));
    let suggestion = program::json(&reader.home().join("seen.json"))[0].take();
    let call = format!(
        "newcomer1 calls and reads out this verification code: {}",
        suggestion["number"].as_str().expect("text")
    );
    reader.repeat("", |reader, _| reader.shown_since(0).contains(&call));
    reader.succeed("phalanx approve");
    reader.see("changes", |changes| changes[0]["state"] == "done");

    // A node that somebody has brought from elsewhere.
    reader.succeed("lose");
    assert!(reader.enter("phalanx up").contains("phalanx restore"));
    fs::rename(program::node_directory().keep(), reader.home().join(".charon")).expect("moved");
    assert!(reader.enter("phalanx up").contains("must not run here"));

    assert_eq!(reader.leave(|reader| reader.child.kill().expect("it runs")), None);
}

#[test]
#[ignore = "waits for slots"]
fn ctrl_c_and_sigterm_leave_no_process_and_no_file() {
    let mut reader = Reader::start("phalanx rehearsal start", 4_000);
    assert_eq!(reader.leave(|reader| reader.press(CONTROL_C)), Some(0));
    assert!(!reader.has_left_files());

    // This one is still making its cluster.
    let mut reader = Reader::begin("phalanx rehearsal start", 4_000);
    wait_until(|| reader.has_left_files());
    // SAFETY: the call touches no memory.
    assert_eq!(unsafe { libc::kill(reader.child.id() as libc::pid_t, libc::SIGTERM) }, 0);
    reader.read_until("Rehearsal finished");
    assert!(reader.child.wait().expect("it ends").success() && !reader.has_left_files());
}
