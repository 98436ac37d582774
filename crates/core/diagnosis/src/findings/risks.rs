//! Builds the operator's warnings about problems that have not caused a loss yet (`Risk`), such as a second node running with this node's
//! key.

use cluster::words::count;

use crate::explanation::first_keys;
use crate::facts::Facts;
use crate::risk::{LITTLE_SPACE, Risk, StoredFile, TOO_LITTLE_SPACE};
use crate::status::{Finding, Level, Subject};
use crate::step::Step;

/// Returns true for slashing risks: something else is signing with the validators' keys, or with a node's key shares.
fn is_of_slashing(risk: Risk) -> bool {
    matches!(risk, Risk::OtherClient | Risk::SecondSigner | Risk::SecondNode | Risk::PeerRunsTwice(_))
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
    let weakened = "This weakens the cluster's slashing protection.";
    let check_directory =
        "Check the free space and permissions of the data directory. The log shows the error.";
    match risk {
        Risk::OtherClient => {
            let finding = with(
                "Another validator client has attested with the full validator keys",
                "This node will not sign for those validators, because that would get them slashed.",
                "If the validators were handed over, run `phalanx suggest remove-validators`. Otherwise stop that client permanently, \
             delete the keys from it, and run `phalanx slashing resume --second-signer`.",
            );
            if facts.unchecked.barred.is_empty() {
                return finding;
            }
            finding.because(&format!(
                "another validator client has attested for {}",
                first_keys(facts.unchecked.barred.iter())
            ))
        }
        Risk::SecondSigner => {
            let finding = with(
                "Something else is signing with the validator keys",
                "The validators can be slashed. Too few nodes have seen this to engage the slashing brake.",
                "Work with the other operators to find what else is signing with these keys, and stop it immediately.",
            );
            match facts.evidence {
                Some(evidence) => finding.because(&format!("the chain has {evidence}")),
                None => finding,
            }
        }
        Risk::SecondNode => {
            let title = "A second node is running with this node's identity key";
            Finding::new(Subject::Risk(risk), level, title, weakened, Step::StopSecondNode(None))
        }
        Risk::PeerRunsTwice(peer) => Finding::new(
            Subject::Risk(risk),
            level,
            &format!("Two nodes are running with the identity key of {}", facts.operator(peer)),
            weakened,
            Step::StopSecondNode(Some(facts.operator(peer))),
        ),
        Risk::WrongSignatures(peer) => with(
            &format!("Received invalid signatures from {}", facts.operator(peer)),
            "The cluster cannot rely on that node.",
            &format!(
                "Ask {} to run `phalanx check` and check their validator client or signer.",
                facts.operator(peer)
            ),
        ),
        Risk::FeeChangeIgnored => with(
            "This node is ignoring a fee recipient change",
            "Fees may still go to the old address.",
            "Run `phalanx fee-recipient list` to see the addresses in use. The log shows what is wrong with the file.",
        ),
        Risk::Keymanager => with(
            "Failed to import this node's keystores through the keymanager API",
            "The validator client or signer cannot sign without them.",
            "Check --switch-keymanager-address and --switch-keymanager-token-file. The log shows the error.",
        ),
        Risk::RemoteSigner(position) => with(
            &format!("Remote signer {} in --web3signer-url is unavailable", position + 1),
            "This node cannot sign with those key shares unless another signer has them.",
            "Check that the signer is running. `phalanx check` shows the error.",
        ),
        Risk::Unstored(StoredFile::Brake) => with(
            "Failed to save the list of slashed validators to disk",
            "After a restart, this node may sign despite a slashing.",
            check_directory,
        ),
        Risk::Unstored(StoredFile::Watermarks) => with(
            "Cannot write to the data directory",
            "A restart would lose the record of what peers have signed, and any new exits or fee recipients.",
            check_directory,
        ),
        Risk::Unstored(StoredFile::Suggestions) => with(
            "This node cannot process suggested changes",
            "It cannot take part in cluster changes.",
            check_directory,
        ),
        Risk::Unstored(StoredFile::FeeRecipients) => with(
            "Failed to save a fee recipient change",
            "After a restart, this node will use the old address until a peer sends it the new one.",
            check_directory,
        ),
        Risk::AlertUndelivered(position) => with(
            &format!("The last alert was not delivered to receiver {} in --notify", position + 1),
            "You may not be notified of failures.",
            "Run `phalanx notify test` to see the error.",
        ),
    }
}

pub(super) fn disk(facts: &Facts) -> Option<Finding> {
    let free_bytes = facts.free_bytes.filter(|bytes| *bytes < LITTLE_SPACE)?;
    let level = if free_bytes < TOO_LITTLE_SPACE { Level::Wrong } else { Level::Poor };
    let title = format!("Low disk space: {} MB free", free_bytes / 1_000_000);
    Some(Finding::new(
        Subject::Disk,
        level,
        &title,
        "The node will stop signing if it cannot write to its slashing protection database.",
        "Free up disk space.",
    ))
}

pub(super) fn exits(facts: &Facts) -> Option<Finding> {
    let (title, step) = if facts.split_exits > 0 {
        (
            format!("Operators signed {} with different exit epochs", count(facts.split_exits, "exit")),
            "Run `phalanx exit list`, and have everyone sign again with the same --exit-epoch.",
        )
    } else if facts.refused_exits > 0 {
        (
            format!("The beacon nodes rejected {}", count(facts.refused_exits, "exit")),
            "Check this node's log for the reason. The node retries every epoch.",
        )
    } else {
        return None;
    };
    Some(Finding::new(
        Subject::Exit,
        Level::Poor,
        &title,
        "The stake will not be withdrawn, and the validators must keep attesting.",
        step,
    ))
}
