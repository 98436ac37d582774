"""Serves four beacon nodes on a chain whose rules are those of the executable consensus specification.

The specification decides types, roots, domains, committees, gossip conditions, the state transition and the fork
choice. The routes are this project's reading of the Beacon API, and so are no independent judge. When the plan's last
epoch has ended, the program prints the count of each duty, and exits with 1 if anything was missed or refused.
"""

import argparse
import json
import sys
import threading
import time
from pathlib import Path

# Importing a module of routes registers them.
import duty_routes  # noqa: F401
import registration_routes  # noqa: F401
import state_routes  # noqa: F401
import submission_routes  # noqa: F401
from chain import Chain, now_ms
from encoding import from_hex
from judge import Judge
from plan import PLANS, into_izar
from report import print_report
from server import BeaconNode, Site
from solo import SoloValidators

NODES = 4
TICKS_PER_SLOT = 60


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("plan", choices=[*PLANS, "izar"])
    parser.add_argument("--lock", type=Path, required=True, help="the lock of the cluster")
    parser.add_argument("--genesis-time", type=int, required=True)
    parser.add_argument("--slot-ms", type=int, required=True)
    parser.add_argument("--first-port", type=int, required=True)
    # Registrations need five epochs to become final before the fork. From epoch 16 on, the sync committee would change.
    parser.add_argument("--izar-epoch", type=int, choices=range(5, 16), default=5, help="only for the plan izar")
    arguments = parser.parse_args()

    validators = json.loads(arguments.lock.read_text())["distributed_validators"]
    keys = [from_hex(validator["distributed_public_key"]) for validator in validators]
    if arguments.plan == "izar":
        plan = into_izar(arguments.genesis_time, arguments.slot_ms, arguments.izar_epoch)
    else:
        plan = PLANS[arguments.plan](arguments.genesis_time, arguments.slot_ms)
    solo = SoloValidators(plan)
    chain = Chain(keys + solo.bls_keys(), plan)
    chain.pools.registrations += solo.registrations()
    site = Site(chain, Judge(chain))
    for node in range(NODES):
        server = BeaconNode(site, node, arguments.first_port + node)
        threading.Thread(target=server.serve_forever, daemon=True).start()

    while chain.slot <= chain.plan.end_slot:
        time.sleep(plan.slot_ms / 1000 / TICKS_PER_SLOT)
        with site.lock:
            advance(site, solo)
    # The lock is never released, so that no request changes the chain during the report or the exit.
    site.lock.acquire()
    return 0 if print_report(site) else 1


def advance(site: Site, solo: SoloValidators) -> None:
    chain = site.chain
    chain.tick()
    solo.do_duties(site.judge)
    site.send_events()
    # Processing an epoch takes long. Like a real beacon node, the chain does that before the next block is requested.
    if chain.ms_into_slot(chain.slot, now_ms()) > chain.plan.slot_ms * 0.7:
        chain.state_at(chain.slot + 1)


if __name__ == "__main__":
    sys.exit(main())
