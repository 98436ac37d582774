#!/usr/bin/env bash
# Prysm loses its execution client, falls behind and calls itself synced, beside a working Lodestar. The cluster, which has both,
# must lose nothing. See README.md beside this file.
: "${DELAY:=40}"
# shellcheck source=two_clients.sh
. "$(dirname "$0")/two_clients.sh"

node_flags() { printf '%s\n' --validator-keys-dir "$dir/cluster/node$1/validator_keys"; }
prepare_client() { :; }
start_client() { :; }

lost_at=10 lost_for=${LOST_FOR:-12}
back_at=$((lost_at + lost_for))
# Prysm's way back is judged, too: the last epoch ends eight slots or more after geth's return.
last_epoch=$(((back_at + 7) / 8))

# Waits for the last two seconds of a slot, in which the beacon nodes are at rest, and sets `behind`: Prysm's lag in slots.
look_at_end_of() { # SLOT
  local left=$((genesis + ($1 + 1) * slot - 2 - $(date +%s))) lodestar_head prysm_head
  sleep $((left > 0 ? left : 0)) & wait $!
  lodestar_head=$(field "$beacon/eth/v1/node/syncing" head_slot)
  prysm_head=$(field "$prysm_api/eth/v1/node/syncing" head_slot)
  behind=$((lodestar_head - prysm_head))
  echo "slot $1: Lodestar's head is $lodestar_head, Prysm says $(curl -s -m 4 "$prysm_api/eth/v1/node/syncing")"
}
void() { # WHY
  echo "the run shows nothing: $1; see $dir/logs" >&2
  exit 2
}

judge() {
  local validators=$first-$((all - 1)) is_clean=yes
  # Only what blocks show counts, not the witness's rows, and so not the exit code.
  "$built/duty_check" "$beacon" --judge "$dir/duties" --witness <(cat "$dir/to-beacon" "$dir/to-prysm") --others-aggregate \
    --ours "$validators" --last-epoch "$last_epoch" | tee "$dir/report" || true
  for row in attestations blocks 'fee recipients' 'sync committee bits'; do
    grep -Eq "^$row +[1-9][0-9]* +[0-9]+ +0$" "$dir/report" || is_clean=
  done
  grep -q 'empty slots \[\], finalized epoch [1-9]' "$dir/report" || is_clean=
  python3 "$here/head_votes.py" "$beacon" "$dir/duties" "$validators" "1-$last_epoch" | tee -a "$dir/report" || is_clean=
  if [ -z "$is_clean" ]; then
    echo "the chain lacks something"
    return 1
  fi
  echo "the cluster lost nothing"
}

course() {
  look_at_end_of $((lost_at - 1))
  [ "$behind" -le 0 ] || void "Prysm did not follow the chain while it had its execution client"
  echo "killing Prysm's geth"
  kill_geth prysm
  look_at_end_of $((back_at - 1))
  [ "$behind" -gt 0 ] || void "Prysm did not fall behind"
  echo "starting Prysm's geth again"
  start_geth prysm
  # The block after the last epoch includes its last votes.
  look_at_end_of $((last_epoch * 8 + 8))
  judge
}

run
