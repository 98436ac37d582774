"""A wallet on a chain of real clients. Its keys are public.

wallet.py NUMBER BEACON_NODE 'EXECUTION_CLIENT…' COMMAND, where the command is one of:

    address
    deposit FILE        pays a deposit file
    send FILE           sends what `phalanx validators … --json` has printed
    blobs COUNT LOCK    fills the next block of the lock's validators, and prints its slot
"""

import hashlib
import json
import random
import sys
import time
from importlib.resources import files
from pathlib import Path
from typing import Any

import ckzg
import eth_abi
import rlp
from api import Beacon, execution
from eth_keys import keys
from eth_utils import keccak

WALLETS = 32
GWEI = 10**9
# EIP-7594
BLOBS_OF_A_TRANSACTION = 6


def key_of(number: int) -> Any:
    return keys.PrivateKey(hashlib.sha256(f"wallet {number}".encode()).digest())


def address_of(number: int) -> str:
    return str(key_of(number).public_key.to_address())


def from_hex(text: str) -> bytes:
    return bytes.fromhex(text.removeprefix("0x"))


class Wallet:
    def __init__(self, number: int, beacon: str, clients: list[str]) -> None:
        self.key, self.beacon, self.clients = key_of(number), Beacon(beacon), clients
        self.chain_id = int(execution(clients[0], "eth_chainId"), 16)
        self.nonce = int(execution(clients[0], "eth_getTransactionCount", address_of(number), "pending"), 16)

    def signed(self, kind: bytes, to: str, value: int, data: bytes, *more: Any) -> list[Any]:
        """The fields of a transaction of EIP-1559, or with `more` of EIP-4844."""
        fields = [self.chain_id, self.nonce, 2 * GWEI, 100 * GWEI, 400_000, from_hex(to), value, data, [], *more]
        self.nonce += 1
        return [*fields, *self.key.sign_msg_hash(keccak(kind + rlp.encode(fields))).vrs]

    def receipt(self, transaction: str) -> Any:
        try:
            return execution(self.clients[0], "eth_getTransactionReceipt", transaction)
        except RuntimeError as error:
            # This is geth's answer until the chain has its first block.
            if "indexing is in progress" in str(error):
                return None
            raise

    def transact(self, calls: list[tuple[str, int, bytes]]) -> None:
        raw = [b"\2" + rlp.encode(self.signed(b"\2", *call)) for call in calls]
        for sent in [execution(self.clients[0], "eth_sendRawTransaction", f"0x{each.hex()}") for each in raw]:
            until = time.time() + 300
            while not (receipt := self.receipt(sent)):
                if time.time() > until:
                    sys.exit(f"no block has the transaction {sent}")
                time.sleep(1)
            if receipt["status"] != "0x1":
                sys.exit(f"the transaction {sent} has failed")

    def deposit(self, file: Path) -> None:
        contract = self.beacon.spec["DEPOSIT_CONTRACT_ADDRESS"]
        types = ["bytes", "bytes", "bytes", "bytes32"]
        names = ["pubkey", "withdrawal_credentials", "signature", "deposit_data_root"]
        selector = keccak(text=f"deposit({','.join(types)})")[:4]
        calls = []
        for entry in json.loads(file.read_text()):
            arguments = eth_abi.encode(types, [from_hex(entry[name]) for name in names])
            calls.append((contract, entry["amount"] * GWEI, selector + arguments))
        self.transact(calls)

    def blob_transactions(self, count: int) -> list[str]:
        setup_file = files("eth_account") / "typed_transactions/blob_transactions/kzg_trusted_setup.txt"
        setup = ckzg.load_trusted_setup(str(setup_file), 0)
        transactions = []
        for first in range(0, count, BLOBS_OF_A_TRANSACTION):
            # Random bytes cannot be compressed. The zero keeps each element within the field.
            size = min(BLOBS_OF_A_TRANSACTION, count - first)
            blobs = [b"".join(b"\0" + random.randbytes(31) for _ in range(4096)) for _ in range(size)]
            commitments = [ckzg.blob_to_kzg_commitment(blob, setup) for blob in blobs]
            proofs = [proof for blob in blobs for proof in ckzg.compute_cells_and_kzg_proofs(blob, setup)[1]]
            hashes = [b"\1" + hashlib.sha256(commitment).digest()[1:] for commitment in commitments]
            fields = self.signed(b"\3", address_of(0), 0, b"", 100 * GWEI, hashes)
            transactions.append(f"0x03{rlp.encode([fields, 1, blobs, commitments, proofs]).hex()}")
        return transactions

    def fill_block(self, count: int, lock: Path) -> int:
        """Hands the blobs to each execution client when the block before ours is built, so that ours gets all."""
        transactions = self.blob_transactions(count)
        ours = {each["distributed_public_key"] for each in json.loads(lock.read_text())["distributed_validators"]}
        beacon = self.beacon
        while True:
            now = beacon.slot_at(time.time()) + 1
            time.sleep(beacon.start_of(now) + 1.5 - time.time())
            duties = beacon.ask(f"v1/validator/duties/proposer/{now // beacon.epoch_slots}")
            if any(int(duty["slot"]) == now + 1 and duty["pubkey"] in ours for duty in duties):
                break
        for client in self.clients:
            for transaction in transactions:
                try:
                    execution(client, "eth_sendRawTransaction", transaction)
                except (OSError, RuntimeError) as error:
                    # It may have the transaction from a peer, or be down for another run's sake.
                    if "already known" not in str(error):
                        print(error, file=sys.stderr)
        return now + 1


def main() -> None:
    number, beacon, clients = int(sys.argv[1]), sys.argv[2], sys.argv[3].split()
    match sys.argv[4:]:
        case ["address"]:
            print(address_of(number))
        case ["deposit", file]:
            Wallet(number, beacon, clients).deposit(Path(file))
        case ["send", file]:
            printed = json.loads(Path(file).read_text())["transactions"]
            Wallet(number, beacon, clients).transact(
                [(t["to"], int(t["value_wei"]), from_hex(t["data"])) for t in printed]
            )
        case ["blobs", count, lock]:
            print(Wallet(number, beacon, clients).fill_block(int(count), Path(lock)))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
