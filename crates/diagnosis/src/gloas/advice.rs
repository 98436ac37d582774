//! Each gap in words, with its next step.

use super::gaps::{ExecutionProblem, Gap, TestAnswer};
use crate::step::Step;
use crate::words::Advice;

const GIVE_FEE_RECIPIENTS: &str = "give it the addresses of `phalanx fee-recipient list`";

impl Gap {
    /// The cause and the next step, in whole sentences.
    pub fn text(&self) -> String {
        self.advice().sentences()
    }

    pub(crate) fn advice(&self) -> Advice {
        match self {
            Gap::ClientFeeRecipient(sent, wanted) => Advice::new(
                format!(
                    "the validator client has the fee recipient {sent} in place of {wanted}, so from Gloas on the node refuses its \
                     proposer preferences"
                ),
                GIVE_FEE_RECIPIENTS,
            ),
            Gap::ClientGasLimit(sent, wanted) => Advice::new(
                format!(
                    "the validator client has the gas limit {sent}, and from Gloas on a threshold of nodes must sign the same one"
                ),
                format!(
                    "remove the client's own gas limit, so that it follows the network's schedule. Set {wanted} there only if it still differs"
                ),
            ),
            Gap::ClientSignsNoPreferences => Advice::new(
                "the validator client has signed no proposer preferences for its latest proposal",
                "update it and its signer to releases that know Gloas",
            ),
            Gap::ClientSignsNoRequests(builders) => Advice::new(
                format!(
                    "the validator client has signed no request to {} for its latest proposal",
                    builders.join(", ")
                ),
                "list the cluster's builders in the client",
            ),
            Gap::ClientUnreadable => unknown(
                "the validator client has the cluster's settings: its preparations or registrations cannot be read",
                "update it",
            ),
            Gap::ClientSilent => unknown(
                "the validator client has the cluster's fee recipient: it has sent none",
                GIVE_FEE_RECIPIENTS,
            ),
            Gap::SignerRefuses(name, kinds) => Advice::new(
                format!("under Gloas {name} refuses to sign {}", kinds.join(", ")),
                "update it to a release that knows this network's fork",
            ),
            Gap::SignerLimitsSize(name) => Advice::new(
                format!(
                    "{name} refuses a request of the size of a payload, which it has to sign under Gloas"
                ),
                "allow requests of 32 MiB at the signer's proxy (nginx: client_max_body_size 32m)",
            ),
            Gap::BeaconNodeRefusesTest(name) => unknown(
                &format!(
                    "the beacon node {name} takes proposer preferences: it refuses an empty list, as it might without that route"
                ),
                "see whether its release notes name Gloas",
            ),
            Gap::SignerUntested(name, answer) => unknown(
                &format!("{name} can sign for Gloas: it {}", behaviour(*answer)),
                "read its log and its release notes",
            ),
            Gap::BeaconNodeLacksFork(name, epoch) => Advice::new(
                format!("the beacon node {name} has not scheduled Gloas for epoch {epoch}"),
                "update it and its execution client",
            ),
            Gap::BeaconNodeLacksRoutes(name, routes) => Advice::new(
                format!(
                    "the beacon node {name} takes no POST to {}, which Gloas needs",
                    routes.join(" and ")
                ),
                "update it, or let the proxy before it pass these requests",
            ),
            Gap::BeaconNodeUntested(name, answer) => unknown(
                &format!("the beacon node {name} is ready for Gloas: it {}", behaviour(*answer)),
                "read its log",
            ),
            Gap::BuilderWithoutAddress(name, network) => Advice::new(
                format!("the builder {name} has no real address"),
                Step::suggest_builders(format!(
                    "list its address for {network} with `phalanx suggest builders`"
                )),
            ),
            Gap::BuilderSilent(name) => unknown(
                &format!("the builder {name} can bid: the request for its status fails"),
                "`phalanx check` shows why",
            ),
            Gap::BuildersNeverWin(names, blocks) => Advice::new(
                format!("no bid of {} has won any of the cluster's last {blocks} blocks", names.join(" or ")),
                Step::suggest_builders(
                    "ask the builder for its key, and whether it pays inside the payload, which needs trust. Check --builder-min-bid too. \
                 Correct or remove the entry with `phalanx suggest builders`",
                ),
            ),
            Gap::BuilderKeyInactive(name, key) => Advice::new(
                format!(
                    "the key {:.12}… of {name} is no active builder on the chain, so it signs no valid bid",
                    key.to_string()
                ),
                Step::suggest_builders(
                    "ask the builder for the key of its bids, and correct the list with `phalanx suggest builders`",
                ),
            ),
            Gap::BuilderKeysNotServed(name) => unknown(
                &format!("the keys of {name} are right: no beacon node lists the chain's builders"),
                "compare the keys with those that the builder publishes",
            ),
            Gap::BuilderKeysUnusable(name) => unknown(
                &format!(
                    "the keys of {name} are right: no beacon node gives a usable list of the chain's builders"
                ),
                "read their logs",
            ),
            Gap::NoExecutionClient => promises_unchecked("it knows no execution client"),
            Gap::ExecutionClient(name, problem) => of_execution_client(name, problem),
        }
    }
}

fn of_execution_client(name: &str, problem: &ExecutionProblem) -> Advice {
    match problem {
        ExecutionProblem::Refuses => {
            promises_unchecked(&format!("the execution client {name} refuses to tell a balance"))
        }
        ExecutionProblem::NotOn(network) => {
            promises_unchecked(&format!("the execution client {name} is not on {network}"))
        }
        ExecutionProblem::Untested => unknown(
            &format!(
                "this node can check the promises of builders: the execution client {name} gives no usable answer"
            ),
            "check --execution-client-rpc-endpoint",
        ),
    }
}

fn promises_unchecked(why: &str) -> Advice {
    Advice::new(
        format!(
            "the cluster trusts promises of builders, and this node cannot check whether they are kept: {why}"
        ),
        "set --execution-client-rpc-endpoint to the JSON-RPC port of an execution client of this network",
    )
}

fn unknown(condition: &str, step: &str) -> Advice {
    Advice::new(format!("it is unknown whether {condition}"), step)
}

fn behaviour(answer: TestAnswer) -> String {
    match answer {
        TestAnswer::Nothing => "does not answer the test".to_owned(),
        TestAnswer::Status(status) => format!("answers the test with status {status}"),
        TestAnswer::Unusable => "gives no usable answer to the test".to_owned(),
    }
}
