//! What a node that has started waits for, in words.

use duty::StartCheck;

/// What the node waits for, and until when.
pub fn start_check_text(check: &StartCheck) -> String {
    let StartCheck { answered, needed, is_time_confirmed, blocks_from, votes_from, all_from } = check;
    let told = match answered {
        0 => format!("no peer has told yet which signatures it has seen of this node; {needed} must"),
        _ => format!(
            "{answered} of {needed} peers that are needed have told which signatures they have seen of this node"
        ),
    };
    if !is_time_confirmed {
        return format!(
            "{told}. Until then nothing slashable is signed before the clocks of {needed} peers and the beacon node's head \
             confirm the time"
        );
    }
    format!(
        "{told}. Until then this node signs blocks from slot {blocks_from} on and attestations from epoch {votes_from} on, or \
         from epoch {all_from} on if the chain does not finalize"
    )
}

#[cfg(test)]
mod tests {
    use eth::{Epoch, Slot};

    use super::*;

    #[test]
    fn the_operator_reads_what_is_waited_for_and_until_when() {
        let check = StartCheck {
            answered: 0,
            needed: 2,
            is_time_confirmed: false,
            blocks_from: Slot(100),
            votes_from: Epoch(4),
            all_from: Epoch(5),
        };
        let text = start_check_text(&check);
        assert!(text.contains("no peer has told") && text.contains("confirm the time"), "{text}");
        let text = start_check_text(&StartCheck { answered: 1, is_time_confirmed: true, ..check });
        for part in ["1 of 2 peers", "slot 100", "epoch 4", "epoch 5"] {
            assert!(text.contains(part), "{text}");
        }
    }
}
