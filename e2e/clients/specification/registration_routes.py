"""Stands in for the registration contract of EIP-8483. These routes are no part of the Beacon API."""

import json
from typing import Any

from encoding import from_hex
from forks import CHAIN_ID, heze, izar
from server import Answer, Request, route

CONTRACT = from_hex("0x8b60B223EedAaffD3d87794C0233a8cB540a8483")
PROOF_DOMAIN = b"leanXMSS validator registration proof of possession v1"
CALL_BYTES = 2394
# Every address has code, and every call succeeds. Only the transaction itself is checked.
RPC_RESULTS = {"eth_chainId": hex(CHAIN_ID), "eth_getCode": "0x00", "eth_call": "0x"}


@route("POST", "execution")
def execution_client(request: Request) -> Answer:
    """Answers what `phalanx validators register` asks before it prints a transaction."""
    call = request.json()
    answer = {"jsonrpc": "2.0", "id": call["id"], "result": RPC_RESULTS[call["method"]]}
    return Answer(body=json.dumps(answer).encode())


@route("POST", "wallet")
def wallet(request: Request) -> None:
    """Takes what `phalanx validators register --json` prints. The next payload carries the requests."""
    for transaction in request.json()["transactions"]:
        request.chain.pools.registrations.append(read_registration(request, transaction))


def read_registration(request: Request, transaction: dict[str, str]) -> Any:
    call = from_hex(transaction["data"])
    if from_hex(transaction["to"]) != CONTRACT or len(call) != CALL_BYTES:
        request.fail("a transaction is not a registration")
    bls_key, xmss_key, vrf_root, threshold, proof = call[:48], call[48:88], call[88:128], call[128:130], call[130:]
    digest = izar.keccak256(izar.keccak256(PROOF_DOMAIN) + CHAIN_ID.to_bytes(32, "big") + bls_key + xmss_key)
    if not izar.xmss_verify(xmss_key, bytes(digest) + bytes(8), proof):
        request.fail("a registration has a wrong proof of possession")
    request.site.judge.leaves.add(request.chain.keys.index(bls_key), proof, "proof of possession")
    return heze.ValidatorPQRegistrationRequest(
        source_address=from_hex(transaction["from"]),
        validator_pubkey=bls_key,
        pq_data=xmss_key + vrf_root,
        sweep_threshold=int.from_bytes(threshold, "big"),
    )
