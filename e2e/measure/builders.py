"""Checks that a cluster takes the best trusted bid in every block: builders.py PROGRAM [options]

A devnet runs under Gloas with a round trip of 80 ms and one of four nodes dead. Its operators list builders with
`phalanx suggest builders`: one that pays from its stake, one that only promises, one that promises far more than the
cluster trusts, and one whose bids have another key than the listed one. See crates/program/mockchain/src/builders.rs.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
import time
import tomllib
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

CENT_GWEI = 10_000_000
# By builder index: the name, the listed key and the trust in Gwei.
BUILDERS = {
    1: (
        "staked.example",
        "0x9478041d918217a5c74f9c70fc7fad33a395e5d96a7e1b12fe2ac85192b9708c9651d3ba7d753037a1b9b87e86b6d761",
        0,
    ),
    2: (
        "promising.example",
        "0xac4fb2cd654cddbb2642305dde691e1fa0c7046b2bdbe0953d8ffe81178c3e19800279c7c9deba76d048c338e9eefdac",
        7 * CENT_GWEI,
    ),
    3: (
        "boastful.example",
        "0x8c80d57ed9837ac9ab1dd23d4c945cd9150182570a4bf73acb6fa175242464428ef6e728aee8339c81aeb8dbbb1866c7",
        3 * CENT_GWEI,
    ),
}
# The chain's public builder answers under this name, and the list has the key of another builder for it.
IMPOSTOR = f"https://public.example,key={BUILDERS[2][1]},trust=0.07"
HANGING = "https://hanging.example"
# Gloas begins with this slot. By then the list is in effect, and the validators have signed their requests.
WARM_UP_SLOTS = 8


def best_builder(slot: int) -> int:
    """The index of the builder whose bid counts most in a slot."""
    worth = {
        1: [2, 5, 8][slot % 3] * CENT_GWEI,
        2: min([1, 4, 6, 12][slot % 4] * CENT_GWEI, BUILDERS[2][2]),
        3: BUILDERS[3][2],
    }
    return max(worth, key=lambda index: worth[index])


def fetch(url: str) -> Any:
    """The data of an answer, or None for 404."""
    try:
        with urllib.request.urlopen(url, timeout=10) as answer:
            return json.load(answer)["data"]
    except urllib.error.HTTPError as error:
        if error.code == 404:
            return None
        raise


def wait_for_beacon_node(directory: Path, devnet: subprocess.Popen) -> str:
    last_start = directory / "last-start.toml"
    while not last_start.exists():
        if devnet.poll() is not None:
            sys.exit("the devnet has ended before its nodes started")
        time.sleep(0.2)
    endpoints = tomllib.loads(last_start.read_text())["beacon-node-endpoints"]
    first = endpoints[0] if isinstance(endpoints, list) else endpoints
    return first.rstrip("/")


def list_builders(program: Path, nodes: list[Path], builders: list[str]) -> None:
    def run(node: Path, *words: str) -> str:
        return subprocess.run([program, *words, "--yes"], cwd=node, check=True, capture_output=True, text=True).stdout

    screen = run(nodes[0], "suggest", "builders", *builders)
    digits = re.findall(r"\b[0-9a-f]{32}\b", screen)[-1]
    for node in nodes[1:]:
        run(node, "approve", digits)


def winner(beacon_node: str, slot: int) -> int | None:
    """The builder index in a slot's block, once the next slot has its block or is over."""
    while int(fetch(f"{beacon_node}/eth/v1/node/syncing")["head_slot"]) <= slot:
        time.sleep(0.5)
    block = fetch(f"{beacon_node}/eth/v2/beacon/blocks/{slot}")
    if block is None:
        return None
    return int(block["message"]["body"]["signed_execution_payload_bid"]["message"]["builder_index"])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path)
    parser.add_argument("--blocks", type=int, default=50)
    parser.add_argument("--slot-ms", type=int, default=6000)
    parser.add_argument("--old", type=Path, help="an older release that runs the fourth node, which is then not dead")
    parser.add_argument("--hanging", action="store_true", help="also list a builder that hangs; any bid may then win")
    arguments = parser.parse_args()
    program = arguments.program.resolve()

    builders = [f"https://{name},key={key},trust={trust}gwei" for name, key, trust in BUILDERS.values()]
    builders.append(IMPOSTOR)
    if arguments.hanging:
        builders.append(HANGING)
    with tempfile.TemporaryDirectory() as place:
        command = [str(program), "devnet", "--dir", place, "--builder", "--fork", "gloas@1", "--signer", "own"]
        command += ["--validators", "8", "--round-trip-ms", "80", "--slot-ms", str(arguments.slot_ms)]
        command += ["--slots", str(WARM_UP_SLOTS + arguments.blocks + 4)]
        command += ["--foreign", f"3={arguments.old.resolve()} {{run}}"] if arguments.old else ["--kill", "3@1"]
        devnet = subprocess.Popen(command)
        try:
            nodes = [Path(place) / f"node{node}" for node in range(3)]
            beacon_nodes = [wait_for_beacon_node(node, devnet) for node in nodes]
            list_builders(program, nodes, builders)
            slots = range(WARM_UP_SLOTS, WARM_UP_SLOTS + arguments.blocks)
            winners = {slot: winner(beacon_nodes[0], slot) for slot in slots}
            code = devnet.wait()
        finally:
            devnet.terminate()
            devnet.wait()

    blocks = sum(index is not None for index in winners.values())
    best = sum(index == best_builder(slot) for slot, index in winners.items())
    print(f"{blocks} of {len(winners)} slots have a block, and {best} of them took the best trusted bid")
    for index, (name, _, _) in BUILDERS.items():
        print(f"  {name}: {list(winners.values()).count(index)}")
    must_be_best = not arguments.hanging and not arguments.old
    is_right = blocks == len(winners) and (best == blocks or not must_be_best)
    return 0 if is_right and code == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
