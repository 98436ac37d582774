"""Writes EIP-2335 keystores of the first interop keys, which are public: interop.py COUNT DIRECTORY

The keys are stretched only once, so that a validator client opens them before the genesis.
"""

import hashlib
import json
import os
import sys
import uuid
from pathlib import Path
from typing import Any

from Crypto.Cipher import AES
from eth_consensus_specs.utils import bls
from py_ecc.optimized_bls12_381 import curve_order

PASSWORD = "interop"


def secret_key(index: int) -> int:
    return int.from_bytes(hashlib.sha256(index.to_bytes(32, "little")).digest(), "little") % int(curve_order)


def public_key(index: int) -> bytes:
    return bytes(bls.SkToPk(secret_key(index)))


def keystore(index: int) -> dict[str, Any]:
    secret = secret_key(index)
    salt, counter = os.urandom(32), os.urandom(16)
    key = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), salt, 1)
    encrypted = AES.new(key[:16], AES.MODE_CTR, nonce=b"", initial_value=counter).encrypt(secret.to_bytes(32, "big"))
    stretching = {"dklen": 32, "c": 1, "prf": "hmac-sha256", "salt": salt.hex()}
    return {
        "version": 4,
        "uuid": str(uuid.uuid4()),
        "path": "",
        "pubkey": public_key(index).hex(),
        "crypto": {
            "kdf": {"function": "pbkdf2", "params": stretching, "message": ""},
            "checksum": {
                "function": "sha256",
                "params": {},
                "message": hashlib.sha256(key[16:] + encrypted).hexdigest(),
            },
            "cipher": {"function": "aes-128-ctr", "params": {"iv": counter.hex()}, "message": encrypted.hex()},
        },
    }


def main() -> None:
    count, directory = int(sys.argv[1]), Path(sys.argv[2])
    directory.mkdir(parents=True, exist_ok=True)
    for index in range(count):
        (directory / f"keystore-{index}.json").write_text(json.dumps(keystore(index)))
        (directory / f"keystore-{index}.txt").write_text(PASSWORD)


if __name__ == "__main__":
    main()
