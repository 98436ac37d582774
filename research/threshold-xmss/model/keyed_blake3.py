"""Keyed BLAKE3 for inputs of one chunk, so that the model needs no package and shares no code with the crate."""

import struct

IV = [0x6A09E667, 0xBB67AE85, 0x3C6EF372, 0xA54FF53A]
PERMUTATION = [2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8]
COLUMNS = [(0, 4, 8, 12), (1, 5, 9, 13), (2, 6, 10, 14), (3, 7, 11, 15)]
DIAGONALS = [(0, 5, 10, 15), (1, 6, 11, 12), (2, 7, 8, 13), (3, 4, 9, 14)]
CHUNK_START = 1
CHUNK_END = 2
ROOT = 8
KEYED_HASH = 16


def rotate_right(word: int, bits: int) -> int:
    return (word >> bits | word << (32 - bits)) % 2**32


def compress(chaining_value: bytes, block: bytes, counter: int, flags: int) -> bytes:
    chaining_words = list(struct.unpack("<8I", chaining_value))
    words = list(struct.unpack("<16I", block.ljust(64, b"\0")))
    state = [*chaining_words, *IV, counter, 0, len(block), flags]
    for _ in range(7):
        unread = iter(words)
        for a, b, c, d in COLUMNS + DIAGONALS:
            for first_rotation, second_rotation in [(16, 12), (8, 7)]:
                state[a] = (state[a] + state[b] + next(unread)) % 2**32
                state[d] = rotate_right(state[d] ^ state[a], first_rotation)
                state[c] = (state[c] + state[d]) % 2**32
                state[b] = rotate_right(state[b] ^ state[c], second_rotation)
        words = [words[source] for source in PERMUTATION]
    return struct.pack("<16I", *(left ^ right for left, right in zip(state, state[8:] + chaining_words)))


def keyed_blake3(key: bytes, data: bytes, length: int) -> bytes:
    if len(data) > 1024:
        raise ValueError("the input is longer than one chunk")
    chaining_value = key
    flags = KEYED_HASH | CHUNK_START
    while len(data) > 64:
        chaining_value = compress(chaining_value, data[:64], 0, flags)[:32]
        data = data[64:]
        flags = KEYED_HASH
    output = b""
    while len(output) < length:
        output += compress(chaining_value, data, len(output) // 64, flags | CHUNK_END | ROOT)
    return output[:length]
