# shellcheck shell=bash
# Four Phalanx nodes between a beacon node and four validator clients, for the scripts beside this file, one a client. Each
# says how to prepare_client NODE and start_client NODE, and calls run. See README.md.
#
#   PRYSM_BEACON      Prysm's beacon node, in place of Lodestar's
#   FORK              the forks after Fulu, such as gloas@2,heze@3. With it, engine.py stands in for geth
#   BLOBS             the blobs of one block of the cluster; with FORK, the most of every payload (default: 3; with FORK 1)
#   PORT              the first of 60 ports that are used (default: 3700)
#   PHALANX           the program under test (default: target/release/phalanx)
#   PROFILE           the cargo profile of the program and the scripts' own tools (default: release)
#   BUILT             a directory that has those programs already, so that nothing is built
#   SLOT              seconds a slot (default: 8)
#   EPOCHS            epochs to run (8 slots each; from 10 on two validators have left and still sit in the sync committee) (default: 6)
#   DELAY             seconds until genesis: all clients must be up within an epoch of it (default: 60)
#   OURS              how many of the 64 validators are the cluster's (default: 32)
#   OTHERS_AGGREGATE  not empty: the other validators aggregate, too
#   DIR               where files and logs go; must not exist (default: a new temporary directory)
#   EXTRA             more flags for Lodestar's beacon node and validator clients
set -euo pipefail
e2e=$(realpath "$(dirname "$(realpath "${BASH_SOURCE[0]}")")/..")
root=$(dirname "$e2e")
read -ra lodestar <<< "${LODESTAR:-}"
read -ra prysm_beacon <<< "${PRYSM_BEACON:-}"
unset LODESTAR # it takes each variable of that prefix for a flag
profile=${PROFILE:-release}
built=${BUILT:-$root/target/${profile/#dev/debug}}
phalanx=${PHALANX:-$built/phalanx}
# A block whose first leader is dead comes after 1.7 s. It must be there before sync committee messages are due, at a third of
# the slot.
slot=${SLOT:-8} epochs=${EPOCHS:-6} delay=${DELAY:-60}
# The last are the cluster's: in its first two epochs, a chain that begins at Fulu has validator 0 propose all.
ours=${OURS:-32} all=64
first=$((all - ours))
dir=${DIR:-$(mktemp -d)/e2e}
mkdir -p "$dir/logs"
dir=$(cd "$dir" && pwd)
port=${PORT:-3700}
# Where something listens: 0 validator APIs, 10 nodes among themselves, 20 monitoring, 30 validator APIs by way of the witness,
# 40 the beacon node by way of the witness, 50 the beacon node, from 51 on what it needs itself.
at() { echo "127.0.0.1:$((port + $1 + ${2:-0}))"; } # WHAT [NODE]
beacon=http://$(at 50)
read -ra extra <<< "${EXTRA:-}"
fork=${FORK:-} # NAME@EPOCH,…
config=$dir/config.yaml
params=(--preset minimal --network dev --paramsFile "$config" "${extra[@]}")
beacon_witness=$e2e/lib/witness.py
pq_requests= # a file of post-quantum registration requests for engine.py
pids=()
node=()
# shellcheck source=e2e/lib/real/genesis.sh
. "$e2e/lib/real/genesis.sh"

stop() { trap - EXIT; kill "${pids[@]}" "${node[@]}" 2>/dev/null || true; wait 2>/dev/null || true; }
trap stop EXIT
trap 'exit 130' INT TERM

wait_for() { # URL
  for _ in $(seq 1 120); do curl -sf "$1" >/dev/null && return; sleep 1; done
  echo "nothing answers at $1; see $dir/logs" >&2
  exit 1
}
until_slot() { # a signal ends a wait, but not a sleep
  local left=$((genesis + $1 * slot - $(date +%s)))
  sleep $((left > 0 ? left : 0)) & wait $!
}
start() { # LOG COMMAND...
  "${@:2}" >> "$dir/logs/$1.log" 2>&1 &
  pids+=($!)
}
# More flags of a node, one a line.
node_flags() { :; } # NODE

start_node() { # NODE
  local i=$1 at=$dir/cluster/node$1 flags
  mapfile -t flags < <(node_flags "$i")
  "$phalanx" run "${flags[@]}" --lock-file "$at/cluster-lock.json" --private-key-file "$at/charon-enr-private-key" \
    --beacon-node-endpoints "http://$(at 40 "$i")" --validator-api-address "$(at 0 "$i")" \
    --monitoring-address "$(at 20 "$i")" --p2p-tcp-address "$(at 10 "$i")" --log-level debug --log-color disable \
    --doppelganger-epochs 0 --p2p-peers "0=$(at 10),1=$(at 11),2=$(at 12),3=$(at 13)" >> "$dir/logs/node-$i.log" 2>&1 &
  node[i]=$!
}
sign_exit() { # NODE VALIDATOR EPOCH
  local i=$1 at=$dir/cluster/node$1
  "$phalanx" exit sign --validator-index "$2" --exit-epoch "$3" --lock-file "$at/cluster-lock.json" \
    --validator-keys-dir "$at/validator_keys" --node "http://$(at 0 "$i")" \
    --beacon-node-endpoints "http://$(at 40 "$i")" --yes
}

# The client's own exit command, unless it does not suit the nodes.
client_exit() { sign_exit "$@"; } # NODE VALIDATOR EPOCH

# The lines that FORK adds to the chain's configuration.
fork_config() {
  local each
  for each in ${fork//,/ }; do
    each=${each^^}
    echo "${each%@*}_FORK_EPOCH: ${each#*@}"
  done
}

start_engine_stand_in() {
  local python
  python=$("$root/.ci/specification")
  start engine "$python" -B "$e2e/lib/engine.py" $((port + 54)) 1337 "${BLOBS:-1}" ${pq_requests:+"$pq_requests"}
}

start_execution_client() {
  : "${GETH:?set it to the program geth}"
  install_wallet
  chain_config 0 > "$config"
  make_genesis "$dir" "$all" "$dir/geth" > "$dir/logs/genesis.log" 2>&1
  # By flags alone it would listen for peers on every interface.
  printf '%s\n' '[Node.P2P]' "ListenAddr = ''" > "$dir/geth.toml"
  start geth "$GETH" --config "$dir/geth.toml" "${geth_flags[@]}" --datadir "$dir/geth" --nat none \
    --authrpc.port $((port + 54)) --authrpc.jwtsecret "$dir/jwt" --http.port $((port + 55))
  fill_block() { "$python" -B "$e2e/lib/real/wallet.py" 0 "$beacon" "http://$(at 55)" blobs "$@"; }
}
fill_block() { :; } # BLOBS LOCK

start_beacon_node() {
  local chain=(--genesisStateFile "$dir/genesis.ssz" --jwtSecret "$dir/jwt")
  if [ -n "$fork" ]; then
    { chain_config 0; fork_config; } > "$config"
    chain=(--genesisTime "$genesis" --genesisValidators "$all" --execution.engineApi json-rpc)
    start_engine_stand_in
    # Lodestar 2 also packs unaggregated attestations, so its blocks do not show who has aggregated. The witness still does.
    OTHERS_AGGREGATE=yes
  else
    start_execution_client
    # Lodestar's development network would otherwise fork by itself.
    echo 'GLOAS_FORK_EPOCH: 18446744073709551615' >> "$config"
  fi
  # In distributed mode on a plain beacon node a client attests and proposes, but gets no selections, hence aggregates
  # nothing: what is aggregated on chain is the cluster's doing.
  local others=(--distributed)
  [ -z "${OTHERS_AGGREGATE:-}" ] || others=()
  cd "$dir" # it writes its genesis where it stands
  start bn "${lodestar[@]}" dev "${params[@]}" --dataDir "$dir/bn" "${chain[@]}" \
    --execution.engineMock false --execution.urls "http://$(at 54)" \
    --startValidators "0..$((first - 1))" "${others[@]}" --beaconNodes "$beacon" \
    --rest.address 127.0.0.1 --rest.port $((port + 50)) --rest.namespace all \
    --listenAddress 127.0.0.1 --port $((port + 51)) --discv5 false --mdns false --network.connectToDiscv5Bootnodes false \
    --metrics false --suggestedFeeRecipient 0x00000000000000000000000000000000000000cc
}

# shellcheck source=e2e/lib/prysm_chain.sh
[ ${#prysm_beacon[@]} = 0 ] || . "$e2e/lib/prysm_chain.sh"

course() {
  until_slot 16
  echo "slot 16: two validators leave, and a block gets blobs"
  start blobs fill_block "${BLOBS:-3}" "$dir/cluster/node0/cluster-lock.json"
  # Members of the sync committee, which serve on until its time is over. One leaves by the client's own command, the other
  # by the nodes'. One node after the other: a client's start is heavy.
  for i in 0 1 2; do
    { client_exit "$i" "$first" 2; sign_exit "$i" $((first + 2)) 2; } > "$dir/logs/exit-$i.log" 2>&1 || true
  done &
  until_slot 20
  echo "slot 20: killing node 3"
  kill -9 "${node[3]}"
  wait "${node[3]}" 2>/dev/null || true
  until_slot 30
  echo "slot 30: starting node 3 again"
  start_node 3
  until_slot $((epochs * 8 + 4))
  "$built/duty_check" "$beacon" --judge "$dir/duties" --witness "$dir/to-beacon" --ours "$first-$((all - 1))" \
    ${OTHERS_AGGREGATE:+--others-aggregate} --leaving "$first,$((first + 2))" --last-epoch $((epochs - 2))
}

run() {
  echo "files and logs: $dir"
  if [ -z "${BUILT:-}" ]; then
    cargo build --quiet --manifest-path "$root/Cargo.toml" --workspace --profile "$profile" \
      --bin interop_keystores --bin duty_check
  fi
  "$built/interop_keystores" "$dir/keys" "$first" "$ours"
  genesis=$(($(date +%s) + delay))
  [ "${network[0]}" = --network ] || network+=(--testnet-genesis-timestamp "$genesis")
  "$phalanx" create cluster --cluster-dir "$dir/cluster" --split-existing-keys --split-keys-dir "$dir/keys" \
    --no-signing-history --insecure-keys "${network[@]}" \
    --fee-recipient-addresses 0x00000000000000000000000000000000000000aa \
    --withdrawal-addresses 0x00000000000000000000000000000000000000bb
  start_beacon_node
  wait_for "$beacon/eth/v1/beacon/genesis"
  start duties "$built/duty_check" "$beacon" --record "$dir/duties"
  start witness python3 -B "$beacon_witness" "$dir/to-beacon" \
    "$((port + 40))=$(at 50)" "$((port + 41))=$(at 50)" "$((port + 42))=$(at 50)" "$((port + 43))=$(at 50)"
  start witness python3 "$e2e/lib/witness.py" "$dir/to-nodes" \
    "$((port + 30))=$(at 0)" "$((port + 31))=$(at 1)" "$((port + 32))=$(at 2)" "$((port + 33))=$(at 3)"
  for i in 0 1 2 3; do start_node "$i"; done
  for i in 0 1 2 3; do prepare_client "$i"; done
  for i in 0 1 2 3; do
    wait_for "http://$(at 0 "$i")/eth/v1/node/version"
    start_client "$i"
  done
  course
}
