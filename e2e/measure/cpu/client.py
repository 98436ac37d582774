"""A minimal validator client for a Charon node.

    client.py HOST:PORT KEYS_DIRECTORY

It attests, exchanges each selection proof once, and aggregates. It has no slashing protection, so a real client uses more CPU.
This file and its imports must run on Python 3.12, the last version with wheels of blspy.
"""

import hashlib
import http.client
import itertools
import json
import sys
import threading
import time
from pathlib import Path
from typing import Any

from chain import DutyId
from encoding import Json, from_hex
from signing import aggregate_and_proof_root, attestation_data_root, integer_root, load_keys, sign
from spec import AGGREGATORS_PER_COMMITTEE, COMMITTEE_SIZE, EPOCH_SLOTS, now, seconds_until

HEADERS = {"Content-Type": "application/json", "Accept": "application/json", "Eth-Consensus-Version": "fulu"}
RETRY_SECONDS = 2


def sleep_until(slot: float) -> None:
    time.sleep(seconds_until(slot))


def is_aggregator(selection_proof: str) -> bool:
    draw = int.from_bytes(hashlib.sha256(from_hex(selection_proof)).digest()[:8], "little")
    return draw % (COMMITTEE_SIZE // AGGREGATORS_PER_COMMITTEE) == 0


class Client:
    def __init__(self, address: str, keys_directory: Path) -> None:
        self.address = address
        self.keys = load_keys(keys_directory)
        self.per_thread = threading.local()

        self.duties_by_slot: dict[int, list[Json]] = {}
        self.selection_proofs: dict[DutyId, str] = {}

    def run(self) -> None:
        threading.Thread(target=self.fetch_duties).start()

        for slot in itertools.count(int(now()) + 1):
            sleep_until(slot)
            self.request("v1/node/syncing")
            threading.Thread(target=self.attest, args=[slot]).start()

            sleep_until(slot + 0.8)
            threading.Thread(target=self.exchange_proofs, args=[slot + 2]).start()

    def request(self, path: str, body: object = None) -> Any:
        """Returns the response's data, or None after a failure."""
        if not hasattr(self.per_thread, "connection"):
            self.per_thread.connection = http.client.HTTPConnection(self.address, timeout=24)
        connection = self.per_thread.connection

        try:
            if body is None:
                connection.request("GET", f"/eth/{path}", None, HEADERS)
            else:
                connection.request("POST", f"/eth/{path}", json.dumps(body).encode(), HEADERS)
            response = connection.getresponse()
            content = response.read()
        except OSError as error:
            connection.close()
            print(f"{now():.2f} {path}: {error}")
            return None

        if response.status != 200:
            print(f"{now():.2f} {path}: {response.status} {content[:200]!r}")
            return None
        return json.loads(content or "{}").get("data")

    def fetch_duties(self) -> None:
        while not (validators := self.request("v1/beacon/states/head/validators", {"ids": list(self.keys)})):
            time.sleep(RETRY_SECONDS)
        indices = [validator["index"] for validator in validators]

        for epoch in itertools.count(int(now()) // EPOCH_SLOTS):
            sleep_until((epoch - 1) * EPOCH_SLOTS + 0.05)
            while (duties := self.request(f"v1/validator/duties/attester/{epoch}", indices)) is None:
                time.sleep(RETRY_SECONDS)

            for duty in duties:
                self.duties_by_slot.setdefault(int(duty["slot"]), []).append(duty)

    def exchange_proofs(self, slot: int) -> None:
        """Real clients send an epoch's proofs at once. Spreading them is the same work, and spares Charon timeouts on a busy machine."""
        partials = [
            {
                "validator_index": duty["validator_index"],
                "slot": str(slot),
                "selection_proof": sign(self.keys[duty["pubkey"]], "SELECTION_PROOF", integer_root(slot)),
            }
            for duty in self.duties_by_slot.get(slot, [])
        ]
        if not partials:
            return

        for combined in self.request("v1/validator/beacon_committee_selections", partials) or []:
            self.selection_proofs[DutyId(slot, int(combined["validator_index"]))] = combined["selection_proof"]

    def attest(self, slot: int) -> None:
        sleep_until(slot + 1 / 3)
        duties = self.duties_by_slot.get(slot)
        if not duties or not (data := self.request(f"v1/validator/attestation_data?slot={slot}&committee_index=0")):
            return

        root = attestation_data_root(data)
        attestations = [
            {
                "committee_index": duty["committee_index"],
                "attester_index": duty["validator_index"],
                "data": data,
                "signature": sign(self.keys[duty["pubkey"]], "BEACON_ATTESTER", root),
            }
            for duty in duties
        ]
        self.request("v2/beacon/pool/attestations", attestations)

        sleep_until(slot + 2 / 3)
        for duty in duties:
            proof = self.selection_proofs.get(DutyId(slot, int(duty["validator_index"])))
            if proof and is_aggregator(proof):
                self.aggregate(duty, root, proof)

    def aggregate(self, duty: Json, data_root: bytes, proof: str) -> None:
        query = (
            f"attestation_data_root=0x{data_root.hex()}&slot={duty['slot']}&committee_index={duty['committee_index']}"
        )
        if not (aggregate := self.request(f"v2/validator/aggregate_attestation?{query}")):
            return

        message = {"aggregator_index": duty["validator_index"], "aggregate": aggregate, "selection_proof": proof}
        signature = sign(self.keys[duty["pubkey"]], "AGGREGATE_AND_PROOF", aggregate_and_proof_root(message))
        self.request("v2/validator/aggregate_and_proofs", [{"message": message, "signature": signature}])


if __name__ == "__main__":
    Client(sys.argv[1], Path(sys.argv[2])).run()
