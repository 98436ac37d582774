#!/usr/bin/env bash
# The cluster without a client of others, on the embedded chain, until an exit has come to it: to see that each `phalanx`
# command of cluster.sh works. Takes seconds.

# The chain has taken exits since its 65th epoch began.
DELAY=$((-65 * 8 * ${SLOT:-8}))
# shellcheck source=cluster.sh
. "$(dirname "$0")/cluster.sh"

start_beacon_node() { start bn "$built/embedded_chain" "$(at 50)" "$genesis" "$slot" "$all"; }
prepare_client() { :; }
start_client() { :; }
course() {
  for i in 0 1 2; do sign_exit "$i" "$first" 64; done
  for _ in $(seq 1 30); do
    if grep -q '/eth/v1/beacon/pool/voluntary_exits", "status": 200' "$dir/to-beacon"; then
      echo "the beacon node has the exit"
      return
    fi
    sleep 1
  done
  echo "no exit came to the beacon node; see $dir/logs" >&2
  return 1
}

run

# The commands of charon.sh, with this program in Charon's place.
CHARON=$phalanx PHALANX=$phalanx VALIDATORS=4 SLOTS=6 DIR=$dir/charon EXTRA="--slot-ms 4000" bash "$here/charon.sh" relay
