//! The messages for each way in which a node may not be ready for a fork (a `Gap`): what is wrong, and what the operator should do.

use super::gaps::{ExecutionProblem, Gap, TestResponse};
use crate::step::Step;
use crate::words::Advice;

const GIVE_FEE_RECIPIENTS: &str =
    "configure the validator client with the addresses from `phalanx fee-recipient list`";

impl Gap {
    /// Explains, in whole sentences, why the node may not be ready for a fork and what the operator should do.
    pub fn text(&self) -> String {
        self.advice().sentences()
    }

    pub(crate) fn advice(&self) -> Advice {
        match self {
            Gap::ClientFeeRecipient(sent, wanted) => Advice::new(
                format!(
                    "the validator client uses fee recipient {sent} instead of {wanted}, so this node will reject its proposer \
                     preferences after the Gloas fork"
                ),
                GIVE_FEE_RECIPIENTS,
            ),
            Gap::ClientGasLimit(sent, wanted) => Advice::new(
                format!(
                    "the validator client uses gas limit {sent} instead of the cluster's {wanted}. After the Gloas fork, enough nodes \
                     must sign the same gas limit to reach the signing threshold"
                ),
                format!(
                    "remove the client's gas limit setting so that it follows the network default. Set it to {wanted} only if it still \
                     differs"
                ),
            ),
            Gap::ClientSignsNoPreferences => Advice::new(
                "the validator client did not sign proposer preferences for its last proposal",
                "update the validator client and its signer to releases that support Gloas",
            ),
            Gap::ClientSignsNoRequests(builders) => Advice::new(
                format!(
                    "the validator client did not sign a builder request to {} for its last proposal",
                    builders.join(", ")
                ),
                "add the cluster's builders to the validator client's configuration",
            ),
            Gap::ClientUnreadable => unknown(
                "the validator client's settings match the cluster's: its proposer preparations or registrations could not be parsed",
                "update the validator client",
            ),
            Gap::ClientSilent => unknown(
                "the validator client uses the cluster's fee recipient: it has not sent one",
                GIVE_FEE_RECIPIENTS,
            ),
            Gap::SignerRefuses(name, kinds, fork) => Advice::new(
                format!("under {}, {name} refuses to sign {}", fork.title(), kinds.join(", ")),
                format!("update the signer to a release that supports this network's {} fork", fork.title()),
            ),
            Gap::SignerLimitsSize(name) => Advice::new(
                format!(
                    "{name} rejects requests as large as an execution payload, which it must sign after the Gloas fork"
                ),
                "allow 32 MiB requests in the signer's proxy (nginx: client_max_body_size 32m)",
            ),
            Gap::BeaconNodeRefusesTest(name) => unknown(
                &format!(
                    "beacon node {name} accepts proposer preferences: it rejected an empty test list, which may mean that the endpoint \
                     is missing"
                ),
                "check its release notes for Gloas support",
            ),
            Gap::SignerUntested(name, response) => unknown(
                &format!("{name} can sign the fork's messages: it {}", behaviour(*response)),
                "check its log and release notes",
            ),
            Gap::BeaconNodeLacksFork(name, fork, epoch) => Advice::new(
                format!("beacon node {name} has not scheduled {} for epoch {epoch}", fork.title()),
                "update the beacon node and its execution client",
            ),
            Gap::BeaconNodeLacksRoutes(name, routes) => Advice::new(
                format!(
                    "beacon node {name} does not accept POST requests to {}, which Gloas requires",
                    routes.join(" and ")
                ),
                "update the beacon node, or allow these requests in its proxy",
            ),
            Gap::BeaconNodeRefusesPreferences(name, reason) => Advice::new(
                format!("beacon node {name} refused the cluster's proposer preferences ({reason})"),
                "check its log, and that it is synced and up to date",
            ),
            Gap::GasScheduleUnshared(signed, scheduled) => Advice::new(
                format!(
                    "the cluster signed a gas limit of {signed}, although the network has scheduled {scheduled}"
                ),
                "ask the other operators to update Phalanx and their beacon nodes, and to check their validator clients' gas limits",
            ),
            Gap::BuilderRefusesPreferences(name, beacon_node, reason) => Advice::new(
                format!(
                    "beacon node {beacon_node} could not register the next proposal with builder {name} ({reason})"
                ),
                "check that the builder is running, that its URL and the data after the # are right, and that the beacon node may connect to it",
            ),
            Gap::BeaconNodeUntested(name, response) => unknown(
                &format!("beacon node {name} is ready for the fork: it {}", behaviour(*response)),
                "check its log",
            ),
            Gap::BuilderWithoutAddress(name, network) => Advice::new(
                format!("builder {name} only has a placeholder URL"),
                Step::suggest_builders(format!("add its {network} URL with `phalanx suggest builders`")),
            ),
            Gap::BuilderSilent(name) => unknown(
                &format!("builder {name} can bid: its status request failed"),
                "run `phalanx check` to see why",
            ),
            Gap::BuildersNeverWin(names, blocks) => Advice::new(
                format!("none of the cluster's last {blocks} blocks used a bid from {}", names.join(" or ")),
                Step::suggest_builders(
                    "ask the builder for its public key, and whether it pays inside the payload, which requires trust. Also check \
                     --builder-min-bid. Correct or remove the entry with `phalanx suggest builders`",
                ),
            ),
            Gap::BuilderKeyInactive(name, key) => Advice::new(
                format!(
                    "key {:.12}… of {name} is not an active builder on chain, so its bids are invalid",
                    key.to_string()
                ),
                Step::suggest_builders(
                    "ask the builder which key signs its bids, and correct the list with `phalanx suggest builders`",
                ),
            ),
            Gap::BuilderKeysNotServed(name) => unknown(
                &format!("the keys of {name} are correct: no beacon node serves the builder registry"),
                "compare the keys with the ones the builder publishes",
            ),
            Gap::BuilderKeysUnusable(name) => unknown(
                &format!("the keys of {name} are correct: no beacon node returned a valid builder registry"),
                "check the beacon nodes' logs",
            ),
            Gap::NoExecutionClient => promises_unchecked("no execution client is configured"),
            Gap::ExecutionClient(name, problem) => of_execution_client(name, problem),
        }
    }
}

fn of_execution_client(name: &str, problem: &ExecutionProblem) -> Advice {
    match problem {
        ExecutionProblem::Refuses => {
            promises_unchecked(&format!("execution client {name} rejects balance queries"))
        }
        ExecutionProblem::NotOn(network) => {
            promises_unchecked(&format!("execution client {name} is not on {network}"))
        }
        ExecutionProblem::Untested => unknown(
            &format!(
                "this node can check builder payments: execution client {name} returned an invalid response"
            ),
            "check --execution-client-rpc-endpoint",
        ),
    }
}

fn promises_unchecked(why: &str) -> Advice {
    Advice::new(
        format!(
            "the cluster trusts builders' promised payments, but this node cannot check that they arrive: {why}"
        ),
        "set --execution-client-rpc-endpoint to the JSON-RPC URL of an execution client on this network",
    )
}

fn unknown(condition: &str, step: &str) -> Advice {
    Advice::new(format!("could not verify that {condition}"), step)
}

fn behaviour(response: TestResponse) -> String {
    match response {
        TestResponse::Nothing => "did not respond to the test request".to_owned(),
        TestResponse::Status(status) => format!("responded to the test request with HTTP {status}"),
        TestResponse::Unusable => "returned an invalid response to the test request".to_owned(),
    }
}
