//! Verifies signatures in worker threads, then applies the rules of the chain.

mod signatures;

use std::sync::Arc;

use eth::izar::XmssSignature;
use eth::{DepositData, Fork, Proposal, SignedProposal};

use self::signatures::verify;
use super::Shared;
use super::contents;
use super::fault::BuildFault;
use super::history::Seen;
use super::rejection::Rejection;
use super::state::{Arrival, BlockRequest, ChainState, ValidatorMessage};

/// Validates the signed messages that one request has submitted, such as attestations, and adds the valid ones to the chain state. Returns
/// for each message whether it was new or a duplicate, or why it was rejected.
pub(crate) async fn messages<S: ValidatorMessage>(
    shared: &Arc<Shared>,
    messages: Vec<S>,
) -> Vec<Result<Seen, Rejection>> {
    let arrived_ns = shared.now_ns();
    // Each node of a cluster submits the same messages. One at a time, the later requests are duplicates and need no verification.
    let _permit = shared.one_request.acquire().await.expect("the semaphore is never closed");
    let claims: Vec<_> = {
        let state = shared.state();
        messages.iter().map(|message| message.claims(&state, arrived_ns)).collect()
    };
    let to_verify = claims.iter().flatten().flatten().cloned().map(Some).collect();
    let mut verified = verify(shared, to_verify).await.into_iter();
    let mut state = shared.state();
    let mut results = Vec::with_capacity(messages.len());
    let mut events = Vec::new();
    for (message, claims) in messages.iter().zip(claims) {
        let taken = claims.and_then(|claims| {
            let signatures: Vec<_> = verified.by_ref().take(claims.len()).collect();
            message.take(&mut state, arrived_ns, &signatures)
        });
        let result = taken.map(|(seen, event)| {
            events.extend(event);
            seen
        });
        note(&mut state, || message.name(), &result);
        results.push(result);
    }
    drop(state);
    shared.publish(events);
    results
}

/// Queues all deposits or none. Returns how many of them top up an earlier deposit.
pub(crate) async fn deposits(shared: &Arc<Shared>, deposits: Vec<DepositData>) -> Result<usize, Rejection> {
    // The lock is taken for each by itself, so that a long file does not hold up the duties.
    let claims = deposits.iter().map(|deposit| shared.state().deposit_claim(deposit)).collect();
    let verified = verify(shared, claims).await;
    let deposits: Vec<_> = deposits.into_iter().zip(verified.iter().map(Option::is_some)).collect();
    shared.state().deposit(shared.now_ns(), &deposits)
}

/// From Izar on, `xmss` is the proposer's signature, and that in `signed` is a placeholder.
pub(crate) async fn block(
    shared: &Arc<Shared>,
    signed: SignedProposal,
    xmss: Option<XmssSignature>,
) -> Result<Seen, Rejection> {
    let result = validate_block(shared, &signed, xmss.as_ref(), false).await;
    note_block(shared, &signed, &result);
    result
}

/// Adds the builder's payload to a blinded block and validates the full one.
pub(crate) async fn blinded_block(shared: &Arc<Shared>, signed: SignedProposal) -> Result<Seen, Rejection> {
    let full = shared.state().unblind(&signed);
    let result = match full {
        Ok(full) => validate_block(shared, &full, None, true).await,
        Err(rejection) => Err(rejection),
    };
    note_block(shared, &signed, &result);
    result
}

/// Verifies the RANDAO reveal, and produces a full block or a builder's blinded block.
pub(crate) async fn produce(shared: &Arc<Shared>, request: BlockRequest) -> Result<Proposal, Rejection> {
    if request.node.behaviour.build_fault == Some(BuildFault::Silent) {
        shared.ended.cancelled().await;
    }
    let requested_ns = shared.now_ns();
    let (proposer, claim) = shared.state().randao_claim(requested_ns, &request)?;
    if verify(shared, claim.into_iter().map(Some).collect()).await.iter().any(Option::is_none) {
        let rejection = Rejection::WrongRandao(proposer);
        shared
            .state()
            .messages_mut()
            .rejected(&format!("request for a block of slot {}", request.slot), &rejection);
        return Err(rejection);
    }
    let (plan, preset) = {
        let state = shared.state();
        (state.plan(requested_ns, &request)?, state.spec().preset)
    };
    let proposal = contents::assemble(preset, &plan);
    let root = proposal.block_root();
    // The chain keeps what will not come back with the signature: a builder's payload before Gloas, the beacon node's own since.
    let (response, kept) = match (plan.fork >= Fork::Gloas, plan.by_builder) {
        (true, false) => (proposal.clone(), Some(proposal)),
        (false, true) => {
            (contents::blind(&proposal).map_err(|_| Rejection::WrongContent("encoding"))?, Some(proposal))
        }
        _ => (proposal, None),
    };
    let (now_ns, due_ns) = (shared.now_ns(), requested_ns + request.node.build_ns());
    shared.state().note_built(&request, root, now_ns.max(due_ns), kept);
    if now_ns < due_ns {
        shared.clock.until(due_ns).await;
    }
    Ok(response)
}

async fn validate_block(
    shared: &Arc<Shared>,
    signed: &SignedProposal,
    xmss: Option<&XmssSignature>,
    blinded: bool,
) -> Result<Seen, Rejection> {
    let at_ns = shared.now_ns();
    // Each node submits the block. To verify every copy would take the processors from the nodes' attestations.
    let _permit = shared.one_block.acquire().await.expect("the semaphore is never closed");
    if shared.state().knows_block(signed) {
        return Ok(Seen::Before);
    }
    let encoding = |_| Rejection::WrongContent("encoding");
    // Blocks may have megabytes, so this runs without the lock on the state.
    let content = contents::content(signed.proposal()).map_err(encoding)?;
    let body = contents::without_blobs(signed).map_err(encoding)?;
    let claims = shared.state().block_claims(signed, &content)?;
    let xmss = content.xmss.as_ref().zip(xmss);
    let verified = verify(shared, if xmss.is_some() { Vec::new() } else { claims.list() }).await;
    let arrival = Arrival { at_ns, verified_ns: shared.now_ns(), signed, content: &content, blinded };
    let (seen, events) = {
        let mut state = shared.state();
        let checks = match xmss {
            Some(xmss) => state.xmss_checks(&arrival, &claims, xmss)?,
            None => claims.checks(&verified),
        };
        let taken = state.propose(&arrival, &checks)?;
        if taken.0 == Seen::New {
            state.keep_body(body);
        }
        taken
    };
    shared.publish(events);
    Ok(seen)
}

fn note_block(shared: &Arc<Shared>, signed: &SignedProposal, result: &Result<Seen, Rejection>) {
    let name = || format!("block {} of slot {}", signed.block_root(), signed.slot());
    note(&mut shared.state(), name, result);
}

fn note(state: &mut ChainState, name: impl FnOnce() -> String, result: &Result<Seen, Rejection>) {
    match result {
        Ok(Seen::Before) => state.messages_mut().counts.duplicates += 1,
        Ok(Seen::New) => {}
        Err(rejection) => state.messages_mut().rejected(&name(), rejection),
    }
}
