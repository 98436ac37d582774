#!/usr/bin/env bash
# Phalanx and Charon in one cluster, on the embedded chain. See e2e/README.md.
#   CHARON=/path/to/charon bash e2e/clients/charon.sh [RUN…]      without a RUN: all of them
#
#   VALIDATORS, SLOTS  validators of the cluster, and slots of a run (default: 16, 60)
#   EPOCH              slots of an epoch (default: 8; 32 in compare)
#   SIZES              numbers of validators that compare runs with (default: 64 200 500)
#   SYNC               sync committee duties in compare: none, as for most mainnet clusters (default); or nearly all validators, each
#                      in one subcommittee (one) or in several (several)
#   CLUSTERS           the clusters of compare: mixed gives the resources, the others the latencies (default: mixed phalanx charon)
#   LOG_LEVEL          log level of both programs in compare (default: info)
#   EXTRA              more flags of phalanx devnet, such as --slot-ms 12000 for other slots than of 6 s; Charon takes whole seconds
#   PORT               Charon's relay listens on this port and the next (default: 3641)
#   PHALANX, DIR       the program under test, and a new directory for files and logs
set -euo pipefail
if [ -z "${CHARON:-}" ]; then
  echo "SKIPPED: no Charon. Set CHARON to its program to see Phalanx and Charon in one cluster" >&2
  exit 77
fi
e2e=$(realpath "$(dirname "$(realpath "${BASH_SOURCE[0]}")")/..")
phalanx=${PHALANX:-$(dirname "$e2e")/target/release/phalanx}
validators=${VALIDATORS:-16} slots=${SLOTS:-60} epoch=${EPOCH:-8}
# Validators that sit in several sync subcommittees. On a large network hardly any does.
several=0
read -ra extra <<< "${EXTRA:-}"
dir=${DIR:-$(mktemp -d)/e2e}
mkdir -p "$dir"
port=${PORT:-3641} relay=
failed=()
trap 'kill $relay 2>/dev/null || true' EXIT

files="--lock-file {dir}/cluster-lock.json --private-key-file {dir}/charon-enr-private-key"
services="--beacon-node-endpoints {beacon-node} --validator-api-address {validator-api} --monitoring-address {monitoring}"
charon_run="$CHARON run $files $services --p2p-relays {relay} --nickname charon{node}"
charon="$charon_run --log-level debug"

# Charon knows the containers of the mainnet preset only. Short epochs show finality and sources above zero in minutes.
course() { # RUN FLAGS…
  local run=$1
  shift
  # Charon's deadlines are parts of a slot, and the devnet's usual slots are too short for them.
  [[ ${EXTRA:-} = *--slot-ms* || ${EXTRA:-} = *--pace-factor* ]] || set -- "$@" --slot-ms "${slot_ms:-6000}"
  # From Gloas on, the two programs cannot share a cluster.
  [[ ${EXTRA:-} = *--fork* ]] || set -- "$@" --fork fulu@0
  printf '\n== %s\n' "$run"
  "$phalanx" devnet --preset mainnet --slots-per-epoch "$epoch" --validators "$validators" --slots "$slots" \
    --one-subcommittee-from "$several" --dir "$dir/$run" "${extra[@]}" "$@" || failed+=("$run")
}
# A node of each program is killed after two thirds, and starts again two slots later. Beside Charon nodes a Phalanx node votes
# from the next epoch on, so the next node is killed then.
restarts() { # NODE…
  local at=$((slots * 2 / 3)) node
  for node in "$@"; do
    printf '%s\n' --kill "$node@$at" --restart "$node@$((at + 2))"
    at=$((((at + 3) / epoch + 1) * epoch))
  done
}

# Charon's own relay.
start_relay() {
  "$CHARON" relay --data-dir "$dir/relay" --p2p-tcp-address "127.0.0.1:$port" --p2p-external-ip 127.0.0.1 \
    --http-address "127.0.0.1:$((port + 1))" > "$dir/relay.log" 2>&1 &
  relay=$!
  for _ in $(seq 1 100); do curl -sf "http://127.0.0.1:$((port + 1))" >/dev/null && return; sleep 0.1; done
  echo "no relay answers; see $dir/relay.log" >&2
  exit 1
}

# What a node of each program uses in the same cluster, and how fast clusters are that can sign with one program alone. With
# mainnet's epochs.
compare() {
  local epoch=${EPOCH:-32} sync=${SYNC:-none} level=${LOG_LEVEL:-info} several=0 each size
  local charon="$charon_run --log-level $level"
  [[ $sync =~ ^(none|one|several)$ ]] || { echo "SYNC must be none, one or several" >&2; exit 2; }
  local -A foreign=([mixed]="2,3" [charon]="1,2,3")
  for size in ${SIZES:-64 200 500}; do
    for each in ${CLUSTERS:-mixed phalanx charon}; do
      local -a flags=(--log-level "$level")
      [ "$sync" != none ] || flags+=(--no-sync-duties)
      [ "$sync" != several ] || several=$size
      [ "$each" = phalanx ] || flags+=(--foreign "${foreign[$each]}=$charon --p2p-tcp-address {p2p}")
      validators=$size course "$size-$each" "${flags[@]}" > "$dir/$size-$each.out"
      cat "$dir/$size-$each.out"
    done
  done
  printf '\nvalidators  program              processor     memory       sent   votes p50, p99     blocks p50, p99\n'
  for size in ${SIZES:-64 200 500}; do
    awk -v size="$size" '
      FNR == 1 { cluster = FILENAME; sub(/.*-/, "", cluster); sub(/\.out$/, "", cluster) }
      /^(attestations|proposals) / { late[cluster, $1] = sprintf("%5d, %5d ms", $7, $9) }
      /^resources per node / && cluster == "mixed" { name[++n] = $(NF - 2); gsub(/[(,]/, "", name[n]); used[n] = sprintf("%8s s %6s MiB %6s MiB", $4, $7, $10) }
      END { for (i = 1; i <= n; i++) {
        own = name[i] ~ /charon/ ? "charon" : "phalanx"
        printf "%10s  %-18s %s  %s   %s\n", size, name[i], used[i], late[own, "attestations"], late[own, "proposals"]
      } }
    ' "$dir/$size"-*.out
  done
}

# Two validators sit in several subcommittees. Charon may leave out contributions of these, and nothing else.
several() {
  # A leader that leaves out a validator costs a round, for which only real slots have the time.
  local slot_ms=12000 slots=$((slots / 2))
  local several=2 before=("${failed[@]}") report=$dir/several.out
  course several --foreign "2,3=$charon --p2p-tcp-address {p2p}" > "$report"
  cat "$report"
  failed=("${before[@]}")
  if awk '
    /^contributions / { ran = 1 }
    /^(proposals|attestations) / && $6 != $2 { wrong = 1 }
    /^(slashable|rejected) / && $2 > 0 { wrong = 1 }
    /^! / && !/sync committee signatures/ && !/(: |\()sync_contribution\)? of validator (0|1|0, 1) missed/ { wrong = 1 }
    END { exit wrong || !ran }
  ' "$report"; then
    echo "as expected: nothing is missed but contributions of validators in several subcommittees"
  else
    failed+=(several)
  fi
}

run() { # RUN
  local flags
  local -A nodes=([2+2]="2,3" [3+1]="3" [1+3]="1,2,3")
  case $1 in
    2+2 | 3+1 | 1+3)
      mapfile -t flags < <(restarts 0 3)
      course "$1" --foreign "${nodes[$1]}=$charon --p2p-tcp-address {p2p}" "${flags[@]}"
      ;;
    2+2-relay | 3+1-relay | 1+3-relay)
      mapfile -t flags < <(restarts 0 3)
      course "$1" --foreign "${nodes[${1%-relay}]}=$charon" --relay-only "${flags[@]}"
      ;;
    lagging)
      # The restarted node waits two epochs with its votes, so no other may fail.
      mapfile -t flags < <(restarts 0)
      course "$1" --foreign "1,2,3=$charon --p2p-tcp-address {p2p}" --last-justified 2 "${flags[@]}"
      ;;
    compare | several) "$1" ;;
    relay) course "$1" --foreign "2,3=$charon" --relay-only ;;
    their-relay)
      start_relay
      course "$1" --foreign "2,3=$charon" --relay-only --relay "http://127.0.0.1:$((port + 1))"
      kill "$relay" && wait "$relay" || true
      ;;
    handover)
      # A stop and the next start, twice.
      local first=$((slots / 3)) second=$((slots * 2 / 3))
      course "$1" --kill "3@$first" --restart "3@$((first + 1))" --kill "3@$second" --restart "3@$((second + 1))" \
        --foreign "2=$charon --p2p-tcp-address {p2p}" \
        --foreign "3=bash $e2e/clients/handover.sh $CHARON $phalanx {dir} {beacon-node} {validator-api} {monitoring} {p2p} {relay}"
      ;;
    *) echo "there is no run $1" >&2; exit 2 ;;
  esac
}

[ $# -gt 0 ] || set -- 2+2 3+1 1+3 lagging 2+2-relay 3+1-relay 1+3-relay their-relay handover several
for each in "$@"; do run "$each"; done
printf '\nfiles and logs: %s\n' "$dir"
[ ${#failed[@]} -eq 0 ] || { echo "NOT CLEAN: ${failed[*]}"; exit 1; }
