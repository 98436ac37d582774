//! A block whose payload stays with the node that built it: how it is fetched, and how the other nodes learn of its publication.

use duty::{Content, OpenDuty};
use eth::containers::minimal::fulu::BlockContents;
use eth::{Container, KzgProof, SignatureBytes};

use super::*;

const BLOCK: Root = Root([6; 32]);

fn open(slot: Slot, decided_block: Option<Root>) -> Vec<OpenDuty> {
    vec![OpenDuty { duty: Duty::new(slot, DutyKind::Proposer), keys: [KEYS[0]].into(), decided_block }]
}

#[track_caller]
fn assert_published(chain: &ChainClient, input: Option<Input>, slot: Slot) {
    let Some(Input::Published { duty, assignments, accepted: true }) = input else { panic!("{input:?}") };
    assert_eq!((duty, assignments), (Duty::new(slot, DutyKind::Proposer), vec![Assignment::from(KEYS[0])]));
    assert!(chain.watched_blocks().contains(&BLOCK), "its inclusion is tracked");
}

#[tokio::test]
async fn a_blinded_value_leaves_payload_and_blobs_with_this_node() {
    let mut contents = BlockContents::default();
    contents.block.slot = Slot(5);
    contents.block.body.blob_kzg_commitments.push(Default::default()).expect("room for a commitment");
    contents.blobs.push(Default::default()).expect("room for a blob");
    contents.kzg_proofs = vec![KzgProof::ZERO; 128].try_into().expect("room for its proofs");
    let headers = [
        ("content-type", "application/octet-stream"),
        ("eth-consensus-version", "fulu"),
        ("eth-execution-payload-blinded", "false"),
    ];
    let routes = Router::new()
        .route("/eth/v1/beacon/genesis", get(axum::Json(json!({ "data": genesis() }))))
        .route("/eth/v3/validator/blocks/5", get((headers, contents.to_ssz())));
    let chain = chain_at(routes).await;
    for blind in [true, false] {
        let what = Fetch::Block {
            key: KEYS[0],
            randao_reveal: SignatureBytes::ZERO.into(),
            from_builders: false,
            has_old_peer: false,
            blind,
        };
        let fetched = chain.clone().fetch(Duty::new(Slot(5), DutyKind::Proposer), what, None, None).await;
        let Input::Fetched { value, info, .. } = fetched else { panic!("{fetched:?}") };
        let Content::Proposer { proposal, .. } = &value.content else { panic!("{value:?}") };
        assert_eq!((proposal.block_root(), proposal.is_payload_held()), (contents.block.root(), blind));
        assert_eq!(value.bytes.len() < 4_000, blind, "peers get {} bytes", value.bytes.len());
        assert!(info.whole_block.map(|whole| whole.to_ssz().to_vec()) == blind.then(|| contents.to_ssz()));
    }
}

#[tokio::test]
async fn the_head_event_of_the_decided_block_completes_the_proposal_before_gloas() {
    for fork in [Fork::Fulu, Fork::Gloas] {
        let chain = chain_of(fork, Router::new()).await;
        let slot = Slot(chain.current_slot().0 + 1_000);
        let head = Head {
            slot,
            root: BLOCK,
            previous_dependent_root: Root::ZERO,
            current_dependent_root: Root::ZERO,
            is_optimistic: false,
        };
        assert!(chain.proposal_in(&head, || panic!("the cluster does not propose in the slot")).is_none());
        chain.note_proposals([slot].into_iter());
        for decided in [None, Some(Root([1; 32]))] {
            assert!(chain.proposal_in(&head, || open(slot, decided)).is_none(), "{decided:?}");
        }
        let published = chain.proposal_in(&head, || open(slot, Some(BLOCK)));
        match fork {
            Fork::Gloas => assert!(published.is_none(), "this node publishes the block itself"),
            _ => assert_published(&chain, published, slot),
        }
    }
}

#[tokio::test]
async fn without_an_event_the_decided_block_is_found_by_its_header_alone() {
    for is_published in [true, false] {
        let (requests, header) =
            (Arc::new(Mutex::new(Vec::new())), format!("/eth/v1/beacon/headers/{BLOCK}"));
        let (noted, known) = (Arc::clone(&requests), header.clone());
        let chain = chain_responding(move |path| {
            noted.lock().push(path.to_owned());
            let message = json!({ "slot": "6", "parent_root": Root::ZERO });
            match is_published && path == known {
                true => (200, json!({ "data": { "root": BLOCK, "header": { "message": message } } })),
                false => (404, json!({})),
            }
        })
        .await;
        let (slot, (inputs, mut found)) = (Slot(chain.current_slot().0 + 1_000), mpsc::channel(1));
        chain.clone().search_block(slot, open(slot, Some(BLOCK)), inputs).await;
        let found = found.recv().await;
        if is_published {
            assert_published(&chain, found, slot);
            assert_eq!(*requests.lock(), [header]);
        } else {
            assert!(found.is_none(), "{found:?}");
        }
    }
}
