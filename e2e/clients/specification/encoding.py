"""The Beacon API's JSON, and the SSZ of its wrappers, which the specification does not have."""

import json
from itertools import pairwise
from typing import Any

from eth_consensus_specs.debug.decode import decode
from eth_consensus_specs.debug.encode import encode
from ssz.ssz_base import SSZType

OFFSET_BYTES = 4


class Refused(Exception):
    """The answer to a request is an error with this HTTP status."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


def to_json(value: Any) -> Any:
    if value is None or isinstance(value, bool | str):
        return value
    if isinstance(value, bytes):
        return "0x" + bytes(value).hex()
    if isinstance(value, SSZType):
        return to_json(encode(value))
    if isinstance(value, int):
        return str(value)
    if hasattr(value, "items"):
        return {name: to_json(item) for name, item in value.items()}
    return [to_json(item) for item in value]


def from_json(value: Any, kind: Any) -> Any:
    """Accepts only the JSON that the Beacon API would write for the result."""
    try:
        result = decode(parse_numbers(value), kind)
    except Exception as error:
        raise Refused(400, f"not the JSON of a {kind.__name__}") from error
    if json.dumps(to_json(result), sort_keys=True) != json.dumps(value, sort_keys=True).lower():
        raise Refused(400, f"not the JSON of a {kind.__name__}")
    return result


def parse_numbers(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: parse_numbers(item) for name, item in value.items()}
    if isinstance(value, list):
        return [parse_numbers(item) for item in value]
    if isinstance(value, str) and value.isdigit():
        return int(value)
    return value


def from_hex(text: str) -> bytes:
    return bytes.fromhex(text.removeprefix("0x"))


def join_fields(*fields: bytes) -> bytes:
    """The SSZ of a container whose fields all have variable sizes."""
    offsets = b""
    position = OFFSET_BYTES * len(fields)
    for field in fields:
        offsets += position.to_bytes(OFFSET_BYTES, "little")
        position += len(field)
    return offsets + b"".join(fields)


def split_fields(data: bytes, count: int) -> list[bytes]:
    """The reverse of `join_fields`."""
    offsets = [int.from_bytes(offset, "little") for offset in chunks(data[: OFFSET_BYTES * count], OFFSET_BYTES)]
    return [data[start:end] for start, end in pairwise([*offsets, len(data)])]


def chunks(items: Any, size: int) -> list:
    return [items[start : start + size] for start in range(0, len(items), size)]
