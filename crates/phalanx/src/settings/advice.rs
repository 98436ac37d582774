//! Suggests what to use instead of a setting that the node does not support.

use clap::error::{ContextKind, ContextValue};

use super::Settings;

/// Names that operators mistake for node settings because another command or client uses them, each with the advice to show.
const LOOKALIKES: [(&[&str], &str); 4] = [
    (
        &["beacon-nodes", "beacon-node-urls", "beacon-node-api-endpoint", "beacon-node-api-endpoints"],
        "Use beacon-node-endpoints instead",
    ),
    (
        &[
            "fee-recipient",
            "fee-recipient-address",
            "fee-recipient-addresses",
            "suggested-fee-recipient",
            "validators-proposer-default-fee-recipient",
        ],
        "The fee recipient is set for the whole cluster: use `phalanx suggest fee-recipient ADDRESS` or `phalanx fee-recipient sign` \
         instead",
    ),
    (
        &["gas-limit", "target-gas-limit", "suggested-gas-limit"],
        "The gas limit is set for the whole cluster: use `phalanx suggest fee-recipient --gas-limit GAS` instead",
    ),
    (&["builder", "builder-proposals", "enable-builder", "payload-builder"], "Use builder-api instead"),
];

/// If `name` is a setting of another command or client that operators often try on the node, such as `beacon-nodes`, returns a hint on what
/// to use instead.
pub(super) fn for_lookalike(name: &str) -> Option<&'static str> {
    LOOKALIKES.iter().find(|(names, _)| names.contains(&name)).map(|(_, advice)| *advice)
}

impl Settings {
    /// Returns the advice for a setting name that no command recognises.
    pub(super) fn advice_for_unknown(&self, name: &str) -> String {
        if let Some(advice) = for_lookalike(name) {
            return advice.to_owned();
        }
        match self.similar_flag("run", name) {
            Some(similar) => format!("The closest match is {similar}"),
            None => "`phalanx run --help` lists the settings".to_owned(),
        }
    }

    /// Returns the flag of `command` with the most similar spelling. This provokes a parse error, because clap exposes its suggestions only
    /// in errors.
    pub(super) fn similar_flag(&self, command: &str, name: &str) -> Option<String> {
        let command =
            command.split(' ').try_fold(&self.program, |outer, word| outer.find_subcommand(word))?;
        let error = command.clone().try_get_matches_from(["phalanx", &format!("--{name}")]).err()?;
        match error.get(ContextKind::SuggestedArg)? {
            ContextValue::String(flag) => Some(flag.trim_start_matches('-').to_owned()),
            _ => None,
        }
    }
}
