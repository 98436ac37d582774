//! Findings about post-quantum keys and their registration.

use cluster::utc_time;
use cluster::words::count;
use threshold_xmss::Stage;

use crate::explanation::first_keys;
use crate::facts::Facts;
use crate::pq_keys::{PqKeys, Registration};
use crate::status::{Finding, Level, Subject};

const REGISTER: &str =
    "Run `phalanx validators register`, and send the transaction from the withdrawal address.";

pub(super) fn problems(facts: &Facts) -> Vec<Finding> {
    let Some(keys) = &facts.pq_keys else { return Vec::new() };

    let unavailable = keys.errors.first().map(|error| {
        let consequence = "This node cannot make these keys, or sign with them.";
        Finding::new(
            Subject::PqKeyFiles,
            Level::Poor,
            "Post-quantum keys are unavailable",
            consequence,
            "Fix the file, and the node tries again.",
        )
        .because(error)
    });

    // Without a date, an unregistered validator is only a task.
    let registration = foreign(keys)
        .or_else(|| unregistered(keys).filter(|_| keys.deadline_s.is_some() || keys.are_signing));
    unavailable.or_else(|| lacking(keys)).into_iter().chain(registration).chain(running_out(keys)).collect()
}

fn lacking(keys: &PqKeys) -> Option<Finding> {
    let who = crate::pq_keys::operators(&keys.lacking_operators);
    let step = "Start that node. If it has lost its keys, restore a backup that was made after them.";

    (!keys.lacking_operators.is_empty()).then(|| {
        Finding::new(
            Subject::PqKeyFiles,
            Level::Poor,
            &format!("The post-quantum keys are not whole at {who}"),
            "From Izar on, that counts as a failed node.",
            step,
        )
        .because(&format!("the keys' files have been missing or unconfirmed at {who} for six hours"))
    })
}

fn running_out(keys: &PqKeys) -> Option<Finding> {
    let (validators, title, cause) = match keys.outrun.is_empty() {
        true => (
            &keys.ending,
            "The post-quantum key ends soon for",
            "the key's last signature is less than 90 days away",
        ),
        false => (
            &keys.outrun,
            "The post-quantum key is too small for",
            "the attestations come faster than the key gets new signatures",
        ),
    };
    let step =
        "Consolidate into a validator with a larger key, or exit. `phalanx pq-keys` shows each key's end.";

    (!validators.is_empty()).then(|| {
        let title = format!("{title} {}", count(validators.len(), "validator"));
        Finding::new(
            Subject::PqKeyLife,
            Level::Poor,
            &title,
            "A duty for which the key has no signature is missed.",
            step,
        )
        .because(&format!("{cause}, for {}", first_keys(validators.iter())))
    })
}

pub(super) fn tasks(facts: &Facts) -> Vec<Finding> {
    let Some(keys) = &facts.pq_keys else { return Vec::new() };
    let task = |title: &str, consequence: &str, step: &str| {
        Finding::new(Subject::PqKeys, Level::Poor, title, consequence, step)
    };
    let any = |test: &dyn Fn(&threshold_xmss::Progress) -> bool| {
        keys.ceremonies.iter().any(|ceremony| test(&ceremony.progress))
    };

    let next = if any(&|it| it.stage == Stage::Unconfirmed) {
        let step = "Run `phalanx pq-keys`, and compare the code with every other operator.";
        Some(task(
            "Post-quantum keys need your confirmation",
            "No key is made until every operator has confirmed.",
            step,
        ))
    } else if any(&|it| {
        it.stage == Stage::Complete
            && it.without_backup.iter().any(|operator| usize::from(*operator) == facts.me)
    }) {
        let consequence = "They cannot be registered, and no peer can recover your seeds.";
        Some(task(
            "Post-quantum keys are not backed up",
            consequence,
            "Run `phalanx backup`, and store the file on another machine.",
        ))
    } else {
        let is_due = keys.deadline_s.is_none()
            && !keys.are_signing
            && keys.ceremonies.iter().any(|ceremony| ceremony.is_ready());
        unregistered(keys).filter(|_| is_due).map(|finding| Finding { key: Subject::PqKeys, ..finding })
    };
    Vec::from_iter(next)
}

fn foreign(keys: &PqKeys) -> Option<Finding> {
    let validators = keys.keys_in(&[Registration::OtherKey, Registration::OtherVrfRoot]);
    let title = format!("Another key or VRF root is registered for {}", count(validators.len(), "validator"));
    let consequence =
        "After the Izar fork, this cluster cannot attest or propose for them, and that cannot be undone.";

    let cause = format!(
        "the registration of {} has a key or VRF root that is not this cluster's",
        first_keys(validators.iter())
    );
    (!validators.is_empty()).then(|| {
        Finding::new(Subject::PqRegistration, Level::Poor, &title, consequence, REGISTER).because(&cause)
    })
}

fn unregistered(keys: &PqKeys) -> Option<Finding> {
    let validators = keys.keys_in(&[Registration::Unregistered, Registration::NoKey]);
    let title = format!("No post-quantum key is registered for {}", count(validators.len(), "validator"));

    let when = keys.deadline_s.map(|time| format!(", on {}", utc_time(time))).unwrap_or_default();
    let consequence =
        format!("A validator without a finalized registration is exited at the Izar fork{when}.");
    let has_key = keys.registrations.contains_key(&Registration::Unregistered);
    let step = match has_key {
        _ if keys.are_signing => "If this node has lost the keys, restore a backup that was made after them.",
        true => REGISTER,
        false => "Run `phalanx suggest pq-keys`.",
    };

    let cause = format!("no post-quantum key is registered for {}", first_keys(validators.iter()));
    (!validators.is_empty()).then(|| {
        Finding::new(Subject::PqRegistration, Level::Poor, &title, &consequence, step).because(&cause)
    })
}
