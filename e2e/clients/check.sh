#!/usr/bin/env bash
# The cluster without a client of others, on the embedded chain, until an exit has come to it: to see that each `phalanx`
# command of cluster.sh works. Takes two minutes.

# shellcheck source=../lib/cluster.sh
. "$(dirname "$(realpath "$0")")/../lib/cluster.sh"

network=(--network rehearsal)
start_beacon_node() {
  # This chain has no interop validators, and split keys come without deposits. So the cluster that runs has new keys.
  mv "$dir/cluster" "$dir/split-cluster"
  "$phalanx" create cluster --cluster-dir "$dir/cluster" --num-validators "$ours" --insecure-keys "${network[@]}" \
    --fee-recipient-addresses 0x00000000000000000000000000000000000000aa \
    --withdrawal-addresses 0x00000000000000000000000000000000000000bb
  start bn "$phalanx" rehearsal chain --address "$(at 50)" --slot-ms 1000
}
prepare_client() { :; }
start_client() { :; }
course() {
  "$phalanx" rehearsal deposit "$dir/cluster/node0/deposit-data.json" --address "$(at 50)"
  # The chain's own validators have the indices up to 7. Ours may leave two epochs after its activation.
  local epoch=0 allowed=
  until [ -n "$allowed" ] && [ "$epoch" -ge "$allowed" ]; do
    sleep 1
    epoch=$({ "$phalanx" rehearsal verdict --json --address "$(at 50)" || true; } | sed -n 's/^  "epoch": \([0-9]*\).*/\1/p')
    [ "$epoch" -lt 60 ] || { echo "the chain has activated no validator; see $dir/logs" >&2; return 1; }
    allowed=$(sed -n 's/^your validators in epoch \([0-9]*\):.* active$/\1/p' "$dir/logs/bn.log" | awk 'NR == 1 { print $1 + 2 }')
  done
  for i in 0 1 2; do sign_exit "$i" 8 "$allowed"; done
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
CHARON=$phalanx PHALANX=$phalanx VALIDATORS=4 SLOTS=6 DIR=$dir/charon EXTRA="--pace-factor 2" bash "$e2e/clients/charon.sh" relay
