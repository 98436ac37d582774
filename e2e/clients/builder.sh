#!/usr/bin/env bash
# The cluster takes bids from Lodestar's builder, on Lodestar's beacon node, through Gloas into Heze. The builder's stake and payments
# are the chain's own, but engine.py stands in for the execution client, so payloads have no transactions and bids promise nothing.
# On the way, builder/faults.py refuses, delays and drops payloads, and has a block orphaned. It takes 15 minutes and an idle machine.
# It takes the variables of ../lib/cluster.sh, except FORK, EPOCHS and OURS. LODESTAR has to be what lodestar/install.sh prints.
: "${LODESTAR:?set it to the command that runs the Lodestar CLI}"
FORK=gloas@2,heze@5 BLOBS=${BLOBS:-0} SLOT=${SLOT:-12}
# shellcheck source=../lib/cluster.sh
. "$(dirname "$(realpath "$0")")/../lib/cluster.sh"

# A small chain, on which the cluster proposes three blocks of four.
all=16 ours=12 first=4
builder_name=builder.example bid_gwei=50000000
beacon_witness=$e2e/clients/builder/faults.py

node_flags() { printf '%s\n' --validator-keys-dir "$dir/cluster/node$1/validator_keys"; }
prepare_client() { :; }
start_client() { :; }

on_node() { # NODE ARGUMENT…
  PHALANX_DATA_DIR=$dir/cluster/node$1 PHALANX_MONITORING_ADDRESS=$(at 20 "$1") "$phalanx" "${@:2}"
}

start_beacon_node() {
  { chain_config 0; fork_config; } >"$config"
  # Node.js looks for packages beside the script.
  ln -s "${lodestar[-1]%/node_modules/*}/node_modules" "$dir"
  cp "$e2e/clients/builder/genesis.mjs" "$dir"
  builder_key=$(LODESTAR_PRESET=minimal node "$dir/genesis.mjs" "$config" "$genesis" "$all" "$dir/genesis.ssz")
  start_engine_stand_in
  start bn "${lodestar[@]}" dev "${params[@]}" --dataDir "$dir/bn" --genesisStateFile "$dir/genesis.ssz" --emitPayloadAttributes \
    --execution.engineMock false --execution.urls "http://$(at 54)" --execution.engineApi json-rpc \
    --startValidators "0..$((first - 1))" --beaconNodes "$beacon" --suggestedFeeRecipient 0x00000000000000000000000000000000000000cc \
    --rest.address 127.0.0.1 --rest.port $((port + 50)) --rest.namespace all --metrics false \
    --listenAddress 127.0.0.1 --port $((port + 51)) --discv5 false --mdns false --network.connectToDiscv5Bootnodes false
}

# The builder reaches the beacon node at 44, and the beacon node reaches the builder at 45.
start_builder() {
  mkdir "$dir/builder"
  "$built/interop_keystores" "$dir/builder/keys" "$all" 1
  start witness python3 -B "$beacon_witness" "$dir/builder/requests" "$((port + 44))=$(at 50)" "$((port + 45))=$(at 56)"
  start builder "${lodestar[@]}" builder "${params[@]}" --dataDir "$dir/builder" --beaconNodeUrl "http://$(at 44)" --logLevel debug \
    --keystore "$dir/builder/keys/keystore-0.json" --keystorePassword "$dir/builder/keys/keystore-0.txt" \
    --execution.url "http://$(at 54)" --executionFeeRecipient 0x00000000000000000000000000000000000000ee \
    --bidding.shareBps 0 --bidding.subsidyGwei "$bid_gwei" \
    --builderApi --builderApi.address 127.0.0.1 --builderApi.port $((port + 56)) \
    --builderApi.authData "0x$(printf %s "$builder_name" | od -An -tx1 | tr -d ' \n')"
  builder=${pids[-1]}
}

list_builder() {
  local id i
  id=$(on_node 0 suggest builders "http://$(at 45)#$builder_name,key=$builder_key" --yes --json | jq -r .id)
  for i in 1 2; do
    for _ in {1..10}; do on_node "$i" approve "$id" --yes && break || sleep 1; done
  done >>"$dir/logs/approvals.log" 2>&1
}

# Switches to a fault of faults.py, or to none, a second before the slot begins.
from_slot() { # SLOT cluster|builder [FAULT…]
  local file=$dir/fault
  [ "$2" = cluster ] || file=$dir/builder/fault
  until_slot $(($1 - 1))
  sleep $((genesis + $1 * slot - 1 - $(date +%s)))
  echo "slot $1: the $2 has ${3:+the fault }${3:-no fault}"
  echo "${@:3}" >"$file"
}

first_proposal() { # EPOCH
  curl -sf "$beacon/eth/v1/validator/duties/proposer/$1" |
    jq --exit-status "[.data[] | select((.validator_index | tonumber) >= $first).slot | tonumber] | min"
}

course() {
  local late=31 withheld i
  start_builder
  until_slot 2
  list_builder

  # The builder is active once its deposit is finalized, in epoch 4. Until then the cluster publishes its own payloads.
  from_slot 16 cluster refuse-payload 0.3
  # The next proposer orphans this block, the last of its epoch. The preferences for epoch 5 depend on it.
  from_slot "$late" cluster delay-block $((slot * 3 / 8))
  from_slot $((late + 1)) cluster
  # The payload comes after the attestations, but before it is due.
  from_slot 44 builder delay-payload $((slot / 4))
  withheld=$(first_proposal 6)
  from_slot "$withheld" builder drop-payload
  until_slot $((withheld + 1))
  echo "slot $((withheld + 1)): stopping the builder"
  kill "$builder"

  # The chain pays for the withheld payload after the next epoch.
  until_slot 68
  for i in 0 1 2 3; do on_node "$i" report --csv fees >"$dir/fees-$i.csv"; done
  on_node 0 report
  python3 -B "$e2e/clients/builder/judge.py" "$beacon" "$dir"/fees-?.csv --first-validator "$first" --late-block "$late" \
    --bids-from 35 --withheld "$withheld" --last-slot 67 --fee-recipient 0x00000000000000000000000000000000000000aa
}

run
