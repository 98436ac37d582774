"""The Beacon API of the mock chain, with mainnet's response sizes. Each route returns a body, or None for 404."""

import functools
import json
from dataclasses import dataclass
from typing import Any

import blocks
from blocks import EMPTY_SIGNATURE, attestation_data, checkpoint, root
from chain import Chain, DutyId, Submission
from encoding import Json, bitlist, bitvector, envelope, envelope_of_quoted
from spec import (
    COMMITTEE_SIZE,
    COMMITTEES,
    EPOCH_SLOTS,
    FORK_EPOCHS,
    FORK_VERSIONS,
    GENESIS_ROOT,
    GENESIS_TIME,
    GWEI_PER_ETH,
    SPEC,
    WITHDRAWAL_ADDRESS,
    now,
)

FAR_FUTURE_EPOCH = 2**64 - 1
REWARD_GWEI = {"head": 2300, "target": 4400, "source": 2370, "inactivity": 0}


@dataclass(frozen=True)
class Request:
    path: str
    query: dict[str, str]
    body: bytes
    has_ssz_body: bool
    # True only for full blocks. All other routes respond in JSON, whatever the client prefers.
    wants_ssz: bool

    @property
    def is_v2(self) -> bool:
        return self.path.startswith("/eth/v2/")

    def json(self) -> Any:
        return json.loads(self.body)


def respond(chain: Chain, request: Request) -> bytes | None:
    match request.path.split("/")[3:]:
        case ["config", name]:
            return config(name)
        case ["node", name]:
            return node(chain, request, name)
        case ["validator", "duties", kind, epoch]:
            return duties(chain, request, kind, int(epoch))
        case ["validator", *route]:
            return validator(chain, request, route)
        case ["beacon", "states", _, *route]:
            return state(chain, request, route)
        case ["beacon", "headers" | "blocks" | "blinded_blocks" as kind, block_id, *rest]:
            return block(chain, request, block_id, [kind, *rest])
        case ["beacon", "genesis"]:
            return genesis()
        case ["beacon", "pool", "attestations"]:
            return submit_attestations(chain, request)
        case ["beacon", "rewards", "attestations", _]:
            return rewards(chain, request)
    return None


def genesis() -> bytes:
    return envelope(
        {
            "genesis_time": GENESIS_TIME,
            "genesis_fork_version": FORK_VERSIONS["GENESIS"],
            "genesis_validators_root": GENESIS_ROOT,
        }
    )


def config(name: str) -> bytes | None:
    match name:
        case "spec":
            return envelope(SPEC)
        case "deposit_contract":
            address = "0x00000000219ab540356cBB839Cbe05303d7705Fa"
            return envelope({"chain_id": SPEC["DEPOSIT_CHAIN_ID"], "address": address})
        case "fork_schedule":
            versions = list(FORK_VERSIONS.values())
            forks = zip([versions[0], *versions[:-1]], versions, FORK_EPOCHS.values(), strict=True)
            return envelope([{"previous_version": old, "current_version": new, "epoch": at} for old, new, at in forks])
    return None


def node(chain: Chain, request: Request, name: str) -> bytes | None:
    match name:
        case "syncing":
            flags = {"is_syncing": False, "is_optimistic": False, "el_offline": False}
            return envelope({"head_slot": chain.head, "sync_distance": 0, **flags})
        case "peer_count":
            return envelope({"connected": 90, "connecting": 0, "disconnected": 0, "disconnecting": 0})
        case "version" if request.is_v2:
            build = {"version": "v8.1.0", "commit": "0x00000000"}
            beacon_node = {"code": "LH", "name": "Lighthouse", **build}
            return envelope({"beacon_node": beacon_node, "execution_client": {"code": "GE", "name": "Geth", **build}})
        case "version":
            return envelope({"version": "Lighthouse/v8.1.0-0000000/x86_64-linux"})
    return None


def duties(chain: Chain, request: Request, kind: str, epoch: int) -> bytes | None:
    slots = range(epoch * EPOCH_SLOTS, (epoch + 1) * EPOCH_SLOTS)
    previous_root, current_root = root(slots.start - EPOCH_SLOTS - 1), root(slots.start - 1)

    match kind:
        case "attester":
            wanted = set(chain.find_validators(request.json()))
            found = [vars(duty) for slot in slots for duty in chain.duties(slot) if duty.validator_index in wanted]
            return envelope(found, dependent_root=previous_root)
        case "proposer":
            pubkey = "0x" + "a1" * 48
            found = [{"pubkey": pubkey, "validator_index": blocks.proposer(slot), "slot": slot} for slot in slots]
            return envelope(found, dependent_root=previous_root if request.is_v2 else current_root)
        case "sync":
            return envelope([])
    return None


def validator(chain: Chain, request: Request, route: list[str]) -> bytes | None:
    match route:
        case ["attestation_data"]:
            return envelope(attestation_data(int(request.query["slot"])))
        case ["aggregate_attestation"]:
            return aggregate(chain, int(request.query["slot"]), int(request.query["committee_index"]))
        case ["aggregate_and_proofs"]:
            return submit_aggregates(chain, request)
        case ["liveness", _]:
            return envelope([{"index": index, "is_live": True} for index in chain.find_validators(request.json())])
        case ["prepare_beacon_proposer" | "register_validator"]:
            return b""
        case ["beacon_committee_subscriptions" | "sync_committee_subscriptions"]:
            return b""
    return None


def aggregate(chain: Chain, slot: int, committee: int) -> bytes:
    # Any real signature will do, because it only has to decode.
    signature = next((each.signature for each in chain.attestations.values()), EMPTY_SIGNATURE)
    attestation = {
        "aggregation_bits": bitlist(2**COMMITTEE_SIZE - 1, COMMITTEE_SIZE),
        "data": attestation_data(slot),
        "signature": signature,
        "committee_bits": bitvector(1 << committee, COMMITTEES),
    }
    return envelope(attestation, version="fulu")


def submit_attestations(chain: Chain, request: Request) -> bytes:
    for attestation in request.json():
        duty = DutyId(int(attestation["data"]["slot"]), int(attestation["attester_index"]))
        chain.attestations.setdefault(duty, Submission(now(), attestation["signature"]))
    return b""


def submit_aggregates(chain: Chain, request: Request) -> bytes:
    for message in (signed["message"] for signed in request.json()):
        duty = DutyId(int(message["aggregate"]["data"]["slot"]), int(message["aggregator_index"]))
        chain.aggregates.setdefault(duty, Submission(now(), message["selection_proof"]))
    return b""


def state(chain: Chain, request: Request, route: list[str]) -> bytes | None:
    match route:
        case ["validators"]:
            ids = (request.json().get("ids") or []) if request.body else request.query.get("id", "").split(",")
            return envelope([validator_entry(chain, index) for index in chain.find_validators(filter(None, ids))])
        case ["validators", validator_id]:
            found = chain.find_validators([validator_id])
            return envelope(validator_entry(chain, found[0])) if found else None
        case ["pending_deposits" | "pending_partial_withdrawals" | "pending_consolidations"]:
            return envelope([], version="fulu")
        case ["finality_checkpoints"]:
            epoch = chain.head // EPOCH_SLOTS
            justified, finalized = checkpoint(epoch - 1), checkpoint(epoch - 2)
            return envelope({"previous_justified": finalized, "current_justified": justified, "finalized": finalized})
        case ["committees"]:
            return committees(chain, int(request.query.get("slot", chain.head)))
        case ["sync_committees"]:
            return envelope({"validators": list(range(512)), "validator_aggregates": []})
    return None


def validator_entry(chain: Chain, index: int) -> Json:
    fields = {
        "pubkey": chain.pubkeys[index],
        "withdrawal_credentials": "0x01" + "00" * 11 + WITHDRAWAL_ADDRESS.removeprefix("0x"),
        "effective_balance": 32 * GWEI_PER_ETH,
        "slashed": False,
        "activation_eligibility_epoch": 100,
        "activation_epoch": 108,
        "exit_epoch": FAR_FUTURE_EPOCH,
        "withdrawable_epoch": FAR_FUTURE_EPOCH,
    }
    status = "active_ongoing"
    if index in chain.exiting:
        exit_epoch = chain.head // EPOCH_SLOTS + 5_000
        fields |= {"exit_epoch": exit_epoch, "withdrawable_epoch": exit_epoch + 256}
        status = "active_exiting"

    return {"index": index, "balance": 32_010_000_000, "status": status, "validator": fields}


@functools.lru_cache(64)
def committees(chain: Chain, slot: int) -> bytes:
    firsts = (10**6 + index * COMMITTEE_SIZE for index in range(COMMITTEES))
    members = [list(map(str, range(first, first + COMMITTEE_SIZE))) for first in firsts]
    for duty in chain.duties(slot):
        members[duty.committee_index][duty.validator_committee_index] = str(duty.validator_index)

    listed = [{"index": str(index), "slot": str(slot), "validators": each} for index, each in enumerate(members)]
    return envelope_of_quoted(listed)


def block(chain: Chain, request: Request, block_id: str, route: list[str]) -> bytes | None:
    if block_id.isdigit():
        slot = int(block_id)
    elif block_id.startswith("0x"):
        slot = blocks.slot_of(block_id)
    else:
        slot = chain.head

    if slot > chain.head:
        return None

    match route:
        case ["headers"]:
            return blocks.header_json(slot)
        case ["blocks"] if request.wants_ssz:
            return blocks.block_ssz(chain.block(slot))
        case ["blocks"]:
            return blocks.block_json(chain.block(slot), blinded=False)
        case ["blinded_blocks"]:
            return blocks.block_json(chain.block(slot), blinded=True)
        case ["blocks", "attestations"]:
            return envelope(blocks.attestations(chain.block(slot)), version="fulu")
        case ["blocks", "root"]:
            return envelope({"root": root(slot)})
    return None


def rewards(chain: Chain, request: Request) -> bytes:
    total = [REWARD_GWEI | {"validator_index": index} for index in chain.find_validators(request.json())]
    return envelope({"ideal_rewards": ideal_rewards(), "total_rewards": total})


@functools.cache
def ideal_rewards() -> list[Json]:
    """Lighthouse lists every possible effective balance."""
    return [
        {part: gwei * ether // 32 for part, gwei in REWARD_GWEI.items()} | {"effective_balance": ether * GWEI_PER_ETH}
        for ether in range(1, 2049)
    ]
