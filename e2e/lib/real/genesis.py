"""Completes what prysmctl has made for a chain that begins at Fulu.

genesis.py execution FILE DEVELOPER_GENESIS   adds the system contracts, a base fee and the wallets' money
genesis.py consensus FILE PRESET              sets the start of deposit requests
"""

import json
import struct
import sys
from pathlib import Path

from wallet import WALLETS, address_of

# `SLOTS_PER_EPOCH` and `SLOTS_PER_HISTORICAL_ROOT`
PRESETS = {"minimal": (8, 64), "mainnet": (32, 8192)}


def execution(file: Path, developer_genesis: Path) -> None:
    genesis = json.loads(file.read_text())
    accounts = json.loads(developer_genesis.read_text())["alloc"]
    genesis["alloc"] |= {address: account for address, account in accounts.items() if "code" in account}
    genesis["alloc"] |= {address_of(number): {"balance": hex(10**24)} for number in range(WALLETS)}
    genesis["baseFeePerGas"] = hex(10**9)
    file.write_text(json.dumps(genesis))


def consensus(file: Path, preset: str) -> None:
    """While the start is unset, Prysm processes no deposit and Lodestar computes another state root."""
    state = bytearray(file.read_bytes())
    slots, roots = PRESETS[preset]
    # The offset of `historical_roots`, the first list, is also the length of the state's fixed part.
    (end,) = struct.unpack_from("<I", state, 8 + 32 + 8 + 16 + 112 + 2 * roots * 32)
    # The fixed part ends with `deposit_requests_start_index`, five more numbers, three offsets and `proposer_lookahead`.
    start_index = end - (6 * 8 + 3 * 4 + 2 * slots * 8)
    if struct.unpack_from("<Q", state, start_index)[0] not in (0, 2**64 - 1):
        sys.exit(f"{file} is not a Fulu genesis state of the {preset} preset")
    struct.pack_into("<Q", state, start_index, 0)
    file.write_bytes(state)


match sys.argv[1:]:
    case ["execution", file, developer_genesis]:
        execution(Path(file), Path(developer_genesis))
    case ["consensus", file, preset]:
        consensus(Path(file), preset)
    case _:
        sys.exit(__doc__)
