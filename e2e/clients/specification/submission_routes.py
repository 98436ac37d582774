"""The routes that take the cluster's messages and hand them to the judge."""

import json
from collections.abc import Callable
from typing import Any

from encoding import Refused, chunks, from_hex, from_json, split_fields
from forks import fulu, gloas, izar
from server import Answer, Request, error_answer, route

PROOF_BYTES = 48
BLOB_BYTES = 131072


def submit_all(
    request: Request, kind: str, judge: Callable[[Any, int], None], slot_of: Callable[[Any], int] | None = None
) -> Answer:
    """Judges each message of a list. With `slot_of`, the request's header must name the fork of that slot."""
    site = request.site
    spec = gloas if slot_of is None else request.named_fork()
    if spec is izar and kind == "SignedAggregateAndProof":
        request.fail("Izar has no aggregates")
    failures = []
    for position, item in enumerate(request.json()):
        text = spec.fork + json.dumps(item)
        if text in site.accepted_texts:
            continue
        try:
            message = from_json(item, getattr(spec, kind))
            if slot_of is not None and request.chain.spec_at(slot_of(message)) is not spec:
                raise Refused(400, "the header names another fork")
        except Refused as refusal:
            site.faults[f"{kind}: {refusal}"] += 1
            failures.append({"index": position, "message": str(refusal)})
            continue
        try:
            judge(message, request.came_ms)
        except Refused as refusal:
            failures.append({"index": position, "message": str(refusal)})
            continue
        site.accepted_texts.add(text)
    if failures:
        return error_answer(400, "some items failed", failures=failures)
    return Answer()


@route("POST", "v2/beacon/pool/attestations")
def attestations(request: Request) -> Answer:
    return submit_all(request, "SingleAttestation", request.site.judge.on_attestation, lambda each: each.data.slot)


@route("POST", "v2/validator/aggregate_and_proofs")
def aggregates(request: Request) -> Answer:
    judge = request.site.judge.on_aggregate
    return submit_all(request, "SignedAggregateAndProof", judge, lambda each: each.message.aggregate.data.slot)


@route("POST", "v1/beacon/pool/sync_committees")
def sync_messages(request: Request) -> Answer:
    return submit_all(request, "SyncCommitteeMessage", request.site.judge.on_sync_message)


@route("POST", "v1/validator/contribution_and_proofs")
def contributions(request: Request) -> Answer:
    return submit_all(request, "SignedContributionAndProof", request.site.judge.on_contribution)


@route("POST", "v1/beacon/pool/payload_attestations")
def payload_attestations(request: Request) -> Answer:
    judge = request.site.judge.on_payload_attestation
    return submit_all(request, "PayloadAttestationMessage", judge, lambda each: each.data.slot)


@route("POST", "v1/validator/proposer_preferences")
def preferences(request: Request) -> Answer:
    judge = request.site.judge.on_preferences
    return submit_all(request, "SignedProposerPreferences", judge, lambda each: each.message.proposal_slot)


@route("POST", "v1/beacon/pool/voluntary_exits")
def voluntary_exit(request: Request) -> None:
    request.require_before_izar(request.chain.slot, "signed exits")
    request.site.judge.on_exit(from_json(request.json(), gloas.SignedVoluntaryExit), request.came_ms)


@route("POST", "v2/beacon/blocks")
def block(request: Request) -> None:
    spec = request.named_fork()
    data = request.body
    if spec is fulu:
        data, _proofs, _blobs = split_fields(data, 3)
    signed = spec.SignedBeaconBlock.decode_bytes(data)
    request.require_fork_of(signed.message.slot, "block")
    request.site.judge.on_block(signed, request.came_ms)


@route("POST", "v1/beacon/execution_payload_envelopes")
def envelope(request: Request) -> None:
    data = request.body
    blob_data = None
    if request.headers["Eth-Blob-Data-Included"] == "true":
        data, proofs, blobs = split_fields(data, 3)
        blob_data = (chunks(blobs, BLOB_BYTES), chunks(proofs, PROOF_BYTES))
    signed = request.named_fork().SignedExecutionPayloadEnvelope.decode_bytes(data)
    request.require_fork_of(signed.message.payload.slot_number, "envelope")
    request.site.judge.on_envelope(signed, blob_data, request.node, request.came_ms)


@route("POST", "v1/validator/prepare_beacon_proposer")
def fee_recipients(request: Request) -> None:
    for entry in request.json():
        request.chain.pools.fee_recipients[int(entry["validator_index"])] = from_hex(entry["fee_recipient"])


@route("POST", "v1/validator/builder_preferences")
def builder_preferences(request: Request) -> None:
    for entry in request.json():
        request.require_fork_of(int(entry["auth"]["message"]["slot"]), "builder preferences")


@route("POST", "v1/validator/(?:beacon|sync)_committee_subscriptions")
@route("POST", "v1/validator/register_validator")
def ignore(_request: Request) -> None:
    """The chain has no subnets and no relays."""
