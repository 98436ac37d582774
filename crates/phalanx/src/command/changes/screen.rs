//! Formats suggested cluster changes for the operator to review.
//!
//! The operator who suggests a change cannot add free text: the description is generated from numbers, keys and addresses. The one
//! exception is that operator's nickname, which is always shown with their operator number.

use cluster::{Lock, Roster, utc_time};
use qbft::PeerIndex;
use reconfiguration::{Content, Entry, Kind, State, SuggestionPool};
use setup::joining::fingerprint;
pub(in crate::command) use setup::suggestion::{names, operators, whole_keys};
use store::clock::unix_now;

use crate::terminal;

/// Formats the header for a suggested cluster change: who suggested what, and who has responded.
pub(super) fn head(pool: &SuggestionPool, entry: &Entry, roster: &Roster) -> String {
    let name = |operator: PeerIndex| roster.full_name(operator.0).to_string();
    let needed = &entry.needed;
    let mut rows = vec![
        ("author", format!("{}, at {}", name(entry.author), utc_time(entry.suggestion.created))),
        ("expires", terminal::deadline(entry.suggestion.expires)),
        (
            "needs",
            if needed.count == needed.operators.len() {
                names(&needed.operators, roster)
            } else {
                format!("{} of the {} operators", needed.count, needed.operators.len())
            },
        ),
    ];
    let responses = [
        ("approved", entry.approved()),
        ("declined", entry.said(Kind::Decline)),
        ("failed", entry.said(Kind::Failure)),
        ("waiting for", entry.missing()),
    ];
    rows.extend(
        responses.iter().filter(|(_, who)| !who.is_empty()).map(|(what, who)| (*what, names(who, roster))),
    );
    rows.push(("you are", name(pool.me())));
    let rows = rows.into_iter().map(|(what, value)| format!("\n  {what:<12}{value}"));
    format!("Suggestion {}: {}{}", entry.id, entry.content().title(roster), rows.collect::<String>())
}

/// Returns display lines for the details that a suggested cluster change's one-line title omits: fee recipients, gas limits, withdrawal
/// addresses or builder names. Empty for a change that has none of these.
pub(super) fn named_values(content: &Content) -> Vec<String> {
    store::past_changes::values(content).iter().map(|line| terminal::one_line(line)).collect()
}

/// Returns true if this suggested cluster change is awaiting approvals or being executed.
pub(super) fn is_open(entry: &Entry) -> bool {
    matches!(entry.state(unix_now()), State::Open | State::Agreed)
}

/// Formats a list of suggested cluster changes. Each gets one line with its ID, title and author, and one line with its state. A third line
/// gives the command to run if the change needs this operator's approval.
///
/// An ID is shown in full if another change has the same short ID.
pub(super) fn table(pool: &SuggestionPool, entries: &[&Entry], roster: &Roster) -> String {
    let now = unix_now();
    let all = pool.entries();
    let lines = |entry: &&Entry| {
        let short = entry.id.to_string();
        let has_twin = all.iter().any(|other| other.id != entry.id && other.id.to_string() == short);
        let id = if has_twin { entry.id.hex() } else { short };
        let mut state = entry.state_text(now);
        if entry.state(now) == State::Open {
            let left = terminal::time_left(entry.suggestion.expires - now);
            state.push_str(&format!("; waiting for {}; expires in {left}", names(&entry.missing(), roster)));
        }
        if entry.state(now) == State::Done && entry.content().changes_lock() {
            state = match entry.last_epoch() {
                Some(last) => format!("approved, takes effect in epoch {}", last.0.saturating_add(1)),
                None => "approved; `phalanx status` shows when this node will switch to the new cluster lock"
                    .to_owned(),
            };
        }
        if pool.is_in_ceremony_of(entry) && !is_open(entry) && entry.state(now) != State::Done {
            state.push_str(
                "; but this node has not finished the key ceremony, so its key shares may still expire. `phalanx status` shows what to do",
            );
        }
        if pool.waits_for_me(entry, now) {
            state.push_str(&format!("\n  needs your approval: phalanx approve {id}"));
        }
        format!("{id}  {}, by {}\n  {state}", entry.content().title(roster), roster.name(entry.author.0))
    };
    entries.iter().map(lines).collect::<Vec<_>>().join("\n")
}

/// Computes the verification code for a change that adds an operator. All operators compare the code to confirm that they approve the same
/// joining node. Returns `None` if no operator joins. Takes a third of a second.
pub(super) fn number(lock: &Lock, entry: &Entry) -> Option<String> {
    if entry.content().newcomers(lock).is_empty() { None } else { Some(fingerprint(&entry.id.0)) }
}

/// Formats `number`, the verification code for a change that brings in a new operator. The text tells all operators to compare the code
/// with each other by phone or in person.
pub(in crate::command) fn comparison(number: &str) -> String {
    format!(
        "This verification code covers the cluster, the change and the joining operator's key. All operators, including the joining \
         one,\nmust compare it by phone or in person, not over the channel that carried the invitation:\n\n    {number}\n"
    )
}
