//! Simulates the operators other than the user in the local test cluster of `phalanx rehearsal`. They run the same commands as people
//! would. Each has a simulated machine, which is a separate directory and set of ports on this computer.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::{Duration, Instant};

use anyhow::Context;
use setup::joining::{PendingInvitation, fingerprint};
use store::clock::unix_now;
use threshold_xmss::Stage;

use super::machine::{self, Machine};
use super::process::Process;
use super::scene::Scene;

/// How often the simulated operators check their nodes' files for suggested cluster changes to approve. Each check verifies the signatures
/// of all those changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The backoff after a simulated operator's command fails. The cause is usually transient, such as a conflict with another pending cluster
/// change.
const RETRY: Duration = Duration::from_secs(5);

const ERRAND_LOG: &str = "command.log";
const PASSPHRASE: &str = "passphrase";

struct Errand {
    process: Process,
    /// What the simulated operator is trying to do, such as "make a backup". It completes the message "anna failed to …".
    purpose: String,
    /// The message shown to the user when the command succeeds.
    success: Option<String>,
}

/// A simulated operator in the local test cluster: the command that it is running, and its retry state after failures.
#[derive(Default)]
struct Operator {
    errand: Option<Errand>,
    rests_until: Option<Instant>,
    failures: u32,
}

#[derive(Default)]
pub(super) struct Others {
    /// The simulated operators, keyed by their index in `Scene::machines`.
    operators: BTreeMap<usize, Operator>,
    /// The invitations to join the test cluster that have already been handled. Each new invitation starts one more simulated operator, who
    /// joins with it.
    invitations: BTreeSet<String>,
    looked_at: Option<Instant>,
    /// Messages about the simulated operators that have not been shown to the user yet, such as that one approved a change or that its node
    /// stopped.
    pub(super) updates: Vec<String>,
    /// Messages that simulate phone calls to the user. When a real operator joins a cluster, they read out a verification code, so that the
    /// others can check that they see the same code. Each message does that for a simulated operator.
    ///
    /// Show these messages immediately, because the user may already be at the prompt that asks for the code.
    pub(super) calls: Vec<String>,
}

impl Others {
    /// Lets each simulated operator take its next action, such as approving a cluster change or making a backup. Does not block, so call it
    /// repeatedly.
    pub(super) fn play(&mut self, scene: &mut Scene) -> anyhow::Result<()> {
        if self.looked_at.is_some_and(|then| then.elapsed() < POLL_INTERVAL) {
            return Ok(());
        }
        self.looked_at = Some(Instant::now());
        for (position, machine) in scene.machines.iter_mut().enumerate() {
            self.detect_exit(machine)?;
            if position > 0 {
                self.updates.extend(self.operators.entry(position).or_default().act(machine)?);
            }
        }
        let invitations: Vec<String> = scene.machines.iter().filter_map(invitation).collect();
        for line in invitations.into_iter().filter(|line| self.invitations.insert(line.clone())) {
            let newcomer = scene.add_machine()?;
            newcomer.joining.push(line);
            newcomer.start(&[])?;
        }
        Ok(())
    }

    fn detect_exit(&mut self, machine: &mut Machine) -> anyhow::Result<()> {
        if machine.node.take_if(|node| node.ended().is_some()).is_none() {
            return Ok(());
        }
        // Without a terminal, a newcomer's node ends with the number that it wants confirmed.
        let last_words = machine::last_lines(&machine.log(), 5);
        if let Some(number) = number_in(&last_words)
            && machine.joining.len() == 1
        {
            self.calls.push(format!(
                "{} calls and reads out this verification code: {}",
                machine.nickname,
                number.replace('-', " ")
            ));
            machine.joining.push(format!("--accept-terms={number}"));
            return machine.start(&[]);
        }
        let last = devnet::child_log::last_message(&last_words);
        self.updates.push(format!("Node \"{}\" has stopped: {last}", machine.nickname));
        Ok(())
    }
}

impl Operator {
    /// Polls this simulated operator: starts its next command if it is idle, or checks whether its current command has finished. Returns
    /// any message for the user. An operator whose node is stopped starts no commands.
    fn act(&mut self, machine: &Machine) -> anyhow::Result<Option<String>> {
        let Some(errand) = &mut self.errand else {
            if machine.node.is_some() && self.rests_until.is_none_or(|end| end <= Instant::now()) {
                self.errand = next_errand(machine)?;
                if self.errand.is_none() {
                    self.failures = 0;
                }
            }
            return Ok(None);
        };
        let Some(status) = errand.process.ended() else { return Ok(None) };
        let updates = if status.success() {
            self.failures = 0;
            errand.success.take()
        } else {
            self.rests_until = Some(Instant::now() + RETRY);
            let why = machine::last_lines(&machine.home.join(ERRAND_LOG), 1);
            self.failures += 1;
            // A single failure is not worth reporting: the others may have completed the suggestion in the meantime.
            if self.failures == 2 {
                Some(format!("{} failed to {} and will keep trying: {why}", machine.nickname, errand.purpose))
            } else {
                None
            }
        };
        self.errand = None;
        Ok(updates)
    }
}

/// Starts the next task of the simulated operator whose node is `machine`, if there is one: approving a proposed cluster change,
/// confirming a verification code, or making a backup.
fn next_errand(machine: &Machine) -> anyhow::Result<Option<Errand>> {
    let Some((lock, stored)) = machine.membership() else { return Ok(None) };
    let pool = &stored.pool;
    let log = machine.home.join(ERRAND_LOG);
    if let Some(entry) = pool.entries().into_iter().find(|entry| pool.waits_for_me(entry, unix_now())) {
        let mut command = machine.command(&["approve", &entry.id.hex(), "--yes"])?;
        if !entry.content().newcomers(&lock).is_empty() {
            command.args(["--number", &fingerprint(&entry.id.0)]);
        }
        return Ok(Some(Errand {
            process: machine::in_background(command, &log)?,
            purpose: format!("approve {}", entry.id),
            success: Some(format!("{} approved {}.", machine.nickname, entry.id)),
        }));
    }
    let mut lacks_pq_backup = false;
    for (directory, record) in store::pq_keys::records(&machine.data_directory()).unwrap_or_default() {
        let Some(progress) = directory.progress() else { continue };
        if let Some(code) = record.unconfirmed_code().filter(|_| progress.stage == Stage::Unconfirmed) {
            return Ok(Some(Errand {
                process: machine::in_background(
                    machine.command(&["pq-keys", "confirm", &code.to_string()])?,
                    &log,
                )?,
                purpose: "confirm the verification code".to_owned(),
                success: Some(format!(
                    "{} calls and reads out this verification code: {code}",
                    machine.nickname
                )),
            }));
        }
        lacks_pq_backup |=
            progress.stage == Stage::Complete && progress.without_backup.contains(&pool.me().0);
    }

    if store::backups::has_shares(&machine.data_directory(), lock.lock_hash) && !lacks_pq_backup {
        return Ok(None);
    }
    Ok(Some(Errand { process: back_up(machine)?, purpose: "make a backup".to_owned(), success: None }))
}

/// Starts `phalanx backup` in the background for one of the other operators in the local test cluster. They need backups too, because the
/// user's node advises against depositing until every operator has one.
pub(super) fn back_up(machine: &Machine) -> anyhow::Result<Process> {
    let file = machine.home.join(PASSPHRASE);
    fs::write(&file, "only for a rehearsal").with_context(|| format!("cannot write {}", file.display()))?;
    let command = machine.command(&["backup", "--password-file", PASSPHRASE])?;
    machine::in_background(command, &machine.home.join(ERRAND_LOG))
}

fn invitation(machine: &Machine) -> Option<String> {
    PendingInvitation::unused(&machine.membership()?.1)?.line
}

/// Extracts the verification code (the "number"), a fingerprint of the cluster configuration that operators compare to check that they all
/// see the same one. `log` is the output of `phalanx up`, which prints the code in a hint to rerun with `--accept-terms CODE`.
fn number_in(log: &str) -> Option<&str> {
    let after = log.split("--accept-terms ").skip(1);
    let mut numbers = after.filter_map(|rest| rest.split(|c: char| !c.is_ascii_digit() && c != '-').next());
    numbers.find(|number| !number.is_empty())
}
