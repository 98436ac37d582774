#!/usr/bin/env bash
# The cluster with Lodestar's validator clients. See e2e/README.md.
: "${LODESTAR:?set it to the command that runs the Lodestar CLI}"
# shellcheck source=../lib/cluster.sh
. "$(dirname "$(realpath "$0")")/../lib/cluster.sh"

prepare_client() { python3 "$e2e/lib/keystores.py" "$dir/cluster/node$1/validator_keys" "$dir/vc-$1"; }
# From Gloas on, a client has to name the cluster's address.
pays=0x00000000000000000000000000000000000000dd
[ -z "$fork" ] || pays=${pays%dd}aa
start_client() {
  start "vc-$1" "${lodestar[@]}" validator "${params[@]}" --dataDir "$dir/vc-$1" \
    --beaconNodes "http://$(at 30 "$1")" --distributed --doppelgangerProtection false --force \
    --suggestedFeeRecipient "$pays"
}
client_exit() { # NODE VALIDATOR EPOCH
  local share
  share=$(python3 -c 'import json, sys
validator = json.load(open(sys.argv[1]))["distributed_validators"][int(sys.argv[2])]
print(validator["public_shares"][int(sys.argv[3])])' \
    "$dir/cluster/node$1/cluster-lock.json" $(($2 - first)) "$1")
  "${lodestar[@]}" validator voluntary-exit "${params[@]}" --dataDir "$dir/vc-$1" \
    --beaconNodes "http://$(at 30 "$1")" --pubkeys "$share" --exitEpoch "$3" --yes
}

run
