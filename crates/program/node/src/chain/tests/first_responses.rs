//! Tests that a node that has just started, and so has no earlier response, does not trust a single empty response.

use super::*;

#[tokio::test]
async fn empty_first_lists_of_validators_and_of_duties_cost_no_duty() {
    let requested = Mutex::new(BTreeSet::new());
    let chain = chain_responding(move |path| {
        let item = match path {
            "/eth/v1/beacon/states/head/validators" => {
                json!({ "index": "0", "balance": "1", "status": "active_ongoing", "validator": { "pubkey": KEYS[0].0 } })
            }
            "/eth/v1/validator/duties/sync/0" => {
                json!({ "pubkey": KEYS[0].0, "validator_index": "0", "validator_sync_committee_indices": ["3"] })
            }
            _ => return (404, json!({ "code": 404, "message": "no such route" })),
        };
        let is_first = requested.lock().insert(path.to_owned());
        let list = if is_first { Vec::new() } else { vec![item] };
        (200, json!({ "data": list }))
    });
    let Input::Resolved(duties) = chain.await.resolved(Epoch(0)).await else { panic!("no duties are known") };
    assert_eq!(Vec::from_iter(duties.sync_members.iter().map(|member| member.key)), [KEYS[0]]);
}
