"""Keystores, signing roots and signatures for `client.py`. Needs the packages blspy and pycryptodome."""

import hashlib
import json
from pathlib import Path

from blspy import PopSchemeMPL, PrivateKey
from Crypto.Cipher import AES
from encoding import Json, from_hex
from spec import COMMITTEE_SIZE, DOMAINS, FORK_VERSIONS, GENESIS_ROOT


def load_keys(directory: Path) -> dict[str, PrivateKey]:
    """Decrypts the EIP-2335 keystores, and returns their keys by public key."""
    keys = {}
    for file in directory.glob("keystore*.json"):
        keystore = json.loads(file.read_text())
        password = file.with_suffix(".txt").read_text().strip().encode()
        keys["0x" + keystore["pubkey"].removeprefix("0x")] = decrypt(keystore["crypto"], password)

    return keys


def decrypt(crypto: Json, password: bytes) -> PrivateKey:
    kdf, cipher = crypto["kdf"]["params"], crypto["cipher"]
    salt = from_hex(kdf["salt"])
    if "c" in kdf:
        key = hashlib.pbkdf2_hmac("sha256", password, salt, kdf["c"])
    else:
        key = hashlib.scrypt(password, salt=salt, n=kdf["n"], r=kdf["r"], p=kdf["p"], dklen=32)

    aes = AES.new(key[:16], AES.MODE_CTR, nonce=b"", initial_value=from_hex(cipher["params"]["iv"]))
    return PrivateKey.from_bytes(aes.decrypt(from_hex(cipher["message"])))


def sign(key: PrivateKey, domain_name: str, root: bytes) -> str:
    fork_root = merkleize([bytes_root(from_hex(FORK_VERSIONS["FULU"]), 0), from_hex(GENESIS_ROOT)], 1)
    domain = DOMAINS.index(domain_name).to_bytes(4, "little") + fork_root[:28]
    return "0x" + bytes(PopSchemeMPL.sign(key, merkleize([root, domain], 1))).hex()


def merkleize(chunks: list[bytes], depth: int) -> bytes:
    padding = bytes(32)
    for _ in range(depth):
        chunks = chunks + [padding] * (len(chunks) % 2)
        chunks = [hashlib.sha256(left + right).digest() for left, right in zip(chunks[::2], chunks[1::2], strict=True)]
        padding = hashlib.sha256(padding + padding).digest()

    return chunks[0]


def integer_root(value: int | str) -> bytes:
    return int(value).to_bytes(32, "little")


def bytes_root(content: bytes, depth: int) -> bytes:
    return merkleize([content[at : at + 32].ljust(32, b"\0") for at in range(0, len(content), 32)], depth)


def checkpoint_root(checkpoint: Json) -> bytes:
    return merkleize([integer_root(checkpoint["epoch"]), from_hex(checkpoint["root"])], 1)


def attestation_data_root(data: Json) -> bytes:
    fields = [
        integer_root(data["slot"]),
        integer_root(data["index"]),
        from_hex(data["beacon_block_root"]),
        checkpoint_root(data["source"]),
        checkpoint_root(data["target"]),
    ]
    return merkleize(fields, 3)


def aggregate_root(aggregate: Json) -> bytes:
    # A bitlist's root leaves out the bit that marks its end.
    bits = int.from_bytes(from_hex(aggregate["aggregation_bits"]), "little") ^ (1 << COMMITTEE_SIZE)
    bits_root = bytes_root(bits.to_bytes((COMMITTEE_SIZE + 7) // 8, "little"), 9)

    fields = [
        merkleize([bits_root, integer_root(COMMITTEE_SIZE)], 1),
        attestation_data_root(aggregate["data"]),
        bytes_root(from_hex(aggregate["signature"]), 2),
        bytes_root(from_hex(aggregate["committee_bits"]), 0),
    ]
    return merkleize(fields, 2)


def aggregate_and_proof_root(message: Json) -> bytes:
    fields = [
        integer_root(message["aggregator_index"]),
        aggregate_root(message["aggregate"]),
        bytes_root(from_hex(message["selection_proof"]), 2),
    ]
    return merkleize(fields, 2)
