//! `phalanx devnet --demo`: a short run in which one node is killed, followed by an explanation for first-time users.

use devnet::run::Report;

use crate::arguments::Devnet;

/// The demo's number of validators. With eight slots per epoch, one of them attests in each slot.
const VALIDATORS: u64 = 8;
const SLOTS: u64 = 5;
const KILLED_NODE: usize = 3;
const SLOT_OF_THE_KILL: u64 = 3;

/// Sets the flags that `--demo` implies.
pub(super) fn complete(arguments: &mut Devnet) {
    arguments.validators.get_or_insert(VALIDATORS);
    arguments.slots = Some(SLOTS);
    if arguments.kill.iter().all(|(node, _)| *node != KILLED_NODE) {
        arguments.kill.push((KILLED_NODE, SLOT_OF_THE_KILL));
    }
}

/// Returns the demo's closing text: what the run showed, and what to type next. `dead` is the number of nodes that the demo killed.
pub(super) fn closing_words(report: &Report, dead: usize) -> String {
    // Whoever has typed `cargo run` has not installed the program.
    let program = if std::env::var_os("CARGO").is_some() { "cargo run --" } else { "phalanx" };
    format!("\n{}\n\n{}", outcome(usize::from(report.nodes), dead, report.is_clean()), next_steps(program))
}

fn outcome(nodes: usize, dead: usize, is_clean: bool) -> String {
    let threshold = qbft::quorum(nodes);
    if is_clean {
        format!(
            "{dead} of {nodes} nodes went down and no duties were missed, because any {threshold} nodes can sign."
        )
    } else if nodes - dead < threshold {
        format!(
            "{dead} of {nodes} nodes went down. Signing takes {threshold} nodes, so the cluster stopped signing."
        )
    } else {
        format!(
            "{dead} of {nodes} nodes went down, which should not cause missed duties. The lines marked \"!\" show what went wrong."
        )
    }
}

fn next_steps(program: &str) -> String {
    format!(
        "Next, practise running a cluster from deposit to exit, on your own and with no real funds:\n  {program} rehearsal start"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_closing_words_claim_only_what_the_run_has_shown() {
        assert_eq!(
            outcome(4, 1, true),
            "1 of 4 nodes went down and no duties were missed, because any 3 nodes can sign."
        );
        assert_eq!(
            outcome(4, 2, false),
            "2 of 4 nodes went down. Signing takes 3 nodes, so the cluster stopped signing."
        );
        assert_eq!(
            outcome(7, 2, false),
            "2 of 7 nodes went down, which should not cause missed duties. The lines marked \"!\" show what went wrong."
        );
        assert!(next_steps("cargo run --").ends_with(":\n  cargo run -- rehearsal start"));
    }
}
