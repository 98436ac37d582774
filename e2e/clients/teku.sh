#!/usr/bin/env bash
# The cluster on Teku's beacon node: teku.sh [PLAN]. See e2e/README.md.
#
#   life     (default) across the fork to Gloas, with Teku's validator client, a node down, a restore, new shares and an exit
#   signer   at Fulu, with Web3Signer and its slashing database, which are restarted, stalled and reloaded
#
#   FAILING      the node that fails in the plan `life` (default: 1). With 1 or 2, the duties of that time need Teku's client
#   TEKU         the program `bin/teku` of a release
#   WEB3SIGNER   the program `bin/web3signer` of a release, for the plan `signer`
plan=${1:-life}
case $plan in
  life) FORK=gloas@4 OURS=${OURS:-8} ;;
  signer) FORK='' OURS=${OURS:-64} ;;
  *) sed -n '2,9s/^# \?//p' "$0" >&2 && exit 2 ;;
esac
teku=${TEKU:?set it to the program teku}
web3signer=${WEB3SIGNER:-}
# Each program takes the variables that begin with its name for flags.
unset TEKU WEB3SIGNER
SLOT=${SLOT:-12}
# shellcheck source=../lib/cluster.sh
. "$(dirname "$(realpath "$0")")/../lib/cluster.sh"
# The beacon node runs the first 24 validators itself.
first=24 all=$((24 + ours))
beacon_witness=$e2e/clients/teku/shared_teku.py

start_beacon_node() {
  { chain_config 0; fork_config; } > "$config"
  start bn "$teku" --network "$config" --data-path "$dir/bn" --log-destination CONSOLE --log-color-enabled=false \
    --p2p-interface 127.0.0.1 --p2p-advertised-ip 127.0.0.1 --p2p-port $((port + 51)) --Xstartup-target-peer-count 0 \
    --ee-endpoint "unsafe-test-stub:blobs=${BLOBS:-0}" --Xkzg-precompute 0 \
    --rest-api-enabled --rest-api-interface 127.0.0.1 --rest-api-port $((port + 50)) --beacon-liveness-tracking-enabled \
    --Xinterop-enabled --Xinterop-genesis-time "$genesis" --Xinterop-number-of-validators "$all" \
    --Xinterop-owned-validator-count "$first" \
    --validators-proposer-default-fee-recipient 0x00000000000000000000000000000000000000cc
}

directory_of() { echo "$dir/cluster/node$1"; } # NODE
type_in() { "$phalanx" "${@:2}" --data-dir "$(directory_of "$1")"; } # NODE ARGUMENT…
at_slot() { until_slot "$1" && echo "slot $1: $2"; } # SLOT WHAT_HAPPENS
kill_node() { # NODE
  kill -9 "${node[$1]}"
  wait "${node[$1]}" 2>/dev/null || true
}
judge() { # LAST_EPOCH FLAG…
  "$built/duty_check" "$beacon" --judge "$dir/duties" --witness "$dir/to-beacon" --ours "$first-$((all - 1))" \
    --others-aggregate --last-epoch "$@"
}

if [ "$plan" = life ]; then
  # shellcheck source=teku/life.sh
  . "$e2e/clients/teku/life.sh"
else
  # shellcheck source=teku/signer.sh
  . "$e2e/clients/teku/signer.sh"
fi
run
