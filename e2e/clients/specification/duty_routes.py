"""The routes that tell validators their duties and the data to sign."""

from typing import Any

import duties
import production
from chain import Chain
from encoding import Refused, chunks, from_hex, from_json, join_fields
from forks import SLOTS_PER_EPOCH, fulu, gloas, heze, izar
from server import Answer, Request, route
from ssz.byte_arrays import ByteList
from ssz.container import Container
from state_routes import slots_of

LOCAL_PAYLOAD_WEI = 10**16
CONSENSUS_REWARD_WEI = 10**15
DOMAIN_REQUEST_AUTH = "0x0b000001"
VRF_NODE_BYTES = 40


class AuthData(ByteList):
    LIMIT = 4096


class BuilderRequestAuth(Container):
    """A container of the builder specification, which has no executable form."""

    data: AuthData
    slot: gloas.Slot


def duties_answer(chain: Chain, epoch: int, entries: list[dict], lookahead: int = 1) -> dict:
    """The duties depend on the last block before the epoch that lies `lookahead` epochs back."""
    validators = chain.state_at(chain.slot).validators
    return {
        "dependent_root": chain.dependent_root(epoch, lookahead),
        "execution_optimistic": False,
        "data": [{"pubkey": validators[entry["validator_index"]].pubkey, **entry} for entry in entries],
    }


def requested_validators(request: Request) -> set[int]:
    return {int(index) for index in request.json()}


@route("POST", r"v1/validator/duties/attester/(\d+)")
def attester_duties(request: Request, epoch: str) -> dict:
    wanted = requested_validators(request)
    entries = []
    for slot in slots_of(request.chain, int(epoch)):
        committees = duties.committees(request.chain, slot)
        for index, members in enumerate(committees):
            for member in wanted.intersection(members):
                entry = {
                    "validator_index": member,
                    "committee_index": index,
                    "committee_length": len(members),
                    "committees_at_slot": len(committees),
                    "validator_committee_index": members.index(member),
                    "slot": slot,
                }
                entries.append(entry)
    return duties_answer(request.chain, int(epoch), entries)


@route("GET", r"v([12])/validator/duties/proposer/(\d+)")
def proposer_duties(request: Request, version: str, epoch: str) -> dict:
    chain = request.chain
    entries = [{"validator_index": duties.proposer(chain, slot), "slot": slot} for slot in slots_of(chain, int(epoch))]
    return duties_answer(chain, int(epoch), entries, lookahead=int(version) - 1)


@route("POST", r"v1/validator/duties/ptc/(\d+)")
def payload_committee_duties(request: Request, epoch: str) -> dict:
    chain = request.chain
    # The upgrade of the state computes the first committees, so nobody knows them before the fork.
    if min(int(epoch) * SLOTS_PER_EPOCH, chain.slot) < chain.plan.fork_slot(gloas):
        raise Refused(400, "no payload committee before Gloas")
    wanted = requested_validators(request)
    entries = []
    for slot in slots_of(chain, int(epoch)):
        for member in wanted & duties.payload_committee(chain, slot):
            entries.append({"validator_index": member, "slot": slot})
    return duties_answer(chain, int(epoch), entries)


@route("POST", r"v1/validator/duties/sync/(\d+)")
def sync_duties(request: Request, epoch: str) -> dict:
    if request.chain.spec_at(int(epoch) * SLOTS_PER_EPOCH) is izar:
        return duties_answer(request.chain, int(epoch), [])
    members = duties.sync_committee(request.chain)
    entries = []
    for member in requested_validators(request).intersection(members):
        positions = [position for position, each in enumerate(members) if each == member]
        entries.append({"validator_index": member, "validator_sync_committee_indices": positions})
    return duties_answer(request.chain, int(epoch), entries)


@route("POST", r"v1/validator/liveness/(\d+)")
def liveness(request: Request, epoch: str) -> dict:
    live = {
        verdict.signer
        for verdict in request.site.judge.verdicts
        if verdict.kind == "attestation" and verdict.slot // SLOTS_PER_EPOCH == int(epoch)
    }
    return {"data": [{"index": index, "is_live": index in live} for index in requested_validators(request)]}


@route("GET", "v1/validator/attestation_data")
def attestation_data(request: Request) -> dict:
    return {"data": duties.attestation_data(request.chain, int(request.query["slot"]), request.node)}


@route("GET", "v1/validator/payload_attestation_data")
def payload_attestation_data(request: Request) -> dict | Answer:
    slot = int(request.query["slot"])
    data = duties.payload_attestation_data(request.chain, slot, request.node)
    if data is None:
        return Answer(204)
    return {"data": data, "version": request.chain.spec_at(slot).fork}


@route("GET", "v2/validator/aggregate_attestation")
def aggregate(request: Request) -> dict:
    slot = int(request.query["slot"])
    request.require_before_izar(slot, "aggregates")
    data_root = from_hex(request.query["attestation_data_root"])
    data = duties.aggregate(request.chain, slot, data_root, int(request.query["committee_index"]))
    if data is None:
        raise Refused(404, "no attestation has this data")
    return {"data": data, "version": request.chain.spec_at(slot).fork}


@route("GET", "v1/validator/sync_committee_contribution")
def contribution(request: Request) -> dict:
    slot = int(request.query["slot"])
    request.require_before_izar(slot, "contributions")
    root = from_hex(request.query["beacon_block_root"])
    data = duties.contribution(request.chain, slot, root, int(request.query["subcommittee_index"]))
    if data is None:
        raise Refused(404, "no sync message has this root")
    return {"data": data}


@route("GET", r"v3/validator/blocks/(\d+)")
def fulu_block(request: Request, slot: str) -> Answer:
    block = production.produce_fulu(request.chain, read_order(request, int(slot), (fulu,)))
    body = join_fields(block.encode_bytes(), b"", b"")
    return block_answer("fulu", body, LOCAL_PAYLOAD_WEI, {"Eth-Execution-Payload-Blinded": "false"})


@route("POST", r"v4/validator/blocks/(\d+)")
def block_with_bid(request: Request, slot: str) -> Answer:
    order = read_order(request, int(slot), (gloas, heze, izar))
    request.require_fork_of(order.slot, "block request")
    fork = request.chain.spec_at(order.slot).fork
    settings = request.json()
    for builder in settings["builders"]:
        check_request_signature(request, order.slot, builder["auth"])
    wants_bids = int(settings["builder_boost_factor"]) > 0
    block, envelope = production.produce_with_bid(request.chain, order, wants_bids)
    if envelope is None:
        bid_wei = int(block.body.signed_execution_payload_bid.message.value) * 10**9
        return block_answer(fork, block.encode_bytes(), bid_wei, {"Eth-Execution-Payload-Included": "false"})
    built = request.chain.built_payloads[envelope.payload.block_hash]
    body = join_fields(block.encode_bytes(), envelope.encode_bytes(), b"".join(built.proofs), b"".join(built.blobs))
    return block_answer(fork, body, LOCAL_PAYLOAD_WEI, {"Eth-Execution-Payload-Included": "true"})


def read_order(request: Request, slot: int, specs: tuple[Any, ...]) -> production.Order:
    if request.chain.spec_at(slot) not in specs or slot <= request.chain.head_slot():
        raise Refused(400, "not a slot for this route")
    graffiti = from_hex(request.query.get("graffiti", "0x")).ljust(32, b"\0")
    reveal = from_hex(request.query["randao_reveal"])
    if request.chain.spec_at(slot) is izar:
        reveal = read_vrf_proof(request, slot, reveal)
    return production.Order(slot, reveal, graffiti, request.node)


def read_vrf_proof(request: Request, slot: int, reveal: bytes) -> Any:
    if "skip_randao_verification" in request.query:
        raise Refused(400, "Izar cannot skip the verification of the RANDAO reveal")
    if len(reveal) != VRF_NODE_BYTES * izar.VRFProof.LENGTH:
        request.fail(f"block request: the RANDAO reveal has {len(reveal)} bytes")
    proof = izar.VRFProof(data=chunks(reveal, VRF_NODE_BYTES))
    state = request.chain.state_at(slot)
    if not izar.is_valid_vrf_proof(state, izar.get_beacon_proposer_index(state), izar.Slot(slot), proof):
        request.fail("block request: the RANDAO reveal does not match the proposer's VRF root")
    return proof


def check_request_signature(request: Request, slot: int, signed: dict) -> None:
    """A builder would answer only a request that the slot's proposer has signed."""
    message = from_json(signed["message"], BuilderRequestAuth)
    domain = gloas.compute_domain(gloas.DomainType(DOMAIN_REQUEST_AUTH))
    spec = request.chain.spec_at(slot)
    proposer = duties.proposer(request.chain, slot)
    key = request.chain.state_at(slot).validators[proposer].pubkey
    signature = from_hex(signed["signature"])
    request.site.judge.note_leaf("request to a builder", slot, proposer, signature)
    verify = izar.xmss_verify if spec is izar else spec.bls.Verify
    if not verify(key, spec.compute_signing_root(message, domain), signature):
        request.site.faults["a request to a builder has a wrong signature"] += 1


def block_answer(fork: str, body: bytes, payload_wei: int, form: dict[str, str]) -> Answer:
    headers = {
        "Content-Type": "application/octet-stream",
        "Eth-Consensus-Version": fork,
        "Eth-Execution-Payload-Value": payload_wei,
        "Eth-Consensus-Block-Value": CONSENSUS_REWARD_WEI,
        **form,
    }
    return Answer(200, headers, body)
