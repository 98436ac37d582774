//! What costs nothing yet.

use cluster::words::count;

use crate::facts::Facts;
use crate::risk::{LITTLE_SPACE, Risk, StoredFile, TOO_LITTLE_SPACE};
use crate::status::{Finding, Level, Subject};
use crate::step::Step;

/// Whether something else signs with the validators' keys, or with a node's key shares.
fn is_of_slashing(risk: Risk) -> bool {
    matches!(risk, Risk::OtherClient | Risk::ForeignBlock | Risk::SecondNode | Risk::PeerRunsTwice(_))
}

pub(super) fn of_slashing(facts: &Facts) -> impl Iterator<Item = Finding> {
    facts.risks.iter().filter(|risk| is_of_slashing(**risk)).map(|risk| finding(*risk, Level::Wrong, facts))
}

pub(super) fn others(facts: &Facts) -> impl Iterator<Item = Finding> {
    facts.risks.iter().filter(|risk| !is_of_slashing(**risk)).map(|risk| finding(*risk, Level::Poor, facts))
}

pub(super) fn unusable_signer(facts: &Facts) -> Option<Finding> {
    others(facts).find(|finding| matches!(finding.key, Subject::Risk(Risk::RemoteSigner(_))))
}

fn finding(risk: Risk, level: Level, facts: &Facts) -> Finding {
    let with = |title: &str, consequence, step: &str| {
        Finding::new(Subject::Risk(risk), level, title, consequence, step)
    };
    let weakened = "That weakens the cluster's protection from slashing.";
    let check_directory =
        "Check the room and the permissions of the node's directory. The log has the error.";
    match risk {
        Risk::OtherClient => with(
            "Another client attests with the validators' whole keys",
            "This node signs nothing meanwhile, or the validators would be slashed.",
            "Stop that client for good, and delete the keys from it.",
        ),
        Risk::ForeignBlock => with(
            "The beacon node has a block of a validator on which the cluster has not decided",
            "If something else signs with the keys, the validators can be slashed.",
            "Find out with the other operators whether the validators' keys sign anywhere else, and stop that at once.",
        ),
        Risk::SecondNode => {
            let title = "A second node runs with this node's key";
            Finding::new(Subject::Risk(risk), level, title, weakened, Step::StopSecondNode(None))
        }
        Risk::PeerRunsTwice(peer) => Finding::new(
            Subject::Risk(risk),
            level,
            &format!("Two nodes run with the key of {}", facts.operator(peer)),
            weakened,
            Step::StopSecondNode(Some(facts.operator(peer))),
        ),
        Risk::WrongSignatures(peer) => with(
            &format!("The node of {} sends wrong signatures", facts.operator(peer)),
            "The cluster cannot count on that node.",
            &format!(
                "Ask {} to run `phalanx check`, and to check whatever signs for its node.",
                facts.operator(peer)
            ),
        ),
        Risk::FeeChangeIgnored => with(
            "A change of the fee recipients does not count at this node",
            "Fees can still go to the former address.",
            "Run `phalanx fee-recipient list`, which shows what counts. The log says what is wrong with the file.",
        ),
        Risk::Keymanager => with(
            "The keymanager has not taken this node's keystores",
            "Without them it cannot sign for this node.",
            "Check --switch-keymanager-address and --switch-keymanager-token-file. The log has the error.",
        ),
        Risk::RemoteSigner(position) => with(
            &format!("Remote signer number {} of --web3signer-url cannot be used", position + 1),
            "Unless another signer has its key shares, this node does not sign with them.",
            "Check that it runs. `phalanx check` shows the error.",
        ),
        Risk::Unstored(StoredFile::Brake) => with(
            "The node cannot keep its list of slashed validators on the disk",
            "After a restart it may sign despite a slashing.",
            check_directory,
        ),
        Risk::Unstored(StoredFile::Watermarks) => with(
            "The node cannot write to its directory",
            "A restart would forget what the peers have signed, and any new exit or fee recipient.",
            check_directory,
        ),
        Risk::Unstored(StoredFile::Suggestions) => with(
            "The node cannot follow suggested changes",
            "It takes no part in a change of the cluster.",
            check_directory,
        ),
        Risk::Unstored(StoredFile::FeeRecipients) => with(
            "The node cannot store a change of the fee recipients",
            "After a restart it uses the former address until a peer tells it the new one.",
            check_directory,
        ),
        Risk::AlertUndelivered(position) => with(
            &format!("The latest alert has not reached receiver number {} of --notify", position + 1),
            "You may not hear of a failure.",
            "Run `phalanx notify test`, which shows the error.",
        ),
    }
}

pub(super) fn disk(facts: &Facts) -> Option<Finding> {
    let free_bytes = facts.free_bytes.filter(|bytes| *bytes < LITTLE_SPACE)?;
    let level = if free_bytes < TOO_LITTLE_SPACE { Level::Wrong } else { Level::Poor };
    let title = format!("The disk is filling up: {} MB are free", free_bytes / 1_000_000);
    Some(Finding::new(
        Subject::Disk,
        level,
        &title,
        "A node that cannot write its slashing ledger signs nothing.",
        "Make room.",
    ))
}

pub(super) fn exits(facts: &Facts) -> Option<Finding> {
    let (title, step) = if facts.split_exits > 0 {
        (
            format!("The operators have signed {} for different epochs", count(facts.split_exits, "exit")),
            "Read `phalanx exit list`, and have all sign again with the same --exit-epoch.",
        )
    } else if facts.refused_exits > 0 {
        (
            format!("The beacon nodes refuse {}", count(facts.refused_exits, "exit")),
            "Read their reason in this node's log. The node tries again in each epoch.",
        )
    } else {
        return None;
    };
    Some(Finding::new(
        Subject::Exit,
        Level::Poor,
        &title,
        "The stake is not paid out, and the duties go on.",
        step,
    ))
}
