"""Completes a Fulu genesis state of the minimal preset that prysmctl has made: genesis_state.py FILE VALIDATORS

prysmctl leaves the start of deposit requests unset, which no chain at Fulu has, and lets validator 0 propose all blocks of
two epochs. Here the last four validators get slots 8 to 11, so that a short run has blocks of the cluster.
"""

import struct
import sys
from pathlib import Path

SLOTS = 8
# The offset of `historical_roots`, the first list, is also the length of the state's fixed part.
FIRST_OFFSET = 8 + 32 + 8 + 16 + 112 + 2 * 64 * 32
# The fixed part ends with `deposit_requests_start_index`, five more numbers, three offsets and `proposer_lookahead`.
START_INDEX_FROM_END = 6 * 8 + 3 * 4 + 2 * SLOTS * 8


def main() -> None:
    file, validators = Path(sys.argv[1]), int(sys.argv[2])
    state = bytearray(file.read_bytes())
    (end,) = struct.unpack_from("<I", state, FIRST_OFFSET)
    if struct.unpack_from("<Q", state, end - START_INDEX_FROM_END)[0] not in (0, 2**64 - 1):
        sys.exit(f"{file} is not a Fulu genesis state of the minimal preset")
    struct.pack_into("<Q", state, end - START_INDEX_FROM_END, 0)
    struct.pack_into("<4Q", state, end - SLOTS * 8, *range(validators - 4, validators))
    file.write_bytes(state)


main()
