//! `--wait`: follows a suggestion until it is in effect on this node, or has ended in another way.

use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use reconfiguration::Id;
use store::past_changes::{ChangeRecord, ChangeState};

use super::outcome::{self, Listed};
use super::pending_changes::PendingChanges;
use crate::arguments::NodeFiles;
use crate::terminal;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long the node's files may be unreadable, as they are during its switch to a new lock.
const PATIENCE: Duration = Duration::from_secs(60);

pub(super) fn for_outcome(node: &NodeFiles, id: Id) -> anyhow::Result<()> {
    eprintln!("Waiting for the outcome. If you press Ctrl-C, the suggestion stays open.");
    let (mut shown, mut was_read, mut removes_me) = (None, Instant::now(), false);

    loop {
        let began = Instant::now();
        let listed = PendingChanges::open(node).and_then(|changes| {
            removes_me |=
                changes.pool().entry(id).is_some_and(|entry| entry.content().removes(changes.pool().me()));
            Listed::find(&changes, &id.hex())
                .with_context(|| format!("suggestion {id} is no longer on this node"))
        });

        match listed {
            Ok(listed) => {
                was_read = began;
                let (state, text) = (listed.record.state, progress(&listed.record));
                outcome::update(listed);

                match state {
                    ChangeState::Done => return terminal::say("The change is in effect."),
                    ChangeState::Open | ChangeState::Agreed if shown.as_ref() == Some(&text) => {}
                    ChangeState::Open | ChangeState::Agreed => eprintln!("{}", shown.insert(text)),
                    ended => bail!("suggestion {id} has ended without effect: {}", ended.text()),
                }
            }
            Err(_) if removes_me && has_left(node) => {
                return terminal::say("This node has left the cluster.");
            }
            Err(error) if was_read.elapsed() > PATIENCE => return Err(error),
            Err(_) => {}
        }

        // Reading a large lock takes a while.
        std::thread::sleep(POLL_INTERVAL.max(10 * began.elapsed()));
    }
}

fn has_left(node: &NodeFiles) -> bool {
    node.lock().is_ok_and(|lock| node.data().node_state().has_left(lock.lock_hash))
}

fn progress(record: &ChangeRecord) -> String {
    match (record.state, record.switch_epoch) {
        (ChangeState::Open, _) => {
            format!("approved by {} of {} required", record.approved.len(), record.needed)
        }
        (_, Some(epoch)) => format!("approved, takes effect in epoch {epoch}"),
        (_, None) => "approved, in progress".to_owned(),
    }
}
