//! Prompts the operator to confirm a change, or checks the flags that confirm it in a script.

use std::io::IsTerminal;

use anyhow::bail;
use error_help::Explanation;

use super::{ConsentFlags, SAFE_DIGITS};
use crate::terminal;

/// Prints the text that the operator needs for a decision. If `will_prompt` is set and stdout is redirected, also shows the text on the
/// terminal.
pub(in crate::command) fn print_for_decision(text: &str, will_prompt: bool) -> anyhow::Result<()> {
    if will_prompt
        && std::io::stdin().is_terminal()
        && !std::io::stdout().is_terminal()
        && !crate::json::is_wanted()
    {
        eprintln!("{text}");
    }
    terminal::say(text)
}

/// Warns if `digits` is too short to identify a suggested change safely. `digits` is the start of the change's hash.
///
/// With `--yes` nobody reads the description, so the digits alone determine what is approved. An intruder could forge a suggestion whose
/// hash begins with the same few digits. The operator should get a longer ID from the author of the real suggestion.
pub(in crate::command) fn warn_if_short(digits: &str) {
    if digits.trim_start_matches("0x").len() < SAFE_DIGITS {
        terminal::warning(&format!(
            "an attacker with access to this node could forge a suggestion with the same short ID. With --yes, use the \
             {SAFE_DIGITS}-digit ID shown on the author's screen"
        ));
    }
}

/// Prompts the operator to confirm a suggested cluster change by typing `word`, unless `--yes` is given.
///
/// A change that adds an operator has a verification code, which is called "number" in `expected_number` and `--number`. The operators
/// compare it with the code that the joining operator sees. If the codes differ, somebody else has used the invitation. So `--number` must
/// match `expected_number`, and `--yes` requires `--number`.
pub(super) fn prompt_for_confirmation(
    word: &str,
    expected_number: Option<&str>,
    given: ConsentFlags<'_>,
    needs_our_approval: bool,
) -> anyhow::Result<()> {
    match (expected_number, given.number) {
        (Some(expected), Some(typed)) if terminal::plain(expected) != terminal::plain(typed) => {
            bail!(
                Explanation::new(
                    "--number does not match this suggestion's verification code. Someone else may have used the invitation"
                )
                .help("do not approve")
            )
        }
        // The operator passed `--number`, but this suggestion has no number. The operator probably means another suggestion.
        (None, Some(_)) => {
            bail!(
                "--number was given, but this suggestion adds no operator and has no verification code. You may have the wrong suggestion"
            )
        }
        (Some(_), None) if given.yes => {
            bail!(
                Explanation::new("to approve a joining operator with --yes, you need the verification code that all operators compared")
                    .help("pass the verification code with --number")
            )
        }
        _ => {}
    }
    if given.yes {
        return Ok(());
    }
    let prompt = if expected_number.is_some() {
        "Do all operators, including the joining one, see this verification code, and do you approve?"
    } else if needs_our_approval {
        "Approve?"
    } else {
        "Suggest this change?"
    };
    terminal::confirm(prompt, word)
}
