"""Prints when this machine has kept a waiting process from running, and for how many seconds, until it is stopped.

What the chain loses in such a moment is the machine's doing. A write with a sync counts too, since every signature waits for one.
"""

import os
import tempfile
import time

STEP = 0.25

with tempfile.TemporaryFile(dir=".") as file:
    while True:
        began = time.time()
        time.sleep(STEP)
        woke = time.time()
        os.pwrite(file.fileno(), str(woke).encode(), 0)
        os.fdatasync(file.fileno())
        synced = time.time()
        if synced - began > STEP + 0.5:
            print(f"{began:.1f} {woke - began - STEP:.1f} {synced - woke:.1f}", flush=True)
