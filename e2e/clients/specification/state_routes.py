"""The routes that show the chain's configuration, blocks and states."""

from typing import Any

import duties
from chain import Chain
from encoding import Refused, chunks, from_hex, to_json
from forks import SLOTS_PER_EPOCH, gloas, heze, izar, spec_of
from server import Request, route

XMSS_KEY_BYTES = 40


def found(data: Any, **fields: Any) -> dict:
    return {"execution_optimistic": False, "finalized": False, "data": data, **fields}


def slots_of(chain: Chain, epoch: int) -> range:
    if epoch > chain.slot // SLOTS_PER_EPOCH + 1:
        raise Refused(400, "the epoch is too far ahead")
    if chain.spec_at(epoch * SLOTS_PER_EPOCH) is izar and chain.spec_at(chain.slot) is not izar:
        raise Refused(503, "the duties of Izar are unknown before the fork")
    return range(epoch * SLOTS_PER_EPOCH, (epoch + 1) * SLOTS_PER_EPOCH)


def find_block_root(chain: Chain, name: str) -> Any:
    root: bytes | None
    if name.startswith("0x"):
        root = from_hex(name)
    elif name.isdigit():
        root = None if chain.block_in(int(name)) is None else chain.ancestor(int(name))
    else:
        named = {
            "head": chain.head().root,
            "genesis": chain.ancestor(0),
            "finalized": chain.store.finalized_checkpoint.root,
        }
        root = named.get(name)
    if root not in chain.signed_blocks:
        raise Refused(404, "no such block")
    return gloas.Root(root)


def find_state(chain: Chain, name: str) -> Any:
    if name.isdigit():
        return chain.state_at(int(name), chain.ancestor(int(name)))
    if name == "finalized":
        checkpoint = chain.store.finalized_checkpoint
        return chain.state_at(int(checkpoint.epoch) * SLOTS_PER_EPOCH, checkpoint.root)
    return chain.state_at(chain.slot)


@route("GET", "v1/config/spec")
def configuration(request: Request) -> dict:
    newest = request.chain.plan.specs[-1]
    preset = {name: value for name, value in vars(newest).items() if name.isupper() and isinstance(value, int | bytes)}
    # Izar drops some settings that Heze still needs.
    return {"data": {**preset, **heze.config._asdict(), **newest.config._asdict(), "CONFIG_NAME": "specification"}}


@route("GET", "v1/config/deposit_contract")
def deposit_contract(_request: Request) -> dict:
    return {"data": {"chain_id": heze.config.DEPOSIT_CHAIN_ID, "address": heze.config.DEPOSIT_CONTRACT_ADDRESS}}


@route("GET", "v1/beacon/genesis")
def genesis(request: Request) -> dict:
    data = {
        "genesis_time": request.chain.plan.genesis_time,
        "genesis_validators_root": request.chain.genesis.genesis_validators_root,
        "genesis_fork_version": gloas.config.GENESIS_FORK_VERSION,
    }
    return {"data": data}


@route("GET", "v1/node/version")
def version(_request: Request) -> dict:
    return {"data": {"version": "specification/v1"}}


@route("GET", "v1/node/peer_count")
def peer_count(_request: Request) -> dict:
    return {"data": {"connected": 50, "connecting": 0, "disconnected": 0, "disconnecting": 0}}


@route("GET", "v1/node/syncing")
def syncing(request: Request) -> dict:
    head_slot = request.chain.head_slot()
    data = {
        "head_slot": head_slot,
        "sync_distance": max(request.chain.slot - head_slot, 0),
        "is_syncing": False,
        "is_optimistic": False,
        "el_offline": False,
    }
    return {"data": data}


@route("GET", r"v1/beacon/headers/(\w+)")
def header(request: Request, name: str) -> dict:
    chain = request.chain
    root = find_block_root(chain, name)
    signed = chain.signed_blocks[root]
    slot = signed.message.slot
    signed_header = chain.spec_at(slot).compute_signed_block_header(signed)
    return found({"root": root, "canonical": chain.ancestor(slot) == root, "header": signed_header})


@route("GET", r"v1/beacon/blocks/(\w+)/root")
def block_root(request: Request, name: str) -> dict:
    return found({"root": find_block_root(request.chain, name)})


@route("GET", r"v2/beacon/blocks/(\w+)")
def block(request: Request, name: str) -> dict:
    signed = request.chain.signed_blocks[find_block_root(request.chain, name)]
    return found(signed, version=request.chain.spec_at(signed.message.slot).fork)


@route("GET", r"v1/beacon/execution_payload_envelopes/(\w+)")
def envelope(request: Request, name: str) -> dict:
    root = find_block_root(request.chain, name)
    if root not in request.chain.envelopes:
        raise Refused(404, "no such envelope")
    signed = request.chain.envelopes[root]
    return found(signed, version=request.chain.spec_at(signed.message.payload.slot_number).fork)


@route("GET POST", r"v1/beacon/states/(\w+)/validators")
def validators(request: Request, name: str) -> dict:
    if request.body:
        ids = request.json().get("ids") or []
    else:
        ids = [each for each in request.query.get("id", "").split(",") if each]
    return found(describe_validators(find_state(request.chain, name), ids))


@route("GET", r"v1/beacon/states/(\w+)/validators/(\w+)")
def validator(request: Request, name: str, validator_id: str) -> dict:
    described = describe_validators(find_state(request.chain, name), [validator_id])
    if not described:
        raise Refused(404, "no such validator")
    return found(described[0])


def describe_validators(state: Any, ids: list[str]) -> list[dict]:
    """An empty list of ids stands for all validators. A run ends before any validator has left."""
    if spec_of(state) is not izar and any(len(each) == len("0x") + 2 * XMSS_KEY_BYTES for each in ids):
        raise Refused(500, "a key must have 48 bytes")
    described = []
    for index, entry in enumerate(state.validators):
        if ids and str(index) not in ids and to_json(entry.pubkey) not in ids:
            continue
        status = "active_ongoing" if entry.exit_epoch == gloas.FAR_FUTURE_EPOCH else "active_exiting"
        described.append({"index": index, "balance": state.balances[index], "status": status, "validator": entry})
    return described


@route("GET", r"v1/beacon/states/(\w+)/(validator_pq_registrations|pending_consolidations)")
def state_list(request: Request, name: str, field: str) -> dict:
    state = find_state(request.chain, name)
    fork = spec_of(state).fork
    if field not in type(state).model_fields:
        raise Refused(400, f"a state of {fork} has no {field}")
    return found(getattr(state, field), version=fork)


@route("GET", r"v1/beacon/states/(\w+)/finality_checkpoints")
def checkpoints(request: Request, name: str) -> dict:
    state = find_state(request.chain, name)
    data = {
        "previous_justified": state.previous_justified_checkpoint,
        "current_justified": state.current_justified_checkpoint,
        "finalized": state.finalized_checkpoint,
    }
    return found(data)


@route("GET", r"v1/beacon/states/\w+/committees")
def committees(request: Request) -> dict:
    chain = request.chain
    if "slot" in request.query:
        slots = [int(request.query["slot"])]
    else:
        slots = list(slots_of(chain, int(request.query.get("epoch", chain.slot // SLOTS_PER_EPOCH))))
    data = []
    for slot in slots:
        for index, members in enumerate(duties.committees(chain, slot)):
            data.append({"index": index, "slot": slot, "validators": members})
    return found(data)


@route("GET", r"v1/beacon/states/\w+/sync_committees")
def sync_committees(request: Request) -> dict:
    if request.chain.spec_at(request.chain.slot) is izar:
        raise Refused(400, "Izar has no sync committee duties")
    members = duties.sync_committee(request.chain)
    return found({"validators": members, "validator_aggregates": chunks(members, duties.SYNC_SUBCOMMITTEE_SIZE)})
