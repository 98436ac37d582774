# shellcheck shell=bash disable=SC2034,SC2154
# The chain of `phalanx rehearsal`, for machines.sh. FORK is its schedule, such as gloas@0,heze@40.
chain=10.77.0.100:5052
slot=${SLOT:-4} epoch_slots=4
epoch=$((epoch_slots * slot))
network=(--network rehearsal)
owner=0x1111111111111111111111111111111111111111

rehearsal() { (on_hub "$phalanx" rehearsal "$@" --address "$chain"); }
# If the script sets `pace_factor`, the chain measures the machine, and chooses the slots for that much work. SLOT overrides it.
start_chain() {
  local pace=(--slot-ms $((slot * 1000)))
  if [ -z "${SLOT:-}" ] && [ -n "${pace_factor:-}" ]; then pace=(--pace-factor "$pace_factor"); fi
  on_hub "$phalanx" rehearsal chain "${pace[@]}" ${FORK:+--fork "$FORK"} --address "$chain" >"$dir/hub/log" 2>&1 &
  wait_for 30 "the chain" grep -qs "http://" "$dir/hub/log"

  if [ "${pace[0]}" = --pace-factor ]; then
    slot=$( (on_hub curl --silent --fail "http://$chain/eth/v1/config/spec") | jq '.data.SLOT_DURATION_MS | tonumber / 1000 | ceil')
    epoch=$((epoch_slots * slot))
    echo "slots last up to $slot s on this machine"
  fi
}
beacon_nodes_of() { echo "http://$chain"; }
present_slot() { { rehearsal verdict --json || true; } | jq .counted_until_slot; }
pay() { rehearsal deposit "$1"; }
send() { rehearsal send "$1"; }
chain_verdict() { rehearsal verdict "$@"; }
