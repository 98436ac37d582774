"""Blocks of mainnet's size. Every slot has one, and the chain never reorganises."""

import functools
import hashlib
import struct
from dataclasses import dataclass

from encoding import Json, Variable, bitlist, bitvector, envelope, from_hex, ssz
from spec import COMMITTEE_SIZE, COMMITTEES, EPOCH_SLOTS, GENESIS_TIME, SLOT_SECONDS

EMPTY_SIGNATURE = "0xc0" + "00" * 95
TRANSACTIONS = [b"\x02" + b"\xab" * 599] * 200
ATTESTERS_PER_SLOT = COMMITTEES * COMMITTEE_SIZE

# A block has attestations for so many earlier slots.
INCLUDED_SLOTS = 3


@dataclass(frozen=True)
class Block:
    slot: int
    # The aggregation bits of the validators that did not attest, for each included slot, latest first.
    absent: tuple[int, ...]


def root(slot: int) -> str:
    """A block's root starts with its slot, so that `slot_of` needs no table."""
    return f"0x{slot:016x}" + hashlib.sha256(b"%d" % slot).hexdigest()[16:]


def slot_of(block_root: str) -> int:
    return int(block_root[:18], 16)


def proposer(slot: int) -> int:
    return slot % 10**6


def checkpoint(epoch: int) -> Json:
    return {"epoch": epoch, "root": root(epoch * EPOCH_SLOTS)}


def attestation_data(slot: int) -> Json:
    epoch = slot // EPOCH_SLOTS
    return {
        "slot": slot,
        "index": 0,
        "beacon_block_root": root(slot),
        "source": checkpoint(epoch - 1),
        "target": checkpoint(epoch),
    }


def attestations(block: Block) -> list[Json]:
    """One aggregate with all attestations of the previous slot, and three nearly empty ones."""

    def aggregate(age: int, attesters: int) -> Json:
        return {
            "aggregation_bits": bitlist(attesters & ~block.absent[age - 1], ATTESTERS_PER_SLOT),
            "data": attestation_data(block.slot - age),
            "signature": EMPTY_SIGNATURE,
            "committee_bits": bitvector(2**COMMITTEES - 1, COMMITTEES),
        }

    stragglers = [aggregate(age, 1) for age in range(1, INCLUDED_SLOTS + 1)]
    return [aggregate(1, 2**ATTESTERS_PER_SLOT - 1), *stragglers]


def common_fields(slot: int) -> Json:
    """The fields that a block shares with its header."""
    return {"slot": slot, "proposer_index": proposer(slot), "parent_root": root(slot - 1), "state_root": root(slot)}


def header_json(slot: int) -> bytes:
    header = {"message": common_fields(slot) | {"body_root": root(slot)}, "signature": EMPTY_SIGNATURE}
    return envelope({"root": root(slot), "canonical": True, "header": header})


def execution_payload(slot: int, *, blinded: bool) -> Json:
    filler = root(slot)

    lists: Json
    if blinded:
        lists = {"transactions_root": filler, "withdrawals_root": filler}
    else:
        lists = {"transactions": ["0x" + each.hex() for each in TRANSACTIONS], "withdrawals": []}

    return {
        "parent_hash": root(slot - 1),
        "fee_recipient": "0x" + "bb" * 20,
        "state_root": filler,
        "receipts_root": filler,
        "logs_bloom": "0x" + "00" * 256,
        "prev_randao": filler,
        "block_number": slot,
        "gas_limit": 60_000_000,
        "gas_used": 30_000_000,
        "timestamp": GENESIS_TIME + slot * SLOT_SECONDS,
        "extra_data": "0x",
        "base_fee_per_gas": 10**9,
        "block_hash": filler,
        **lists,
        "blob_gas_used": 0,
        "excess_blob_gas": 0,
    }


@functools.lru_cache(32)
def block_json(block: Block, *, blinded: bool) -> bytes:
    filler = root(block.slot)
    payload_field = "execution_payload_header" if blinded else "execution_payload"
    body = {
        "randao_reveal": EMPTY_SIGNATURE,
        "eth1_data": {"deposit_root": filler, "deposit_count": 1, "block_hash": filler},
        "graffiti": filler,
        "proposer_slashings": [],
        "attester_slashings": [],
        "attestations": attestations(block),
        "deposits": [],
        "voluntary_exits": [],
        "sync_aggregate": {"sync_committee_bits": "0x" + "ff" * 64, "sync_committee_signature": EMPTY_SIGNATURE},
        payload_field: execution_payload(block.slot, blinded=blinded),
        "bls_to_execution_changes": [],
        "blob_kzg_commitments": [],
        "execution_requests": {"deposits": [], "withdrawals": [], "consolidations": []},
    }

    message = common_fields(block.slot) | {"body": body}
    return envelope({"message": message, "signature": EMPTY_SIGNATURE}, version="fulu")


@functools.lru_cache(16)
def block_ssz(block: Block) -> bytes:
    """Has the sizes of `block_json`, but zeros in most fields. Charon requests a block in every slot, and parses JSON slowly."""
    signature, empty = from_hex(EMPTY_SIGNATURE), Variable()

    def aggregate(attestation: Json) -> Variable:
        data = struct.pack("<Q", attestation["data"]["slot"]) + bytes(120)
        return Variable(ssz(Variable(from_hex(attestation["aggregation_bits"])), data, signature, b"\xff" * 8))

    payload = ssz(
        bytes(436),  # parent_hash to timestamp
        empty,  # extra_data
        bytes(64),  # base_fee_per_gas, block_hash
        Variable(ssz(*map(Variable, TRANSACTIONS))),
        empty,  # withdrawals
        bytes(16),  # blob_gas_used, excess_blob_gas
    )
    body = ssz(
        signature,  # randao_reveal
        bytes(104),  # eth1_data, graffiti
        empty,  # proposer_slashings
        empty,  # attester_slashings
        Variable(ssz(*map(aggregate, attestations(block)))),
        empty,  # deposits
        empty,  # voluntary_exits
        b"\xff" * 64 + signature,  # sync_aggregate
        Variable(payload),
        empty,  # bls_to_execution_changes
        empty,  # blob_kzg_commitments
        Variable(ssz(empty, empty, empty)),  # execution_requests
    )

    slot = block.slot
    roots = from_hex(root(slot - 1)) + from_hex(root(slot))
    message = ssz(struct.pack("<QQ", slot, proposer(slot)), roots, Variable(body))
    return ssz(Variable(message), signature)
