//! The block search, and the verification of what it finds.

use bls::SecretKey;
use diagnosis::risk::Degradation;
use duty::{BlockSearch, Evidence, EvidenceKind, IncludedAttestation, SearchResult, Sighting};
use eth::{AttestationData, BeaconBlockHeader, Container, DomainType, PublicKeyBytes, SignatureBytes};

use super::liveness::polled;
use super::*;

/// The slots with a block. The last is the head.
const BLOCKS: [u8; 5] = [8, 10, 13, 14, 17];

const OWN: u8 = 1;

fn secret(validator: u8) -> SecretKey {
    SecretKey::from_bytes(&[validator; 32]).expect("a small number")
}

fn key(validator: u8) -> GroupKey {
    GroupKey(PublicKeyBytes(secret(validator).public_key().to_bytes()))
}

fn sign(validators: &[u8], root: Root, domain: DomainType) -> SignatureBytes {
    let root = eth::signing_root(root, local_spec(Fork::Fulu).domain(domain, Epoch(0)));
    let signatures: Vec<_> = validators.iter().map(|validator| secret(*validator).sign(&root.0)).collect();
    SignatureBytes(bls::aggregate(&signatures).expect("somebody signs").to_bytes())
}

fn data(slot: u64) -> AttestationData {
    AttestationData { slot: Slot(slot), ..AttestationData::default() }
}

fn header(position: usize) -> BeaconBlockHeader {
    let parent_root = position.checked_sub(1).map_or(Root::ZERO, |parent| header(parent).root());
    BeaconBlockHeader { slot: Slot(BLOCKS[position].into()), parent_root, ..BeaconBlockHeader::default() }
}

/// Validators 1 and 2 are the committee of slots 9 and 16. Block 13 has their attestation for slot 9. Block 17 has one for slot 16 that
/// validators 2 and 3 have signed, as if the committee had changed. Validator 1 has signed only block 17.
fn respond(path: &str) -> Option<Value> {
    let id = path.rsplit('/').next()?;
    let position = (0..BLOCKS.len()).rfind(|position| {
        ["head".to_owned(), header(*position).root().to_string(), BLOCKS[*position].to_string()]
            .contains(&id.to_owned())
    });
    let attestation = |slot, signers: &[u8]| {
        let signature = sign(signers, data(slot).root(), DomainType::BeaconAttester);
        json!({ "data": data(slot), "committee_bits": "0x01", "aggregation_bits": "0x07", "signature": signature })
    };

    Some(match path.strip_prefix("/eth/v1/")? {
        "validator/duties/attester/1" => json!([{ "slot": "9" }]),
        "validator/duties/attester/2" => json!([{ "slot": "16" }]),
        "beacon/states/head/committees" => {
            json!(["9", "16"].map(|slot| json!({ "index": "0", "slot": slot, "validators": ["1", "2"] })))
        }
        "beacon/states/head/validators" => json!([1, 2].map(|index| json!({
            "index": index.to_string(), "balance": "1", "status": "active_ongoing", "validator": { "pubkey": key(index) },
        }))),
        route if route.starts_with("beacon/headers/") => {
            let header = header(position?);
            let proposer = if header.slot == Slot(17) { OWN } else { 2 };
            let signature = sign(&[proposer], header.root(), DomainType::BeaconProposer);
            json!({ "root": header.root(), "header": { "message": header, "signature": signature } })
        }
        route if route.starts_with("beacon/blinded_blocks/") => {
            let slot = BLOCKS[position?];
            let attestations = match slot {
                13 => vec![attestation(9, &[1, 2])],
                17 => vec![attestation(16, &[2, 3])],
                _ => Vec::new(),
            };
            json!({ "message": { "slot": slot.to_string(), "proposer_index": "1", "body": {
                "attestations": attestations, "voluntary_exits": [], "sync_aggregate": { "sync_committee_bits": "0x00" },
                "execution_payload": { "fee_recipient": Address::ZERO }, "blob_kzg_commitments": [],
            } } })
        }
        _ => return None,
    })
}

/// A client whose synced beacon node responds with 404 to the paths that contain `lacking`.
async fn chain_without(lacking: String) -> ChainClient {
    let chain = chain_responding(move |path| match respond(path).filter(|_| !path.contains(&lacking)) {
        Some(data) => (200, json!({ "data": data })),
        None => (404, json!({ "code": 404, "message": "not found" })),
    })
    .await;
    chain.add_indices([(ValidatorIndex(OWN.into()), key(OWN))]);
    polled(&chain, 0, Some(false));
    chain
}

async fn search(chain: &ChainClient, after: Option<Root>, sample: Option<usize>) -> Option<SearchResult> {
    let response = chain.clone().search_blocks(BlockSearch { since: Slot(8), after, sample }).await;
    let Input::BlocksSearched(result) = response else { panic!("a search result") };
    result
}

fn found(included_in: u64, slot: u64) -> IncludedAttestation {
    IncludedAttestation {
        included_in: Slot(included_in),
        data: data(slot),
        validators: vec![ValidatorIndex(OWN.into())],
    }
}

#[tokio::test]
async fn the_search_finds_late_attestations_and_reads_only_new_blocks_unless_its_last_head_was_orphaned() {
    let chain = chain_without("nothing".to_owned()).await;
    for (after, sample, since, expected) in [
        (None, None, 8, vec![found(17, 16), found(13, 9)]),
        (None, Some(1), 16, vec![found(17, 16)]),
        (Some(header(2).root()), None, 8, vec![found(17, 16)]),
        (Some(header(4).root()), None, 8, vec![]),
        (Some(Root([9; 32])), None, 8, vec![found(17, 16), found(13, 9)]),
    ] {
        let result = search(&chain, after, sample).await.expect("the beacon node serves it");
        assert_eq!(
            (result.since, result.head_slot, result.attestations),
            (Slot(since), Slot(17), expected),
            "{after:?} {sample:?}"
        );
    }
}

#[tokio::test]
async fn a_missing_block_or_route_fails_the_search_and_the_second_failure_is_reported() {
    for lacking in [format!("blocks/{}", header(1).root()), "committees".to_owned(), "attester/1".to_owned()]
    {
        let chain = chain_without(lacking.clone()).await;
        for is_reported in [false, true] {
            assert_eq!(search(&chain, None, None).await, None, "{lacking}");

            let facts = chain.config.status.read(|state| {
                diagnosis::Facts::gather(&Identity::default(), 0, state, duty::Time(0), &chain.config.spec)
            });
            assert_eq!(facts.degradations.contains_key(&Degradation::BlockSearch), is_reported, "{lacking}");
        }
    }
}

#[tokio::test]
async fn only_a_message_that_the_validator_has_really_signed_is_verified() {
    let chain = chain_without("nothing".to_owned()).await;
    let block = |slot, position| Sighting::Block { slot: Slot(slot), root: header(position).root() };
    for (sighting, expected) in [
        (Sighting::Attestation(found(13, 9)), true),
        (Sighting::Attestation(found(17, 16)), false),
        (Sighting::Attestation(found(14, 9)), false),
        (block(17, 4), true),
        (block(16, 4), false),
        (block(14, 3), false),
    ] {
        let evidence =
            Evidence { slot: Slot(0), validator: ValidatorIndex(OWN.into()), kind: EvidenceKind::DoubleVote };
        let response = chain.clone().verify_sighting(sighting.clone(), key(OWN), evidence).await;
        assert!(
            matches!(response, Input::SightingVerified { is_valid, .. } if is_valid == expected),
            "{sighting:?}"
        );
    }
}

#[tokio::test]
#[ignore = "waits for slots"]
async fn the_block_in_a_decided_slot_is_reported_although_the_cluster_has_published_nothing() {
    let chain = chain_without("nothing".to_owned()).await;
    let (inputs, mut reported) = mpsc::channel(8);
    chain.state.engine.get_or_init(|| inputs);

    tokio::spawn(chain.watch_decided_slot(Slot(17)));
    let Some(Input::Sighted(sighting)) = reported.recv().await else { panic!("a sighting") };
    assert_eq!(sighting, Sighting::Block { slot: Slot(17), root: header(4).root() });
}
