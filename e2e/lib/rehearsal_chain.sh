# shellcheck shell=bash disable=SC2034,SC2154
# The chain of `phalanx rehearsal`, for machines.sh.
chain=10.77.0.100:5052
slot=${SLOT:-4} epoch_slots=4
epoch=$((epoch_slots * slot))
network=(--network rehearsal)
owner=0x1111111111111111111111111111111111111111

rehearsal() { (on_hub "$phalanx" rehearsal "$@" --address "$chain"); }
start_chain() {
  on_hub "$phalanx" rehearsal chain --slot-ms $((slot * 1000)) --address "$chain" >"$dir/hub/log" 2>&1 &
  wait_for 30 "the chain" grep -qs "runs at" "$dir/hub/log"
}
beacon_nodes_of() { echo "http://$chain"; }
present_slot() { { rehearsal verdict --json || true; } | jq .counted_until_slot; }
pay() { rehearsal deposit "$1"; }
send() { rehearsal send "$1"; }
chain_verdict() { rehearsal verdict "$@"; }
