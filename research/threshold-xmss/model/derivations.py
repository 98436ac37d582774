"""Prints vectors.txt: every derivation of the protocol, for four operators and the table WIDE_FOR_TESTS.

Each line has a name and the SHA3-256 hash of a value. The model sees all secrets, and computes in the clear.
"""

import hashlib
import itertools
import struct
from collections.abc import Iterable
from dataclasses import dataclass

from keyed_blake3 import keyed_blake3

PROTOCOL = b"phalanx threshold-xmss 3"
OPERATORS = range(4)
NEWCOMER = 3
LEAVER = 4
VALIDATOR = 5

SHA3_PADDING = 6
HASH_BYTES = 20
MESSAGE = bytes([9] * 40)
CHAINS = 5
DIGIT_BITS = 3
ZERO_BITS = 3
TARGET_SUM = 18
LAYERS = 2
HEIGHT = 7
STEPS = 2**DIGIT_BITS - 1
# The first leaf of tree 1.
INDEX = 2**HEIGHT

CHAIN_ADDRESS = 1
LEAF_ADDRESS = 2
NODE_ADDRESS = 3
MESSAGE_ADDRESS = 12

VOTE = b"\0"
RELEASE = b"\1"
STOCK = b"\3"
REMASK = b"\4"
REPORT = b"\5"


def little_endian(number: int, length: int) -> bytes:
    return number.to_bytes(length, "little")


def xor(*strings: bytes) -> bytes:
    total = bytes(len(strings[0]))
    for string in strings:
        total = bytes(left ^ right for left, right in zip(total, string, strict=True))
    return total


def derive(key: bytes, purpose: str, *label: bytes, length: int = 32) -> bytes:
    parts = [PROTOCOL, purpose.encode(), *label]
    return keyed_blake3(key, b"".join(little_endian(len(part), 8) + part for part in parts), length)


def operator_set(operators: Iterable[int]) -> bytes:
    return little_endian(sum(2**operator for operator in operators), 2)


def others(*excluded: int) -> list[int]:
    return [operator for operator in OPERATORS if operator not in excluded]


def address(purpose: int, position: int = 0, level: int = 0, index: int = INDEX) -> bytes:
    return little_endian(index, 4) + little_endian(level, 3) + little_endian(purpose + 32 * position, 9)


@dataclass
class Generation:
    entropy: bytes
    name: bytes

    def secret(self, purpose: str, holders: bytes) -> bytes:
        return derive(self.entropy, purpose, self.name, holders)

    def seed(self, lacking: int) -> bytes:
        return self.secret("seed", operator_set([lacking]))

    def channel_key(self, one: int, other: int) -> bytes:
        return self.secret("channel key", operator_set([one, other]))

    def remask_key(self, one: int, other: int) -> bytes:
        return self.secret("remask key", bytes(sorted([one, other])))

    def report_key(self, sender: int, recipient: int) -> bytes:
        return self.secret("report key", bytes([sender, recipient]))


FIRST_ENTROPY = bytes([1] * 32)
FIRST = Generation(FIRST_ENTROPY, derive(FIRST_ENTROPY, "first generation", bytes([len(OPERATORS)])))
SECOND_ENTROPY = bytes([2] * 32)
SECOND = Generation(SECOND_ENTROPY, derive(SECOND_ENTROPY, "next generation", FIRST.name, bytes([NEWCOMER])))
PARAMETER = derive(FIRST.name, "public parameter", little_endian(VALIDATOR, 4), length=HASH_BYTES)
SIZES = [HASH_BYTES, len(MESSAGE), CHAINS, DIGIT_BITS, ZERO_BITS, TARGET_SUM, LAYERS, HEIGHT]
KEY = struct.pack(f"<B{len(SIZES)}H", SHA3_PADDING, *SIZES) + PARAMETER
LEAF = address(LEAF_ADDRESS)


def public_hash(*parts: bytes) -> bytes:
    return hashlib.sha3_256(b"".join(parts)).digest()[:HASH_BYTES]


def mask_term(seed: bytes) -> bytes:
    return derive(seed, "mask", KEY, LEAF, length=STEPS * CHAINS * HASH_BYTES) + bytes(CHAINS * HASH_BYTES)


def masks(generation: Generation) -> bytes:
    return xor(*(mask_term(generation.seed(lacking)) for lacking in OPERATORS))


def value_at(values: bytes, chain: int, position: int) -> bytes:
    return values[(position * CHAINS + chain) * HASH_BYTES :][:HASH_BYTES]


def chain_values() -> bytes:
    values = masks(FIRST)[: CHAINS * HASH_BYTES]
    for position, chain in itertools.product(range(STEPS), range(CHAINS)):
        value = value_at(values, chain, position)
        values += public_hash(PARAMETER, address(CHAIN_ADDRESS, position), value, little_endian(chain, 16))
    return values


def root() -> bytes:
    """The root of tree 1 with one real leaf, whose siblings are all fillers."""
    node = public_hash(PARAMETER, LEAF, chain_values()[-CHAINS * HASH_BYTES :])
    for level in range(HEIGHT):
        index = INDEX >> level
        filler = public_hash(b"phalanx filler", PARAMETER, address(NODE_ADDRESS, level=level, index=index + 1))
        node = public_hash(PARAMETER, address(NODE_ADDRESS, level=level + 1, index=index // 2), node, filler)
    return node


def first_codeword(start: bytes) -> list[int]:
    randomizer = int.from_bytes(start, "little")
    while True:
        digest = public_hash(PARAMETER, address(MESSAGE_ADDRESS), MESSAGE, little_endian(randomizer, HASH_BYTES))
        bits = int.from_bytes(digest, "little")
        digits = [(bits >> (DIGIT_BITS * chain)) & STEPS for chain in range(CHAINS)]
        if sum(digits) == TARGET_SUM and (bits >> (DIGIT_BITS * CHAINS)) % 2**ZERO_BITS == 0:
            return digits
        randomizer += 1


def seal(key: bytes, generation: Generation, sender: int, recipient: int, subject: bytes, content: bytes) -> bytes:
    tag = derive(key, "tag", generation.name + KEY + bytes([sender, recipient]) + subject, content)
    return tag + xor(content, derive(key, "key stream", tag, length=len(content)))


def show(name: str, value: bytes) -> None:
    print(f"{name}: {hashlib.sha3_256(value).hexdigest()}")


def show_secrets(name: str, generation: Generation) -> None:
    show(f"{name} generation", generation.name)
    for operator in OPERATORS:
        peers = others(operator)
        show(f"{name} seeds of {operator}", b"".join(generation.seed(peer) for peer in peers))
        show(f"{name} channel keys of {operator}", b"".join(generation.channel_key(operator, peer) for peer in peers))


def show_leaf() -> None:
    stored = xor(chain_values(), masks(FIRST))
    show("public parameter", PARAMETER)
    show("stored form", stored)
    show("root", root())
    subject = STOCK + derive(FIRST.name, "chunk", KEY + LEAF)
    show("stock from 1 to 0", seal(FIRST.channel_key(1, 0), FIRST, 1, 0, subject, stored))


def show_pads() -> None:
    computation = derive(FIRST.name, "joint computation", KEY + LEAF, operator_set(OPERATORS))
    pads = []
    for number in range(24 * STEPS):
        for group in itertools.combinations(OPERATORS, 2):
            # The group's two common terms change roles after every second round.
            seed = FIRST.seed(others(*group)[1 - number // 2 % 2])
            pads.append(derive(seed, "pad", computation, little_endian(number, 8), operator_set(group), length=16))
    show("pads", b"".join(sorted(pads)))


def show_signature() -> None:
    seeds = [FIRST.seed(lacking) for lacking in OPERATORS]
    starts = [derive(seed, "start of the search", KEY, LEAF, MESSAGE, length=HASH_BYTES) for seed in seeds]
    codeword = first_codeword(xor(*starts))
    released = []
    for seed in seeds:
        released.append(b"".join(value_at(mask_term(seed), chain, digit) for chain, digit in enumerate(codeword)))
    for name, kind, terms in [("vote", VOTE, starts), ("release", RELEASE, released)]:
        for sender in others(0):
            content = b"".join(terms[lacking] for lacking in others(sender))
            envelope = seal(FIRST.channel_key(sender, 0), FIRST, sender, 0, kind + LEAF + MESSAGE, content)
            show(f"{name} from {sender} to 0", envelope)


def show_one_time_keys() -> None:
    parties = [*OPERATORS, LEAVER]
    for party in parties:
        keys = [SECOND.remask_key(party, peer) for peer in parties if peer != party]
        if party != NEWCOMER:
            keys += [SECOND.report_key(party, recipient) for recipient in OPERATORS]
        show(f"one-time keys of {party}", b"".join(keys))


def show_handover() -> None:
    old = mask_term(FIRST.seed(0))
    new = mask_term(SECOND.seed(0))
    pad = derive(SECOND.remask_key(NEWCOMER, LEAVER), "pad of halves", KEY + LEAF, bytes([0]), length=len(old))
    contents = {1: xor(old, new), 2: xor(old, new), NEWCOMER: xor(new, pad), LEAVER: xor(old, pad)}
    subject = REMASK + derive(SECOND.name, "chunk", KEY + LEAF)
    for sender, content in contents.items():
        show(f"remask from {sender} to 0", seal(SECOND.remask_key(sender, 0), SECOND, sender, 0, subject, content))
    show("moved stored form", xor(chain_values(), masks(SECOND)))
    floors = struct.pack("<3Q", 0, 0, INDEX + 1)
    for sender in [*others(NEWCOMER), LEAVER]:
        show(f"report from {sender} to 0", seal(SECOND.report_key(sender, 0), SECOND, sender, 0, REPORT, floors))


def main() -> None:
    show_secrets("first", FIRST)
    show_leaf()
    show_pads()
    show_signature()
    show_secrets("second", SECOND)
    show_one_time_keys()
    show_handover()


if __name__ == "__main__":
    main()
