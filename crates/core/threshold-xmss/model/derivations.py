"""Prints vectors.txt: every derivation of docs/protocol/threshold-xmss.md, computed without the crate. Needs pycryptodome."""

import hashlib
import hmac
from collections.abc import Iterator

from Crypto.Cipher import AES
from Crypto.Hash import keccak as keccak_module

CHAIN_ID = (560_048).to_bytes(8)
VALIDATOR = bytes([1] * 48)


def framed(label: str, parts: tuple[bytes, ...]) -> bytes:
    return b"".join(len(part).to_bytes(8) + part for part in (f"phalanx/xmss/1/{label}".encode(), *parts))


def digest(label: str, *parts: bytes) -> bytes:
    return hashlib.sha256(framed(label, parts)).digest()


def derive(key: bytes, label: str, *parts: bytes) -> bytes:
    return hmac.digest(key, framed(label, parts), "sha256")


def stream(key: bytes, number: int, length: int) -> bytes:
    return bytes(AES.new(key, AES.MODE_CTR, nonce=number.to_bytes(4)).encrypt(bytes(length)))


def keccak(data: bytes) -> bytes:
    return bytes(keccak_module.new(digest_bits=256, data=data).digest())


def address(kind: int, *words: int) -> bytes:
    return bytes(9) + bytes([kind]) + b"".join(word.to_bytes(4) for word in words)


def deal(parameter: bytes, seeds: list[bytes], number: int, random: bytes) -> tuple[bytes, list[bytes]]:
    """Returns a batch and the hashes of its leaves."""
    salt = derive(random, "salt")
    starts = stream(derive(random, "chains"), 0, 16 * 81 * 20)
    batch, leaves = salt, []

    for row in range(16):
        leaf, values, ends = 16 * number + row, b"", b""
        for chain in range(81):
            value = starts[(81 * row + chain) * 20 :][:20]
            for step in range(3):
                values += value
                value = keccak(parameter + address(0, leaf, chain, step) + value)[:20]
            ends += value

        masked = int.from_bytes(values)
        for seed in seeds:
            masked ^= int.from_bytes(stream(derive(seed, "mask", parameter, salt), leaf, len(values)))
        batch += masked.to_bytes(len(values)) + ends
        leaves.append(keccak(parameter + address(1, leaf, 0, 0) + ends[:1600])[:20])
    return batch, leaves


def node(parameter: bytes, leaves: list[bytes], level: int, index: int) -> bytes:
    if index << level >= len(leaves):
        return keccak(b"phalanx filler" + parameter + address(2, 0, level, index))[:20]
    if level == 0:
        return leaves[index]
    pair = b"".join(node(parameter, leaves, level - 1, 2 * index + side) for side in (0, 1))
    return keccak(parameter + address(2, 0, level, index) + pair)[:20]


def search(key: bytes, leaf: int, message: bytes, start: bytes) -> bytes:
    rest = key + b"\x00\x12leanXMSS:160-v1" + bytes(3) + message + leaf.to_bytes(4)
    number = int.from_bytes(start)
    while sum(byte >> shift & 3 for byte in keccak(number.to_bytes(20) + rest)[:20] for shift in (0, 2, 4, 6)) != 160:
        number += 1
    return number.to_bytes(20)


def shuffled(index: int, count: int, seed: bytes) -> int:
    for turn in range(90):
        prefix = seed + bytes([turn])
        flip = (int.from_bytes(hashlib.sha256(prefix).digest()[:8], "little") - index) % count
        higher = max(index, flip)
        bits = hashlib.sha256(prefix + (higher // 256).to_bytes(4, "little")).digest()
        if int.from_bytes(bits, "little") >> higher % 256 & 1:
            index = flip
    return index


def vectors() -> Iterator[tuple[str, bytes]]:
    numbers = b"".join(number.to_bytes(4) for number in (528, 3, 100, 64))
    terms = digest(
        "terms", bytes([9] * 32), CHAIN_ID, bytes([4, 0, 1]), numbers, VALIDATOR, VALIDATOR + bytes([7] * 20)
    )
    pairing = digest("pairing", terms, bytes([1] * 3), b"", terms, bytes([2] * 3), b"")
    parameter = digest("parameter", CHAIN_ID, VALIDATOR, pairing)[:20]
    yield from (("terms", terms), ("pairing", pairing), ("parameter", parameter))

    seeds = [bytes([byte] * 32) for byte in range(1, 8)]
    dealt = [deal(parameter, seeds[:6], number, bytes([100 + number] * 32)) for number in range(3)]
    hashes = [digest("batch", parameter, number.to_bytes(4), batch) for number, (batch, _) in enumerate(dealt)]
    leaves = [leaf for _, of_batch in dealt for leaf in of_batch]
    key = parameter + node(parameter, leaves, 32, 0)
    yield from (("batch", hashes[2]), ("public_key", key))

    entries = b"".join(hashes[number] + node(parameter, leaves, 4, number) for number in range(3))
    commitment = digest("seeds", *(digest("seed", seed) for seed in seeds))
    yield "statement", digest("statement", digest("manifest", parameter, entries), commitment, key, bytes([6] * 40))

    domain = keccak(b"leanXMSS validator registration proof of possession v1")
    message = keccak(domain + bytes(24) + CHAIN_ID + VALIDATOR + key) + bytes(8)
    yield from (("possession", message), ("randomizer", search(key, 17, message, bytes([8] * 20))))

    seed = digest("shuffle", bytes([8] * 20))
    yield "order", b"".join((1 + shuffled(position, 279_999, seed)).to_bytes(4) for position in (0, 1, 255))

    secret, session = bytes([3] * 32), (bytes([1, 0]), b"topic", b"offer")
    yield "channel", derive(secret, "channel", pairing, bytes([1, 2]))
    yield "query", derive(secret, "query", *session)
    yield "response", derive(secret, "response", *session, b"capsule", bytes([4] * 32))

    subject = (130).to_bytes(8) + bytes([2]) + (3).to_bytes(8) + bytes([5] * 32)
    vote = bytes([1]) + bytes([6] * 40) + subject + (257).to_bytes(4) + b"terms"
    yield "vote", vote + derive(secret, "signing", bytes([0, 1]), bytes([7] * 32), bytes([8] * 32), vote)
    yield from joint_vectors(parameter)


def joint_vectors(parameter: bytes) -> Iterator[tuple[str, bytes]]:
    """Among four operators. Operator n's source is 32 times the byte n."""
    names = [name for name in range(16) if name.bit_count() == 2]
    drawers = [next(operator for operator in range(4) if not name >> operator & 1) for name in names]
    seeds = [
        derive(bytes([at] * 32), "draw", parameter, name.to_bytes(2)) for name, at in zip(names, drawers, strict=True)
    ]
    seeds.append(derive(bytes(32), "draw vrf", parameter))
    yield "drawn", digest("seeds", *(digest("seed", seed) for seed in seeds))

    secret = bytes([3] * 32)
    yield "link", derive(secret, "link", bytes([4] * 32), bytes([2, 1]))

    attempt = digest("attempt", (5).to_bytes(4), bytes([3, 0, 1]), bytes([2] * 32))
    salt = (0b1011).to_bytes(2) + digest("salt", parameter, attempt, bytes([4] * 96))[2:]
    yield from (("salt", salt), ("stream", derive(secret, "stream", salt)))

    # The unit tests make every fourth candidate a trial.
    yield "trials", bytes(digest("trial", bytes([1] * 32), bytes([byte] * 20))[0] % 4 == 0 for byte in range(32))


if __name__ == "__main__":
    for name, value in vectors():
        print(name, value.hex())
