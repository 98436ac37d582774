//! Reads the accepted messages that blocks do not show, from the record of `e2e/lib/witness.py`.

use std::collections::BTreeSet;
use std::io::BufRead;

use devnet::inclusion::Attestation;
use eth::{Slot, SubcommitteeIndex, ValidatorIndex};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::Error;

/// A slot, a committee or subcommittee, and a validator.
pub(crate) type Place = (u64, u64, u64);

/// What the beacon node accepted, by aggregator, member of the payload committee or proposer.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Accepted {
    pub(crate) aggregates: BTreeSet<Place>,
    pub(crate) contributions: BTreeSet<Place>,
    /// Payload attestations; the committee is 0.
    pub(crate) payload_votes: BTreeSet<Place>,
    /// Proposer preferences; the committee is 0.
    pub(crate) preferences: BTreeSet<Place>,
}

#[derive(Deserialize)]
struct Exchange {
    method: String,
    path: String,
    status: u16,
    #[serde(default)]
    body: Value,
    #[serde(default)]
    #[serde(rename = "answer")]
    response: Value,
}

#[derive(Deserialize)]
struct Signed<T> {
    message: T,
}

#[derive(Deserialize)]
struct AggregateAndProof {
    aggregator_index: ValidatorIndex,
    aggregate: Attestation,
}

#[derive(Deserialize)]
struct ContributionAndProof {
    aggregator_index: ValidatorIndex,
    contribution: Contribution,
}

#[derive(Deserialize)]
struct Contribution {
    slot: Slot,
    subcommittee_index: SubcommitteeIndex,
}

#[derive(Deserialize)]
struct PayloadVote {
    validator_index: ValidatorIndex,
    data: PayloadVoteData,
}

#[derive(Deserialize)]
struct PayloadVoteData {
    slot: Slot,
}

#[derive(Deserialize)]
struct Preferences {
    proposal_slot: Slot,
    validator_index: ValidatorIndex,
}

impl Accepted {
    pub(crate) fn read(record: impl BufRead) -> Result<Accepted, Error> {
        let mut accepted = Accepted::default();
        for line in record.lines() {
            let exchange: Exchange = serde_json::from_str(&line?)?;
            let path = exchange.path.split('?').next().unwrap_or_default();
            if exchange.method != "POST" {
                continue;
            }
            if path.ends_with("/aggregate_and_proofs") {
                for Signed { message } in exchange.accepted()? {
                    let AggregateAndProof { aggregator_index, aggregate } = message;
                    let committees = aggregate.committees();
                    let places = committees.map(|index| (aggregate.slot().0, index.0, aggregator_index.0));
                    accepted.aggregates.extend(places);
                }
            } else if path.ends_with("/contribution_and_proofs") {
                for Signed { message } in exchange.accepted()? {
                    let ContributionAndProof { aggregator_index, contribution } = message;
                    let Contribution { slot, subcommittee_index } = contribution;
                    accepted.contributions.insert((slot.0, subcommittee_index.0, aggregator_index.0));
                }
            } else if path.ends_with("/payload_attestations") {
                for PayloadVote { validator_index, data } in exchange.accepted()? {
                    accepted.payload_votes.insert((data.slot.0, 0, validator_index.0));
                }
            } else if path.ends_with("/proposer_preferences") {
                for Signed { message } in exchange.accepted()? {
                    let Preferences { proposal_slot, validator_index } = message;
                    accepted.preferences.insert((proposal_slot.0, 0, validator_index.0));
                }
            }
        }
        Ok(accepted)
    }
}

impl Exchange {
    fn accepted<T: DeserializeOwned>(&self) -> Result<Vec<T>, Error> {
        let items =
            self.body.as_array().ok_or_else(|| format!("the body of {} is not a JSON list", self.path))?;
        let refused = match self.status {
            200 => BTreeSet::new(),
            400 => match self.failures() {
                Some(failures) => failures,
                None => return Ok(Vec::new()),
            },
            _ => return Ok(Vec::new()),
        };
        let accepted = (0..).zip(items).filter(|(index, _)| !refused.contains(index));
        accepted.map(|(_, item)| Ok(T::deserialize(item)?)).collect()
    }

    /// Returns the indices of the items that an error response lists as failed. Returns `None` if it lists none, which means that the whole
    /// batch was rejected.
    fn failures(&self) -> Option<BTreeSet<u64>> {
        let failures = self.response.get("failures")?.as_array().filter(|failures| !failures.is_empty())?;
        let index = |failure: &Value| match failure.get("index")? {
            Value::String(text) => text.parse().ok(),
            number => number.as_u64(),
        };
        failures.iter().map(index).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(exchanges: &[Value]) -> Accepted {
        let record: Vec<String> = exchanges.iter().map(Value::to_string).collect();
        Accepted::read(record.join("\n").as_bytes()).expect("a record")
    }

    fn aggregate(aggregator: &str) -> Value {
        let data = eth::AttestationData { slot: eth::Slot(9), ..Default::default() };
        let signature = eth::SignatureBytes::ZERO;
        let aggregate = json!({ "data": data, "aggregation_bits": "0x03", "committee_bits": "0x02", "signature": signature });
        json!({ "message": { "aggregator_index": aggregator, "aggregate": aggregate }, "signature": "0x" })
    }

    #[test]
    fn refused_items_are_left_out() {
        let exchange = |status: u16, response: Value| {
            json!({
                "method": "POST", "path": "/eth/v2/validator/aggregate_and_proofs?x=y", "status": status,
                "body": [aggregate("3"), aggregate("4")], "answer": response,
            })
        };
        let aggregates = |status, response| read(&[exchange(status, response)]).aggregates;
        assert_eq!(aggregates(200, json!(null)), BTreeSet::from([(9, 1, 3), (9, 1, 4)]));
        let failures = json!({ "failures": [{ "index": 0, "message": "known" }] });
        assert_eq!(aggregates(400, failures), BTreeSet::from([(9, 1, 4)]));
        assert_eq!(aggregates(400, json!({ "failures": [] })), BTreeSet::new());
        assert_eq!(aggregates(0, json!("0 bytes")), BTreeSet::new());
    }

    #[test]
    fn payload_votes_and_preferences_are_found() {
        let post = |path: &str, item: Value| json!({ "method": "POST", "path": path, "status": 200, "body": [item] });
        let vote = json!({ "validator_index": "7", "data": { "slot": "17" }, "signature": "0x" });
        let preferences = json!({ "proposal_slot": "18", "validator_index": "8", "fee_recipient": "0x" });
        let accepted = read(&[
            post("/eth/v1/beacon/pool/payload_attestations", vote),
            post("/eth/v1/validator/proposer_preferences", json!({ "message": preferences })),
        ]);
        assert_eq!(accepted.payload_votes, BTreeSet::from([(17, 0, 7)]));
        assert_eq!(accepted.preferences, BTreeSet::from([(18, 0, 8)]));
    }

    #[test]
    fn contributions_are_found_by_subcommittee() {
        let contribution = json!({ "slot": "9", "subcommittee_index": "2" });
        let message = json!({ "aggregator_index": "5", "contribution": contribution });
        let exchange = |method: &str| {
            json!({
                "method": method, "path": "/eth/v1/validator/contribution_and_proofs", "status": 200,
                "body": [{ "message": message, "signature": "0x" }],
            })
        };
        assert_eq!(read(&[exchange("POST")]).contributions, BTreeSet::from([(9, 2, 5)]));
        assert_eq!(read(&[exchange("GET")]), Accepted::default());
    }
}
