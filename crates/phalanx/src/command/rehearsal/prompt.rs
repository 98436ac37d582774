//! `phalanx rehearsal start`: an interactive prompt at which the user plays one operator of a running cluster.
//!
//! It is not a shell, because a shell reads the user's files and environment variables, which may point to a real node.

use std::fs::{self, File};
use std::io::Write;
use std::net::Ipv4Addr;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use diagnosis::NodeStatus;
use diagnosis::validator_status::Stage;
use error_help::Explanation;
use eth::{LocalForks, ScheduledFork};
use mockchain::Verdict;

use super::line::Line;
use super::others::{self, Others};
use super::process::Process;
use super::scene::{OPERATORS, Scene};
use super::{keyboard, machine, relays, slots, text};
use crate::arguments::RehearsalPace;
use crate::errors::Help;
use crate::terminal;

const PROMPT: &str = "rehearsal> ";
const LOG_LINES: usize = 20;

/// The interval for polling a running command or the keyboard.
const GLANCE: Duration = Duration::from_millis(25);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long to wait for the nodes to start before showing the prompt. If a node is still not ready, the user can find out why with `phalanx
/// status`.
const WARM_UP: Duration = Duration::from_secs(20);

/// Runs `phalanx rehearsal`: starts a local test chain and a four-node cluster, and executes the user's commands until the user quits.
pub(super) fn run(pace: RehearsalPace, forks: Option<LocalForks>) -> anyhow::Result<ExitCode> {
    keyboard::listen()?;
    terminal::say("Starting a local chain and a four-node cluster.")?;
    let (config, measured) = slots::chain_config((Ipv4Addr::LOCALHOST, 0).into(), pace);
    if let Some(measured) = measured {
        terminal::say(&measured.to_string())?;
    }

    let mut config = config.with_forks_ahead();
    config.scenario.forks = forks.unwrap_or(config.scenario.forks);
    config.scenario.builder = true;
    let scene = Scene::new(config)?;
    let mut prompt = Prompt { scene, others: Others::default(), reported: Verdict::default() };
    if prompt.start_all()? {
        let reader = &prompt.scene.machines[0];
        terminal::say(&text::welcome(&reader.home, reader.monitoring, &prompt.scene.chain.spec()))?;
        prompt.serve()?;
    }
    let verdict = prompt.scene.chain.verdict();
    drop(prompt);
    terminal::say(&format!("\n{}\n{}", text::whole(&verdict), text::FAREWELL))?;
    Ok(ExitCode::SUCCESS)
}

struct Prompt {
    others: Others,
    scene: Scene,
    /// The test chain's report on the validators and their duties, as of the last update shown to the user.
    reported: Verdict,
}

impl Prompt {
    /// Runs `phalanx backup` for each simulated operator, and then starts all of the rehearsal's nodes. Returns `false` if interrupted by a
    /// signal.
    fn start_all(&mut self) -> anyhow::Result<bool> {
        // One after the other, because each takes 256 MiB. One that fails is tried again when the node runs.
        for position in 1..self.scene.machines.len() {
            let mut backup = others::back_up(&self.scene.machines[position])?;
            if !self.until(GLANCE, |_| Ok(backup.ended().is_some()))? {
                return Ok(false);
            }
        }
        // These ledgers are new, so the reader need not wait two epochs for the nodes' rollback check.
        self.scene.machines.iter_mut().try_for_each(|machine| machine.start(&["--trust-ledger"]))?;
        let began = Instant::now();
        self.until(POLL_INTERVAL, |prompt| {
            let mut all_work = true;
            for position in 0..OPERATORS {
                let status = prompt.status(position)?;
                all_work &= status.is_some_and(|status| status.verdict.margin.able == OPERATORS);
            }
            Ok(all_work || began.elapsed() > WARM_UP)
        })
    }

    fn serve(&mut self) -> anyhow::Result<()> {
        while let Some(typed) = self.prompt()? {
            let chain: Vec<_> = self.scene.machines.iter().map(|machine| machine.beacon_node).collect();
            match Line::parse(&typed, &chain) {
                Ok(Line::Quit) => break,
                line => {
                    if let Err(error) = line.and_then(|line| self.carry_out(line)) {
                        terminal::say(&crate::errors::lines(&crate::errors::explain(&error)))?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Reads the next line, or returns `None` if the user quits. Messages about events in the test cluster are held until the next prompt,
    /// so that they do not interrupt typing.
    fn prompt(&mut self) -> anyhow::Result<Option<String>> {
        self.print_updates()?;
        let mut output = std::io::stdout();
        write!(output, "\n{PROMPT}")
            .and_then(|()| output.flush())
            .context("cannot write to standard output")?;
        let line = keyboard::read_line()?;
        let is_typed = self.until(GLANCE, |_| Ok(line.is_finished()))?;
        if !is_typed {
            return Ok(None);
        }
        Ok(line.join().ok().flatten())
    }

    fn carry_out(&mut self, line: Line) -> anyhow::Result<()> {
        match line {
            Line::Empty | Line::Quit => Ok(()),
            Line::Help => terminal::say(text::HELP),
            Line::Command { operator, words, output } => self.command(operator, &words, output),
            Line::Start(operator) => {
                let position = self.scene.find(operator)?;
                self.scene.machines[position].start(&[])?;
                let began = Instant::now();
                self.until(POLL_INTERVAL, |prompt| {
                    Ok(prompt.status(position)?.is_some() || began.elapsed() > WARM_UP)
                })?;
                terminal::say(&format!("Node {operator} is running in the background."))
            }
            Line::Stop(operator) => {
                let position = self.scene.find(operator)?;
                let was_running = self.scene.machines[position].node.take().is_some();
                ensure!(was_running, "that node is already stopped; start it with `start {operator}`");
                terminal::say(&format!(
                    "Operator {operator}'s node is stopped. Start it again with `start {operator}`."
                ))
            }
            Line::Log(operator) => {
                let log = self.scene.machines[self.scene.find(operator)?].log();
                terminal::say(&machine::last_lines(&log, LOG_LINES))
            }
            Line::Lose => {
                let reader = &mut self.scene.machines[0];
                ensure!(
                    reader.data().exists(),
                    Explanation::new("your node has already been deleted")
                        .help("restore it with `phalanx restore FILE`")
                );
                reader.node = None;
                fs::remove_dir_all(reader.data()).context("cannot delete your node's data directory")?;
                terminal::say(
                    "Your node and its data directory are gone. Restore them from a backup with `phalanx restore FILE`.",
                )
            }
            Line::Slash(index) => {
                self.scene.runtime.block_on(devnet::rehearsal::slash(self.scene.chain.address(), index))?;
                terminal::say(&format!(
                    "Validator {index} will be slashed in the next block. If it belongs to the cluster, the slashing brake will stop \
                     all nodes from signing. `phalanx status` shows how to release the brake; use `as N phalanx …` to do the same for \
                     the other operators."
                ))
            }
            Line::Wait(epochs) => self.wait_epochs(epochs),
            Line::WaitFor(stage) => self.wait_for(stage),
            Line::Relays => terminal::say(&relays::description()),
            Line::Fork => self.fork(),
        }
    }

    /// Runs a `phalanx` command as `operator`, on that operator's simulated machine, attached to this terminal. If `output` is set, stdout
    /// goes to that file instead.
    fn command(&mut self, operator: u8, words: &[String], output: Option<String>) -> anyhow::Result<()> {
        let machine = &self.scene.machines[self.scene.find(operator)?];
        let mut command = machine.command(words)?;
        if let Some(name) = output {
            command.stdout(
                File::create(machine.home.join(&name)).with_context(|| format!("cannot write {name}"))?,
            );
        }
        let mut process = Process::start(&mut command)?;
        // The command gets Ctrl-C too, and decides itself when it ends.
        while !keyboard::is_ended() && !self.until(GLANCE, |_| Ok(process.ended().is_some()))? {}
        match process.ended().and_then(|status| status.code()) {
            Some(code @ 1..) => terminal::say(&format!("(exit code {code})")),
            _ => Ok(()),
        }
    }

    fn wait_epochs(&mut self, epochs: u8) -> anyhow::Result<()> {
        let slots = u64::from(epochs) * self.scene.chain.spec().slots_per_epoch;
        let end = self.scene.chain.verdict().counted_until_slot + slots;
        self.wait(|verdict| Ok(verdict.counted_until_slot >= end)).map(drop)
    }

    fn wait_for(&mut self, stage: Stage) -> anyhow::Result<()> {
        let has_come = |verdict: &Verdict| {
            let stages = text::stages(verdict);
            let (least, _) = stages
                .first()
                .context("no validator has been funded yet")
                .help("`phalanx deposit check` shows what to deposit")?;
            Ok(*least >= stage)
        };
        self.wait(has_come).map(drop)
    }

    /// Reschedules the local test chain's next fork to an earlier epoch, and waits until that epoch begins.
    fn fork(&mut self) -> anyhow::Result<()> {
        let chain = &self.scene.chain;
        let Some(ScheduledFork { fork, epoch, .. }) = chain.hasten_next_fork() else {
            ensure!(
                chain.spec().fork_at(eth::Epoch(self.reported.epoch)) != eth::Fork::Heze,
                Explanation::new("the next fork is Izar, which exits every validator without a post-quantum key")
                    .help("Make keys with `phalanx suggest pq-keys --dealer --size test-network`, and follow `phalanx pq-keys`")
            );
            bail!(
                Explanation::new("no further fork is scheduled")
                    .help("To go through the forks again, `quit` and start a new rehearsal")
            );
        };

        let spec = chain.spec();
        let left_ns = spec.slot_start_ns(spec.first_slot(epoch)) - chain.now_ns();
        terminal::say(&text::fork_is_near(fork, epoch, Duration::from_nanos(left_ns.max(0).unsigned_abs())))?;
        if self.wait(|verdict| Ok(verdict.epoch >= epoch.0))? {
            terminal::say(&text::fork_has_begun(fork, &self.reported))?;
        }
        Ok(())
    }

    /// Prints events in the test cluster until the predicate `has_come` returns true. The predicate is polled with the latest `Verdict`,
    /// the simulated chain's record of the validators' states and duties. Returns `false` if interrupted by a signal.
    fn wait(&mut self, has_come: impl Fn(&Verdict) -> anyhow::Result<bool>) -> anyhow::Result<bool> {
        terminal::say("Press Ctrl-C to stop waiting.")?;
        self.until(POLL_INTERVAL, |prompt| {
            prompt.print_updates()?;
            has_come(&prompt.reported)
        })
    }

    /// Returns the status of a node that was just started, or `None` if it is not responding yet.
    fn status(&mut self, position: usize) -> anyhow::Result<Option<NodeStatus>> {
        let machine = &mut self.scene.machines[position];
        if machine.node.as_mut().is_none_or(|node| node.ended().is_some()) {
            bail!("a node failed to start. Last log line: {}", machine::last_lines(&machine.log(), 1));
        }
        Ok(self.scene.runtime.block_on(setup::monitoring::fetch_status(machine.monitoring)).ok())
    }

    /// Polls `holds` until it returns true, sleeping for `delay` between polls. Meanwhile, lets the test cluster's simulated operators act,
    /// for example to approve changes. Returns `false` if interrupted by a signal.
    fn until(
        &mut self,
        delay: Duration,
        mut holds: impl FnMut(&mut Prompt) -> anyhow::Result<bool>,
    ) -> anyhow::Result<bool> {
        loop {
            // In this order, the Ctrl-C that has ended a command is used up.
            let has_come = holds(self)?;
            if keyboard::take_interrupt() || keyboard::is_ended() {
                return Ok(false);
            }
            if has_come {
                return Ok(true);
            }
            self.others.play(&mut self.scene)?;
            self.others.calls.drain(..).try_for_each(|call| terminal::say(&format!("\n* {call}")))?;
            std::thread::sleep(delay);
        }
    }

    fn print_updates(&mut self) -> anyhow::Result<()> {
        let mut verdict = self.scene.chain.verdict();
        verdict.epochs.retain(|epoch| epoch.duties.values().any(|tally| tally.missed > 0));
        let of_chain = text::updates(&self.reported, &verdict, self.scene.chain.spec().slots_per_epoch);
        self.reported = verdict;
        let mut updates = self.others.updates.drain(..).chain(of_chain);
        updates.try_for_each(|line| terminal::say(&format!("* {}", terminal::one_line(&line))))
    }
}
