"""The Beacon API's JSON and SSZ encodings, as far as the mock needs them."""

import json
import struct
from dataclasses import dataclass
from typing import Any

Json = dict[str, Any]


def quoted(value: object) -> object:
    """Turns all integers into strings, as the Beacon API requires."""
    if isinstance(value, dict):
        return {name: quoted(item) for name, item in value.items()}
    if isinstance(value, list):
        return [quoted(item) for item in value]
    return str(value) if type(value) is int else value


def envelope(data: object, **metadata: str) -> bytes:
    return envelope_of_quoted(quoted(data), **metadata)


def envelope_of_quoted(data: object, **metadata: str) -> bytes:
    body = {"data": data, "execution_optimistic": False, "finalized": False, **metadata}
    return json.dumps(body, separators=(",", ":")).encode()


def from_hex(text: str) -> bytes:
    return bytes.fromhex(text.removeprefix("0x"))


def bitvector(bits: int, length: int) -> str:
    return "0x" + bits.to_bytes((length + 7) // 8, "little").hex()


def bitlist(bits: int, length: int) -> str:
    return bitvector(1 << length | bits, length + 1)


@dataclass(frozen=True)
class Variable:
    """An SSZ field of variable size."""

    content: bytes = b""


def ssz(*fields: bytes | Variable) -> bytes:
    """Encodes a container, or a list of variable-size items."""
    offset = sum(4 if isinstance(field, Variable) else len(field) for field in fields)
    fixed, variable = [], []

    for field in fields:
        if isinstance(field, Variable):
            fixed.append(struct.pack("<I", offset))
            variable.append(field.content)
            offset += len(field.content)
        else:
            fixed.append(field)

    return b"".join(fixed + variable)
