"""Gives the beacon node of a site a new identity, as a file for each client, and prints its peer ID.

identity.py SITE_DIRECTORY
"""

import base64
import json
import os
import sys
from pathlib import Path

from eth_keys import keys

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"


def libp2p_key(key: bytes) -> bytes:
    """The protobuf message of libp2p for a secp256k1 key."""
    return bytes([0x08, 0x02, 0x12, len(key)]) + key


def peer_id(public: bytes) -> str:
    """The identity multihash of the public key in base 58, where the leading zero byte is the digit 1."""
    number, digits = int.from_bytes(bytes([len(public)]) + public, "big"), ""
    while number:
        number, digit = divmod(number, 58)
        digits = BASE58[digit] + digits
    return "1" + digits


def main() -> None:
    site, secret = Path(sys.argv[1]), os.urandom(32)
    public = libp2p_key(keys.PrivateKey(secret).public_key.to_compressed_bytes())
    for file in ("p2p-key", "lighthouse/beacon/network/key", "caplin/caplin-nodekey"):
        (site / file).parent.mkdir(parents=True, exist_ok=True)
        (site / file).write_text(secret.hex())
    encoded = {"pubKey": base64.b64encode(public).decode(), "privKey": base64.b64encode(libp2p_key(secret)).decode()}
    (site / "lodestar").mkdir(exist_ok=True)
    (site / "lodestar/peer-id.json").write_text(json.dumps({"id": peer_id(public), **encoded}))
    print(peer_id(public))


main()
