//! Gives commands access to *suggestions*, the cluster changes that operators have proposed for approval. They are stored in the node's
//! files.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use cluster::Roster;
use cluster::builders::BuilderList;
use cluster::{Lock, NodeKey, OperatorName};
use error_help::Explanation;
use reconfiguration::{Content, Entry, InEffect, State, SuggestionPool};
use store::changes::{Claim, StoredPool};
use store::clock::unix_now;
use store::cluster_files;
use store::ledger_control::LedgerControl;
use tokio::runtime::Runtime;

use crate::arguments::values::Operator;
use crate::arguments::{Chosen, NodeFiles, RunningNode};
use crate::command::fee_recipient::registrations_in_effect;
use crate::environment::runtime;
use crate::errors::Busy;
use crate::terminal;

/// How long a command such as `phalanx approve` waits for another operator's suggested cluster change to reach this node.
const ARRIVAL: Duration = Duration::from_secs(5);

/// The timeout for fetching the operators' nicknames from the running node. Commands also work without them.
const NAMES: Duration = Duration::from_secs(3);

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The minimum number of leading hex digits that the operator must give of the ID of a suggested cluster change. The first number is for
/// interactive use, where the change is then displayed for review. The second is for scripts.
const DIGITS: (usize, usize) = (4, 8);

const NOT_RUNNING: &str =
    "Your node is not running, so it cannot send or receive suggestions and approvals. Start the node";

/// Reads the builder list and the builder registrations that are currently in effect from the node's files. They show whether a suggested
/// change has become obsolete.
///
/// The result's `leaving` field stays empty, because only the running node knows which validators are exiting.
fn in_effect(node: &NodeFiles, pool: &SuggestionPool) -> InEffect {
    let builders = store::builders::read(&node.data(), &pool.lock().definition);
    let mut in_effect = InEffect { builders, ..InEffect::default() };

    // Verifying the registrations takes seconds in a large cluster. A damaged file is reported by the command that would sign.
    let mut entries = pool.entries().into_iter();
    if entries.any(|entry| {
        matches!(entry.content(), Content::Fees { .. })
            && matches!(entry.state(unix_now()), State::Open | State::Agreed)
    }) {
        in_effect.registrations = registrations_in_effect(node, pool.lock()).unwrap_or_default();
    }
    in_effect
}

/// What a command such as `phalanx approve` loads from a node's files: the cluster lock, the node's identity key, and the cluster changes
/// that operators have suggested.
pub(super) struct PendingChanges<'a> {
    pub(super) node: &'a NodeFiles,
    pub(super) lock: Arc<Lock>,
    pub(super) key: NodeKey,
    pub(super) stored: StoredPool,
    pub(super) runtime: Runtime,
    roster: OnceLock<Roster>,
}

impl<'a> PendingChanges<'a> {
    pub(super) fn open(node: &'a NodeFiles) -> anyhow::Result<PendingChanges<'a>> {
        let lock = Arc::new(node.lock()?);
        let key = cluster_files::load_key(&node.private_key_file)?;
        ensure!(!node.data().node_state().has_left(lock.lock_hash), "this node has left the cluster");

        let mut stored = StoredPool::open(&node.data(), Arc::clone(&lock), key.clone(), unix_now())?;
        // The node closes these too, but it may be stopped, or a second behind.
        for id in stored.pool.overtaken(|| in_effect(node, &stored.pool), unix_now()) {
            stored.pool.note_overtaken(id);
        }
        Ok(PendingChanges { node, lock, key, stored, runtime: runtime()?, roster: OnceLock::new() })
    }

    pub(super) fn pool(&self) -> &SuggestionPool {
        &self.stored.pool
    }

    pub(super) fn builders(&self) -> BuilderList {
        store::builders::read(&self.node.data(), &self.lock.definition)
    }

    pub(super) fn ledger(&self) -> LedgerControl {
        let data = self.node.data();
        let lock_hash = self.lock.lock_hash;
        LedgerControl { data, lock_hash, clock: None, is_node_stopped: false }
    }

    pub(super) fn is_node_running(&self) -> bool {
        self.runtime.block_on(self.ledger().is_node_running())
    }

    /// Fetches the operators' names from the running node, since only it knows the nicknames. Empty if the node does not respond.
    pub(super) fn roster(&self, running: &RunningNode) -> &Roster {
        self.roster.get_or_init(|| self.status(running).map(|status| status.roster()).unwrap_or_default())
    }

    /// Returns what [`PendingChanges::roster`] has fetched, if anything.
    pub(super) fn known_roster(&self) -> Roster {
        self.roster.get().cloned().unwrap_or_default()
    }

    /// Fetches the node's status. Returns `None` if the node is not running with this cluster lock, or does not respond.
    pub(super) fn status(&self, running: &RunningNode) -> Option<diagnosis::NodeStatus> {
        if !self.is_node_running() {
            return None;
        }
        let requested = async {
            tokio::time::timeout(NAMES, setup::monitoring::fetch_status(running.monitoring_address)).await
        };
        let status: diagnosis::NodeStatus = self.runtime.block_on(requested).ok()?.ok()?;
        status.runs_lock(self.lock.lock_hash).then_some(status)
    }

    pub(super) fn numbers<'b>(
        &self,
        named: impl IntoIterator<Item = &'b Operator>,
        running: &RunningNode,
        is_unattended: bool,
    ) -> anyhow::Result<Vec<u8>> {
        let by_keys = net::peers::names(&self.lock.operators()?, &[]);
        let number = |operator: &Operator| match operator {
            Operator::Number(number) => Ok(*number),
            // A node can claim another's nickname, which only a person reviewing the screen would spot.
            Operator::Name(name) if is_unattended => number_of(name, &by_keys, &Roster::default()),
            Operator::Name(name) => number_of(name, &by_keys, self.roster(running)),
        };
        let mut numbers = Vec::new();
        for operator in named {
            let number = number(operator)?;
            // A pasted `operator 2 (anna, iron-horse)` parses as a list of two. A repeated number is kept, so that the suggestion pool
            // rejects it.
            if matches!(operator, Operator::Number(_)) || numbers.last() != Some(&number) {
                numbers.push(number);
            }
        }
        Ok(numbers)
    }

    /// Returns the reason why the node is not currently handling suggested cluster changes, such as that it is not running. Returns `None`
    /// if it is handling them.
    pub(super) fn absence(&self) -> Option<String> {
        if self.is_node_running() {
            return None;
        }
        Some(before_first_epoch(self.node).unwrap_or_else(|| NOT_RUNNING.to_owned()))
    }

    pub(super) fn warn_unless_running(&self) {
        if let Some(why) = self.absence() {
            crate::terminal::warning(&why);
        }
    }

    /// Fails if a completed cluster change has already produced a new cluster lock, which will replace the one that the node has now.
    /// Operators cannot suggest or approve further changes until the nodes use the new lock.
    pub(super) fn require_current_lock(&self) -> anyhow::Result<()> {
        let is_made =
            |entry: &&Entry| entry.content().changes_lock() && entry.state(unix_now()) == State::Done;
        let Some(made) = self.pool().entries().into_iter().find(is_made) else { return Ok(()) };
        bail!(Busy(
            Explanation::new(format!("suggestion {} produced a new cluster lock, which cancels all other suggestions", made.id))
                .help("Suggest the change once the nodes are running the new cluster lock. `phalanx status` shows when that will be")
        ))
    }

    /// Fails if it is too late to suggest or approve the cluster change `content`, because the node's cluster lock is about to be replaced.
    /// Once a change has produced a new lock, all remaining changes under the current lock are cancelled.
    ///
    /// A change that publishes voluntary exits always passes, because an exit is valid whether old or new key shares sign it.
    pub(super) fn require_current_lock_for(&self, content: &Content) -> anyhow::Result<()> {
        if content.publishes_exits() { Ok(()) } else { self.require_current_lock() }
    }

    /// Locks the directory of suggestions, so that the running node cannot act on them while the `Claim` is held. Then reloads the
    /// suggestions, because they may have changed while the operator was at the prompt, possibly for hours.
    pub(super) fn claim(&mut self) -> anyhow::Result<Claim> {
        ensure!(
            self.node.lock()?.lock_hash == self.lock.lock_hash,
            "nothing was changed: the cluster lock has just been replaced, which cancels all suggestions for the previous one"
        );
        Ok(self.stored.claim(unix_now())?)
    }

    /// Returns the suggested cluster change with the ID in `chosen`. Without an ID, returns the only one for which `fits` is true. `none`
    /// is the error message if there is no match.
    pub(super) fn choose(
        &mut self,
        chosen: &Chosen,
        fits: impl Fn(&SuggestionPool, &Entry) -> bool,
        none: &str,
    ) -> anyhow::Result<Entry> {
        ensure!(
            !chosen.yes || chosen.id.is_some(),
            "--yes requires a suggestion ID, so that it cannot apply to the wrong suggestion. `phalanx changes` lists the IDs"
        );
        let prefix = chosen.id.as_deref().map(|id| prefix(id, chosen.yes)).transpose()?;
        let absence = self.absence();
        let until = Instant::now() + if absence.is_none() { ARRIVAL } else { Duration::ZERO };
        loop {
            let mut found = self.pool().entries();
            found.retain(|entry| match &prefix {
                Some(prefix) => entry.id.hex().starts_with(prefix),
                None => fits(self.pool(), entry),
            });
            match (&found[..], &prefix) {
                ([only], _) => return Ok((*only).clone()),
                ([], _) if Instant::now() < until => std::thread::sleep(POLL_INTERVAL),
                ([], _) => {
                    let unknown = prefix.map(|prefix| format!("suggestion {prefix} not found on this node"));
                    let help = absence.as_deref().unwrap_or("`phalanx changes` lists all suggestions");
                    bail!(Explanation::new(unknown.as_deref().unwrap_or(none)).help(help));
                }
                (several, _) => {
                    terminal::say(&super::screen::table(self.pool(), several, &self.known_roster()))?;
                    bail!(
                        Explanation::new(format!("{} suggestions match", several.len()))
                            .help("specify one by its ID")
                    );
                }
            }
            self.stored.refresh(unix_now())?;
        }
    }
}

/// Returns the 0-based position in the cluster lock of the operator called `name`. Fails unless exactly one operator matches.
///
/// Two lists are searched, both indexed by that position. `by_keys` holds each operator's generated name, which is derived from the node
/// key. `roster` has the names that the running node reports.
fn number_of(name: &str, by_keys: &[String], roster: &Roster) -> anyhow::Result<u8> {
    let full_name = |number: u8| {
        let by_key = || OperatorName::at(number).peer_name(&by_keys[usize::from(number)]);
        roster.all().get(usize::from(number)).cloned().unwrap_or_else(by_key)
    };
    let line = |number| full_name(number).to_string();
    let has_name = |number: &u8| by_keys[usize::from(*number)] == name || full_name(*number).is_called(name);
    let all = || (0..=u8::MAX).take(by_keys.len());
    let why = match all().filter(has_name).collect::<Vec<_>>()[..] {
        [number] => {
            eprintln!("{name} is {}.", line(number));
            return Ok(number);
        }
        [] if roster.all().is_empty() => {
            "is unknown: nicknames only work while the node is running, and not with --yes"
        }
        [] => "is unknown",
        _ => "matches more than one operator",
    };
    bail!(
        Explanation::new(format!("the name {name:?} {why}"))
            .help(format!("Use the operator's number: {}", all().map(line).collect::<Vec<_>>().join("; ")))
    )
}

/// Returns a message saying that the node is idle until the epoch in which its new key shares take effect, as on a joining operator's node.
/// Returns `None` if the node has no such unused shares.
pub(in crate::command) fn before_first_epoch(node: &NodeFiles) -> Option<String> {
    let shares = node.data().node_state().unused_shares(node.lock().ok()?.lock_hash)?;
    Some(format!(
        "This node's key shares take effect at epoch {}, and the node is idle until then. Keep it running. The log shows the exact time",
        shares.first_epoch
    ))
}

/// Validates and normalizes a prefix of a suggested change's hex ID. More digits are required if `is_unattended`, because no operator will
/// review the change at a prompt.
pub(in crate::command) fn prefix(id: &str, is_unattended: bool) -> anyhow::Result<String> {
    let prefix = id.trim().trim_start_matches("0x").to_lowercase();
    let least = if is_unattended { DIGITS.1 } else { DIGITS.0 };
    ensure!(
        (least..=64).contains(&prefix.len()) && prefix.bytes().all(|digit| digit.is_ascii_hexdigit()),
        "give at least {least} hex digits of the suggestion ID, as shown by `phalanx changes`"
    );
    Ok(prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_counts_only_if_one_operator_has_it() {
        let by_keys = ["iron-horse", "calm-lake", "red-fox"].map(str::to_owned);
        let names = ["Anna", "bob", "calm-lake"].into_iter().zip(&by_keys).enumerate();
        let roster = names
            .map(|(at, (nickname, key))| OperatorName::at(at).nickname(nickname).peer_name(key))
            .collect();
        let number = |name| number_of(name, &by_keys, &roster).map_err(|error| error.to_string());
        assert_eq!(["anna", "iron-horse", "bob", "red-fox"].map(number), [0, 0, 1, 2].map(Ok));
        assert!(number("calm-lake").expect_err("two have it").contains("matches more than one"));
        assert!(number("ann").expect_err("none has it").contains("number: operator 0 (Anna, iron-horse); "));
        assert!(
            number_of("anna", &by_keys, &Roster::default())
                .expect_err("no node tells it")
                .to_string()
                .contains("while the node is running")
        );
    }
}
