//! Builds the operator's warnings about validators that withdraw to Lido. One warning is for a wrong fee recipient. The other is for
//! validators that Lido has not funded yet, and tells the operator not to make the deposit themselves.

use cluster::words::count;

use crate::facts::Facts;
use crate::lido::WrongFees;
use crate::status::{Finding, Level, Subject};

/// The finding for Lido validators with a wrong fee recipient. It is only a warning, because the node still does its duties.
pub fn of_lido_fees(wrong: &WrongFees) -> Finding {
    let consequence = "Lido penalises every block that does not pay its execution layer rewards vault.";
    Finding::new(Subject::LidoFees, Level::Poor, &wrong.title(), consequence, wrong.step())
}

/// Returns a notice that some Lido validators are not funded yet, or `None` if no Lido validator is awaiting a deposit.
///
/// It replaces the usual reminder to make the deposit. Lido funds its own validators, and an operator who deposited would not get the ETH
/// back.
pub(super) fn deposit(facts: &Facts) -> Option<Finding> {
    if facts.lido.unfunded == 0 {
        return None;
    }

    let (title, step) = match facts.lido.others_unfunded {
        0 => (
            format!("{} not funded yet", count(facts.lido.unfunded, "Lido validator")),
            "Never deposit for a Lido validator yourself. `phalanx deposit check` shows the next step.",
        ),
        others => (
            format!(
                "{} and {} not funded yet",
                count(facts.lido.unfunded, "Lido validator"),
                count(others, "other validator")
            ),
            "Never deposit for a Lido validator yourself. Run `phalanx deposit check` to see what to deposit for the others. If you \
             have just made a deposit, do not send it again.",
        ),
    };
    Some(Finding::new(
        Subject::Deposit,
        Level::Poor,
        &title,
        "Validators only start earning after the deposit.",
        step,
    ))
}

#[cfg(test)]
mod tests {
    use cluster::{GroupKey, Network};
    use eth::Address;

    use super::*;
    use crate::facts::{LidoFacts, Stages};
    use crate::samples::healthy;
    use crate::status::Verdict;
    use crate::validator_status::{CredentialKind, Stage, ValidatorSummary};
    use crate::{diagnose, is_proven_over, lido};

    const OTHER: Address = Address([7; 20]);

    fn hoodi() -> (eth::Version, &'static lido::Vaults) {
        let chain = Network::from_name("hoodi").expect("a known network").genesis_fork_version;
        (chain, lido::vaults(chain).expect("Lido is on Hoodi"))
    }

    /// Takes each validator's stage, withdrawal address and fee recipient.
    fn diagnosed(validators: &[(Stage, Address, Address)]) -> (Facts, Verdict) {
        let summary = |&(stage, withdrawal, fee_recipient)| ValidatorSummary {
            key: GroupKey(eth::PublicKeyBytes([1; 48])),
            index: None,
            stage,
            next: None,
            balance: 0,
            queued: 0,
            withdrawal_address: Some(withdrawal),
            credentials: CredentialKind::Compounding,
            consolidates_into: None,
            fee_recipient,
        };
        let summaries: Vec<_> = validators.iter().map(summary).collect();
        let facts = Facts {
            stages: Stages::of(&summaries),
            lido: LidoFacts::of(hoodi().0, &summaries),
            ..healthy(4)
        };
        let verdict = diagnose(&facts);
        (facts, verdict)
    }

    #[test]
    fn a_wrong_fee_recipient_is_a_warning_until_it_is_fixed_or_the_validator_has_exited() {
        let (_, vaults) = hoodi();
        let (_, verdict) = diagnosed(&[(Stage::Active, vaults.withdrawal, vaults.withdrawal)]);
        let [finding] = &verdict.problems[..] else { panic!("{:?}", verdict.problems) };
        assert_eq!((String::from(finding.key), verdict.is_working), ("lido_fees".to_owned(), true));
        assert!(finding.help.contains("`phalanx suggest fee-recipient 0x9b108015"), "{finding:?}");

        for validator in [
            (Stage::Active, vaults.withdrawal, vaults.rewards),
            (Stage::Exited, vaults.withdrawal, OTHER),
            (Stage::Active, OTHER, OTHER),
        ] {
            let (facts, verdict) = diagnosed(&[validator]);
            assert!(!verdict.has(Subject::LidoFees) && is_proven_over(Subject::LidoFees, &facts, &verdict));
        }

        // A restarted node that has not seen its validators yet must not end the alert.
        let (facts, verdict) = diagnosed(&[]);
        assert!(!is_proven_over(Subject::LidoFees, &facts, &verdict));
    }

    #[test]
    fn the_deposit_task_speaks_of_paying_only_for_other_validators() {
        let (_, vaults) = hoodi();
        let of_lido = (Stage::Unpaid, vaults.withdrawal, vaults.rewards);
        let other = (Stage::Unpaid, OTHER, OTHER);
        for (validators, names_lido, needs_payment) in
            [(&[of_lido][..], true, false), (&[of_lido, other], true, true), (&[other], false, true)]
        {
            let tasks = diagnosed(validators).1.tasks;
            let [task] = &tasks[..] else { panic!("{tasks:?}") };
            assert_eq!(
                (task.step.contains("Lido"), task.step.contains("to deposit")),
                (names_lido, needs_payment)
            );
        }
    }
}
