"""A builder for Flashbots' relay, and a stand-in for the relay's block validation, which accepts every block.

builder.py BEACON_NODE EXECUTION_CLIENT RELAY VALIDATION_PORT COURSE

Geth builds each block. Its only transaction pays the proposer. The file COURSE says when there is to be no bid, or no
payment. The key is public.
"""

import json
import re
import sys
import threading
import urllib.error
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import rlp
from api import Beacon, execution, request
from course import BID_WEI, read_course
from py_ecc.bls import G2ProofOfPossession as Bls
from wallet import WALLETS, Wallet, address_of, from_hex

SECRET_KEY = 2
PUBLIC_KEY = f"0x{Bls.SkToPk(SECRET_KEY).hex()}"
WALLET = WALLETS - 1
DOMAIN_APPLICATION_BUILDER = bytes([0, 0, 0, 1])
NUMBERS = ["blockNumber", "gasLimit", "gasUsed", "timestamp", "baseFeePerGas", "blobGasUsed", "excessBlobGas"]
NUMBERS += ["index", "validatorIndex", "amount"]


class Validation(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        call = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"jsonrpc": "2.0", "id": call["id"], "result": None}).encode())


def merkle_root(chunks: list[bytes]) -> bytes:
    layer = [chunk.ljust(32, b"\0") for chunk in chunks]
    while len(layer) & (len(layer) - 1):
        layer.append(bytes(32))
    while len(layer) > 1:
        layer = [sha256(left + right).digest() for left, right in zip(layer[::2], layer[1::2], strict=True)]
    return layer[0]


def root_of(field: str) -> bytes:
    """The SSZ root of a number or of bytes, as the Beacon API writes them."""
    packed = from_hex(field) if field.startswith("0x") else int(field).to_bytes(32, "little")
    return merkle_root([packed[at : at + 32] for at in range(0, len(packed), 32)])


def signature(trace: dict[str, str], fork_version: str) -> str:
    domain = DOMAIN_APPLICATION_BUILDER + merkle_root([from_hex(fork_version), bytes(32)])[:28]
    root = merkle_root([root_of(field) for field in trace.values()])
    return f"0x{Bls.Sign(SECRET_KEY, merkle_root([root, domain])).hex()}"


def for_beacon_api(fields: dict[str, Any]) -> dict[str, Any]:
    """An object of the Engine API with the names and decimal numbers of the Beacon API."""
    decimal = {name: str(int(value, 16)) if name in NUMBERS else value for name, value in fields.items()}
    return {re.sub("[A-Z]", lambda capital: f"_{capital[0].lower()}", name): value for name, value in decimal.items()}


def build(event: Any, payee: str) -> Any:
    given = event["payload_attributes"]
    attributes = {
        "timestamp": hex(int(given["timestamp"])),
        "prevRandao": given["prev_randao"],
        "suggestedFeeRecipient": address_of(WALLET),
        "parentBeaconBlockRoot": given["parent_beacon_block_root"],
        "withdrawals": [
            {
                "index": hex(int(each["index"])),
                "validatorIndex": hex(int(each["validator_index"])),
                "address": each["address"],
                "amount": hex(int(each["amount"])),
            }
            for each in given["withdrawals"]
        ],
    }
    payment = rlp.encode(Wallet(WALLET, beacon.url, [client]).signed(b"\2", payee, BID_WEI, b""))
    built = execution(
        client, "testing_buildBlockV1", event["parent_block_hash"], attributes, [f"0x02{payment.hex()}"], "0x"
    )
    payload = for_beacon_api(built["executionPayload"])
    return payload | {"withdrawals": [for_beacon_api(each) for each in payload["withdrawals"]]}


def bid(event: Any) -> str:
    slot = event["proposal_slot"]
    part = next((name for name, slots in read_course(course).items() if int(slot) in slots), None)
    duties = {duty["slot"]: duty["entry"]["message"] for duty in request(f"{relay}/relay/v1/builder/validators")}
    if part == "missing" or slot not in duties:
        return "no bid"
    registered = duties[slot]
    payload = build(event, address_of(WALLET) if part == "unpaid" else registered["fee_recipient"])
    # The order is that of the container BidTrace.
    trace = {
        "slot": slot,
        "parent_hash": payload["parent_hash"],
        "block_hash": payload["block_hash"],
        "builder_pubkey": PUBLIC_KEY,
        "proposer_pubkey": registered["pubkey"],
        "proposer_fee_recipient": registered["fee_recipient"],
        "gas_limit": payload["gas_limit"],
        "gas_used": payload["gas_used"],
        "value": str(BID_WEI),
    }
    submission = {
        "message": trace,
        "execution_payload": payload,
        "blobs_bundle": {"commitments": [], "proofs": [], "blobs": []},
        "execution_requests": {"deposits": [], "withdrawals": [], "consolidations": []},
        "signature": signature(trace, beacon.spec["GENESIS_FORK_VERSION"]),
    }
    request(f"{relay}/relay/v1/builder/blocks", submission)
    return "the relay has the bid"


beacon, client, relay, course = Beacon(sys.argv[1]), sys.argv[2], sys.argv[3], Path(sys.argv[5])
threading.Thread(
    target=ThreadingHTTPServer(("127.0.0.1", int(sys.argv[4])), Validation).serve_forever, daemon=True
).start()
for announced in beacon.events("payload_attributes"):
    try:
        outcome = bid(announced["data"])
    except urllib.error.HTTPError as refusal:
        outcome = refusal.read().decode()
    except (OSError, RuntimeError) as error:
        outcome = str(error)
    print(f"slot {announced['data']['proposal_slot']}: {outcome}", flush=True)
