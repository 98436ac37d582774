"""Runs real nodes on the mock chain, with years of generated earnings."""

import asyncio
import json
import random
import sqlite3
import subprocess
import time
import urllib.request
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import blocks
import routes
import spec
from chain import FIRST_INDEX, Chain
from cluster import MONITORING_PORTS, Cluster, Program, Role, clean_environment, create_keys
from server import BeaconNode

DAY_SECONDS = 86_400
EPOCH_SECONDS = spec.SLOT_SECONDS * spec.EPOCH_SLOTS
DAY_EPOCHS = DAY_SECONDS // EPOCH_SECONDS

# Mainnet's figures for a validator with 32 ETH.
ATTESTATION_GWEI = 9_070
HEAD_GWEI = 2_300
DAYS_PER_PROPOSAL = 140

HOODI_GENESIS_TIME = spec.GENESIS_TIME
PATIENCE_SECONDS = 900

# Each validator has a few wrong head votes on each day.
VALIDATOR_DAYS = f"""
    WITH drawn AS MATERIALIZED (SELECT id, abs(random()) % (1 + :epochs / 20) AS wrong FROM validators)
    INSERT INTO days SELECT :day, id, :possible - wrong * {HEAD_GWEI} - abs(random()) % 50 * wrong, :possible,
        0, 0, 0, 0, :epochs, :epochs - (wrong = 11), :epochs, :epochs - wrong, 0, 0 FROM drawn
"""
BLOCK = """
    UPDATE days SET earned_gwei = earned_gwei + :earned, possible_gwei = possible_gwei + :reward,
        block_gwei = block_gwei + :earned, execution_reported_gwei = execution_reported_gwei + :fees,
        blocks = blocks + NOT :is_missed, missed_blocks = missed_blocks + :is_missed
    WHERE day = :day AND validator = :id
"""


def first_epoch_of(day: int) -> int:
    """An epoch belongs to the UTC day on which it starts."""
    return -((spec.GENESIS_TIME - day * DAY_SECONDS) // EPOCH_SECONDS)


def add_block(file: sqlite3.Connection, slot: int, position: int, fees: int | None) -> None:
    """Books a block with these verified fees, or a missed one."""
    epoch, offset = divmod(slot, spec.EPOCH_SLOTS)
    reward = random.randrange(40_000_000, 50_000_000)
    is_missed = fees is None
    proposal = (epoch, offset, FIRST_INDEX + position, is_missed, None if is_missed else reward, fees)
    if not file.execute("INSERT OR IGNORE INTO proposals VALUES (?, ?, ?, ?, ?, ?, 0)", proposal).rowcount:
        return

    day = (spec.GENESIS_TIME + epoch * EPOCH_SECONDS) // DAY_SECONDS
    amounts = {"earned": 0 if is_missed else reward, "reward": reward, "fees": fees or 0}
    file.execute(BLOCK, {"day": day, "id": position + 1, "is_missed": is_missed, **amounts})

    if is_missed:
        loss = (epoch, 1 + offset, offset, FIRST_INDEX + position, reward)
        file.execute("INSERT INTO losses VALUES (?, ?, ?, 2, 1, ?, ?, 2, '')", loss)
    else:
        check = {"outcome": "paid", "named_address": f"0x{random.randbytes(20).hex()}", "evidence": "receipt"}
        fee = {"slot": slot, "time": spec.GENESIS_TIME + slot * spec.SLOT_SECONDS, "paid_gwei": fees, **check}
        row = (slot, epoch, random.randbytes(32), json.dumps(fee))
        file.execute("INSERT INTO fees VALUES (?, ?, ?, 1, ?)", row)


def add_day(file: sqlite3.Connection, day: int, epochs: range, validators: int) -> None:
    reward = ATTESTATION_GWEI + random.randrange(-900, 900)
    file.execute(VALIDATOR_DAYS, {"day": day, "epochs": len(epochs), "possible": len(epochs) * reward})

    possible = validators * reward
    rows = ((epoch, possible - random.randrange(possible // 50), possible) for epoch in epochs)
    file.executemany("INSERT INTO epochs VALUES (?, 1, ?, ?)", rows)

    slots = range(epochs.start * spec.EPOCH_SLOTS, epochs.stop * spec.EPOCH_SLOTS)
    for _ in range(random.binomialvariate(validators, len(epochs) / DAY_EPOCHS / DAYS_PER_PROPOSAL)):
        add_block(file, random.choice(slots), random.randrange(validators), random.randrange(200_000_000))


def generate(path: Path, keys: list[str], days: int, add_more: Callable[[sqlite3.Connection], None]) -> None:
    """Fills the history that a node has just created. `add_more` runs before the cluster's totals are summed."""
    today, end = int(time.time()) // DAY_SECONDS, int(spec.now()) // spec.EPOCH_SLOTS - 1
    with closing(sqlite3.connect(path)) as file, file:
        file.execute("PRAGMA synchronous = OFF")
        for table in ("days", "epochs", "open_epochs", "validators", "reasons", "losses", "inclusion"):
            file.execute(f"DELETE FROM {table}")
        file.execute("UPDATE chain SET first_epoch = ?", (first_epoch_of(today - days + 1),))
        file.execute("INSERT INTO reasons VALUES (1, 'wrong_head'), (2, 'block_late')")
        known = ((1 + at, bytes.fromhex(key.removeprefix("0x")), FIRST_INDEX + at) for at, key in enumerate(keys))
        file.executemany("INSERT INTO validators VALUES (?, ?, ?)", known)

        for day in range(today - days + 1, today + 1):
            if epochs := range(first_epoch_of(day), min(first_epoch_of(day + 1), end)):
                add_day(file, day, epochs, len(keys))

        # The details of the last year and of the last day.
        losses = "SELECT epoch, 0, 0, 0, 1, NULL, possible_gwei - earned_gwei, 1, '' FROM epochs WHERE epoch >= ?"
        file.execute(f"INSERT INTO losses {losses}", (first_epoch_of(today - 365),))
        inclusion = "SELECT epoch, :all, :all, 0 FROM epochs WHERE epoch >= :first"
        file.execute(f"INSERT INTO inclusion {inclusion}", {"all": len(keys), "first": end - DAY_EPOCHS})
        add_more(file)

        columns = [row[1] for row in file.execute("PRAGMA table_info(days)")][2:]
        sums = ", ".join(f"sum({column})" for column in columns)
        file.execute(f"INSERT INTO days SELECT day, 0, {sums} FROM days GROUP BY day")


def choose_network(days: int) -> list[str]:
    """Returns the flags of Hoodi if it is old enough, and otherwise turns the mock chain into an older network."""
    if days * DAY_SECONDS < time.time() - HOODI_GENESIS_TIME:
        return ["--network=hoodi"]

    genesis, version, chain_id = HOODI_GENESIS_TIME - 11 * 365 * DAY_SECONDS, "0x10000999", 999_000
    spec.GENESIS_TIME = blocks.GENESIS_TIME = routes.GENESIS_TIME = genesis
    spec.FORK_VERSIONS["GENESIS"] = version
    spec.SPEC.update(GENESIS_FORK_VERSION=version, DEPOSIT_CHAIN_ID=chain_id, CONFIG_NAME="old")

    flags = {"name": "old", "fork-version": version, "chain-id": chain_id, "genesis-timestamp": genesis}
    return [f"--testnet-{flag}={value}" for flag, value in flags.items()]


class OldCluster:
    """A cluster whose node 0 has `days` of history. Its validators are active, but get no further duties."""

    def __init__(self, program: Path, validators: int, days: int, work: Path) -> None:
        keys = create_keys(program, validators, work, choose_network(days))
        self.cluster = Cluster(Program(Role.CURRENT, program, Path()), keys, 0)
        self.days = days
        self.chain = Chain(self.cluster.pubkeys, first_duty=2**60)
        self.directory = self.cluster.directory / "node0"
        self.history = self.directory / "earnings.sqlite"
        self.address = f"127.0.0.1:{self.cluster.port + MONITORING_PORTS}"

    async def start(self, nodes: int, add_more: Callable[[sqlite3.Connection], None]) -> None:
        self.beacon_node = BeaconNode(self.chain, block_delay=1)
        await self.beacon_node.start(self.cluster.port)

        self.cluster.start_phalanx(0)
        await self.until(lambda status: status["earnings"] is not None)
        self.cluster.nodes[0].terminate()
        await asyncio.to_thread(self.cluster.nodes.pop().wait)

        await asyncio.to_thread(generate, self.history, self.cluster.pubkeys, self.days, add_more)
        for node in range(nodes):
            self.cluster.start_phalanx(node)
        await self.until(
            lambda status: status["earnings"] and status["earnings"]["since"] and status["stake"]["stages"]
        )

    async def until(self, holds: Callable[[Any], object]) -> None:
        async with asyncio.timeout(PATIENCE_SECONDS):
            while True:
                if self.cluster.nodes[0].poll() is not None:
                    raise ChildProcessError((self.cluster.directory / "node0.log").read_text())
                try:
                    if holds(json.loads(await asyncio.to_thread(self.get, "status.json?brief=true"))):
                        return
                except OSError:
                    pass
                await asyncio.sleep(1)

    def get(self, path: str) -> bytes:
        with urllib.request.urlopen(f"http://{self.address}/{path}", timeout=60) as response:
            return bytes(response.read())

    def run(self, *words: str) -> str:
        """Runs a command for node 0, and returns its output."""
        command = [str(self.cluster.program.path), *words, f"--data-dir={self.directory}"]
        done = subprocess.run(command, env=clean_environment(), capture_output=True, text=True, check=False)
        # `status` fails while the peers are off.
        if not done.stdout:
            raise ChildProcessError(done.stderr)
        return done.stdout
