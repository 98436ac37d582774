"""An execution client that executes nothing, for beacon nodes without one of their own: engine.py PORT CHAIN_ID BLOBS [FILE].

It speaks as much of the Engine API and of eth_* as a beacon node needs to build, publish and show blocks. Every payload is
valid. Payloads have up to BLOBS blobs of zeros, whose commitments and proofs are the point at infinity. Block hashes are
real, because beacon nodes verify them from Gloas on. Run it with the Python that .ci/specification prints.

Each line that is appended to FILE is the hex of a post-quantum registration request (EIP-8483). The next payload carries it.
"""

import hashlib
import http.server
import json
import sys
import threading
import time
from pathlib import Path
from typing import Any

import rlp
from eth_hash.auto import keccak
from trie import HexaryTrie

BLOB = "0x" + "00" * 131072
INFINITY = "0xc0" + "00" * 47
CELLS = 128
GAS_LIMIT = 60_000_000
KEPT = 64
PQ_REGISTRATION_TYPE = b"\x05"

lock = threading.Lock()


def hashed(*parts):
    return "0x" + hashlib.sha256(json.dumps(parts, sort_keys=True).encode()).hexdigest()


GENESIS = {
    "parentHash": "0x" + "00" * 32,
    "feeRecipient": "0x" + "00" * 20,
    "stateRoot": hashed("state"),
    "receiptsRoot": hashed("receipts"),
    "logsBloom": "0x" + "00" * 256,
    "prevRandao": "0x" + "00" * 32,
    "blockNumber": "0x0",
    "gasLimit": hex(GAS_LIMIT),
    "gasUsed": "0x0",
    "timestamp": hex(int(time.time())),
    "extraData": "0x",
    "baseFeePerGas": "0x7",
    "blockHash": hashed("genesis"),
    "transactions": [],
    "withdrawals": [],
    "blobGasUsed": "0x0",
    "excessBlobGas": "0x0",
}


class Chain:
    """The payloads by their hash, and those being built by their id."""

    def __init__(self, most_blobs: int, registrations: Path | None) -> None:
        self.most_blobs = most_blobs
        self.registrations = registrations
        # By block hash, how many registrations a payload and its ancestors carry. So those of an orphaned payload are sent again.
        self.carried: dict[str, int] = {}
        self.payloads = {GENESIS["blockHash"]: GENESIS}
        self.building: dict[str, tuple[dict[str, Any], list[bytes]]] = {}
        self.head = GENESIS

    def new_payload(self, payload, *_):
        self.payloads[payload["blockHash"]] = payload
        return valid(payload["blockHash"])

    def forkchoice_updated(self, state, attributes=None, *_):
        head = state["headBlockHash"]
        self.head = self.payloads.get(head, self.head)
        payload_id = self.build(head, attributes) if attributes else None
        return {"payloadStatus": valid(head), "payloadId": payload_id}

    def build(self, parent, attributes):
        payload_id = hashed(parent, attributes)[:18]
        number = int(self.payloads.get(parent, GENESIS)["blockNumber"], 16) + 1
        payload = GENESIS | {
            "parentHash": parent,
            "feeRecipient": attributes["suggestedFeeRecipient"],
            "prevRandao": attributes["prevRandao"],
            "blockNumber": hex(number),
            "timestamp": attributes["timestamp"],
            "withdrawals": attributes["withdrawals"],
        }
        if "targetGasLimit" in attributes:
            payload["gasLimit"] = attributes["targetGasLimit"]
        if "slotNumber" in attributes:
            payload |= {"slotNumber": attributes["slotNumber"], "blockAccessList": "0xc0"}
        registrations = self.all_registrations()
        pending = registrations[self.carried.get(parent, 0) :]
        requests = [PQ_REGISTRATION_TYPE + b"".join(pending)] if pending else []
        payload["blockHash"] = block_hash(payload, attributes["parentBeaconBlockRoot"], requests)
        self.carried[payload["blockHash"]] = len(registrations)
        self.building[payload_id] = payload, requests
        while len(self.building) > KEPT:
            del self.building[next(iter(self.building))]
        return payload_id

    def all_registrations(self) -> list[bytes]:
        text = self.registrations.read_text() if self.registrations else ""
        return [from_hex(line) for line in text.split("\n")[:-1]]

    def get_payload(self, payload_id):
        payload, requests = self.building[payload_id]
        blobs = int(payload["blockNumber"], 16) % (self.most_blobs + 1)
        bundle = {
            "commitments": [INFINITY] * blobs,
            "proofs": [INFINITY] * CELLS * blobs,
            "blobs": [BLOB] * blobs,
        }
        return {
            "executionPayload": payload,
            "blockValue": "0x1",
            "blobsBundle": bundle,
            "shouldOverrideBuilder": False,
            "executionRequests": ["0x" + request.hex() for request in requests],
        }

    def bodies(self, hashes):
        keys = ("transactions", "withdrawals", "blockAccessList")
        payloads = [self.payloads.get(one) for one in hashes]
        return [payload and {key: payload.get(key) for key in keys} for payload in payloads]

    def block_by_hash(self, block, *_):
        return header(self.payloads.get(block, GENESIS) | {"blockHash": block})

    def block_by_number(self, number, *_):
        payload = self.head
        while number.startswith("0x") and payload["blockNumber"] != number and payload is not GENESIS:
            payload = self.payloads.get(payload["parentHash"], GENESIS)
        return header(payload)


def from_hex(text: str) -> bytes:
    return bytes.fromhex(text.removeprefix("0x"))


def withdrawals_root(withdrawals: list[dict[str, str]]) -> bytes:
    trie = HexaryTrie({})
    for position, each in enumerate(withdrawals):
        index, validator, amount = (int(each[name], 16) for name in ("index", "validatorIndex", "amount"))
        trie[rlp.encode(position)] = rlp.encode([index, validator, from_hex(each["address"]), amount])
    return bytes(trie.root_hash)


def block_hash(payload: dict[str, Any], parent_beacon_root: str, requests: list[bytes]) -> str:
    """The hash of the header of a payload without transactions."""

    def data(*names: str) -> list[bytes]:
        return [from_hex(payload[name]) for name in names]

    def numbers(*names: str) -> list[int]:
        return [int(payload[name], 16) for name in names]

    no_ommers, no_transactions = keccak(rlp.encode([])), HexaryTrie({}).root_hash
    difficulty, nonce = 0, bytes(8)
    requests_hash = hashlib.sha256(b"".join(hashlib.sha256(request).digest() for request in requests)).digest()
    fields = [*data("parentHash"), no_ommers, *data("feeRecipient", "stateRoot"), no_transactions]
    fields += [*data("receiptsRoot", "logsBloom"), difficulty]
    fields += numbers("blockNumber", "gasLimit", "gasUsed", "timestamp")
    fields += [*data("extraData", "prevRandao"), nonce, *numbers("baseFeePerGas")]
    fields += [withdrawals_root(payload["withdrawals"]), *numbers("blobGasUsed", "excessBlobGas")]
    fields += [from_hex(parent_beacon_root), requests_hash]
    if "slotNumber" in payload:
        fields += [keccak(*data("blockAccessList")), *numbers("slotNumber")]
    return "0x" + bytes(keccak(rlp.encode(fields))).hex()


def valid(block):
    return {"status": "VALID", "latestValidHash": block, "validationError": None}


def header(payload):
    """A payload as eth_* shows it."""
    names = {"miner": "feeRecipient", "mixHash": "prevRandao", "number": "blockNumber", "hash": "blockHash"}
    block = payload | {name: payload[key] for name, key in names.items()}
    zero = "0x" + "00" * 32
    roots = ("sha3Uncles", "transactionsRoot", "withdrawalsRoot", "parentBeaconBlockRoot", "requestsHash")
    return block | dict.fromkeys(roots, zero) | {"difficulty": "0x0", "nonce": "0x0000000000000000", "uncles": []}


def answer(chain, chain_id, method, params):
    if method == "engine_exchangeCapabilities":
        return params[0]
    if method == "eth_chainId":
        return hex(chain_id)
    if method == "engine_getClientVersionV1":
        return [{"code": "XX", "name": "engine.py", "version": "1", "commit": "0x00000000"}]
    if method == "eth_syncing":
        return False
    if method == "eth_getLogs":
        return []
    if method == "eth_call":  # how many deposits there are: none, as bytes
        return "0x" + f"{32:064x}" + f"{8:064x}" + "00" * 32
    known = {
        "engine_newPayload": chain.new_payload,
        "engine_forkchoiceUpdated": chain.forkchoice_updated,
        "engine_getPayload": chain.get_payload,
        "engine_getPayloadBodiesByHash": chain.bodies,
        "eth_getBlockByHash": chain.block_by_hash,
        "eth_getBlockByNumber": chain.block_by_number,
    }
    return known[method.split("V")[0]](*params)


class Engine(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        calls = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        answers = [self.call(call) for call in (calls if isinstance(calls, list) else [calls])]
        body = json.dumps(answers if isinstance(calls, list) else answers[0]).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def call(self, call):
        told = {"jsonrpc": "2.0", "id": call.get("id")}
        try:
            with lock:
                return told | {"result": answer(*self.server.chain, call["method"], call.get("params") or [])}
        except KeyError as unknown:
            print(f"{call['method']}: unknown {unknown}", flush=True)
            return told | {"error": {"code": -32601, "message": f"unknown: {unknown}"}}

    def log_message(self, *_):
        pass


def main():
    server = http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Engine)
    server.daemon_threads = True
    registrations = Path(sys.argv[4]) if sys.argv[4:] else None
    server.chain = (Chain(int(sys.argv[3]), registrations), int(sys.argv[2]))
    server.serve_forever()


main()
