//! What an operator reads after approving a change.

use reconfiguration::Entry;

use super::SAFE_DIGITS;
use crate::command::changes::pending_changes::PendingChanges;
use crate::command::changes::screen;

/// Returns a message about the approvals that the suggested cluster change `entry` still needs. It lists the missing operators and the
/// command that they have to run.
///
/// That command identifies the change by a short prefix of its ID, which an attacker could match with a different change. `phalanx approve
/// --yes` skips the review that would reveal this, so output for scripts also gives a longer prefix for use with `--yes`.
pub(in crate::command::changes) fn describe_next_steps(
    pending_changes: &PendingChanges<'_>,
    entry: &Entry,
) -> String {
    let missing = entry.missing();
    let id = entry.id;
    let still_needed = entry.needed.count.saturating_sub(entry.approved().len());
    if still_needed == 0 {
        let is_for_exit_files = entry.content().recipient().is_some();
        if is_for_exit_files {
            return "Enough operators have approved, so the author will receive the exit files.".to_owned();
        }
        return "Enough operators have approved, so the nodes will apply the change. Follow the progress with `phalanx status`.".to_owned();
    }
    let names = screen::names(&missing, &pending_changes.known_roster());
    let approvers =
        if still_needed >= missing.len() { names } else { format!("any {still_needed} of {names}") };
    let instruction = if missing.contains(&pending_changes.pool().me()) {
        "Run this here, and ask the others to run it"
    } else {
        "Ask them to run this"
    };
    let mut text = format!(
        "The change will be applied once it is approved by {approvers}.\n{instruction} on their own nodes:\n  phalanx approve {id}"
    );
    let is_for_script = !std::io::IsTerminal::is_terminal(&std::io::stdout());
    if is_for_script {
        text.push_str(&format!("\nWith --yes, use this ID: {}", &id.hex()[..SAFE_DIGITS]));
    }
    text
}
