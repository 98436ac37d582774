"""Requests to the beacon nodes and execution clients of the real chain."""

import json
import urllib.request
from collections.abc import Iterator
from typing import Any


def request(url: str, body: Any = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json", "Accept": "application/json"}
    with urllib.request.urlopen(urllib.request.Request(url, data, headers), timeout=30) as answer:
        return json.loads(answer.read() or "null")


def execution(url: str, method: str, *params: Any) -> Any:
    answer = request(url, {"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
    if "error" in answer:
        raise RuntimeError(f"{url} refuses {method}: {answer['error']}")
    return answer["result"]


class Beacon:
    """A beacon node, and the clock of its chain."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.spec = self.ask("v1/config/spec")
        self.genesis = int(self.ask("v1/beacon/genesis")["genesis_time"])
        self.slot_seconds = int(self.spec["SLOT_DURATION_MS"]) // 1000
        self.epoch_slots = int(self.spec["SLOTS_PER_EPOCH"])

    def ask(self, path: str, body: Any = None) -> Any:
        return request(f"{self.url}/eth/{path}", body)["data"]

    def events(self, topic: str) -> Iterator[Any]:
        asked = urllib.request.Request(
            f"{self.url}/eth/v1/events?topics={topic}", headers={"Accept": "text/event-stream"}
        )
        with urllib.request.urlopen(asked) as stream:
            yield from (json.loads(line[5:]) for line in stream if line.startswith(b"data:"))

    def roots_since(self, slot: int) -> dict[int, str]:
        """The head's ancestors by slot. Asked for a slot, Prysm may answer with a block that was orphaned."""
        roots, header = {}, self.ask("v1/beacon/headers/head")
        while int((message := header["header"]["message"])["slot"]) >= slot:
            roots[int(message["slot"])] = header["root"]
            header = self.ask(f"v1/beacon/headers/{message['parent_root']}")
        return roots

    def start_of(self, slot: int) -> int:
        return self.genesis + slot * self.slot_seconds

    def slot_at(self, time: float) -> int:
        return int((time - self.genesis) // self.slot_seconds)
