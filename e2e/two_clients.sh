# shellcheck shell=bash disable=SC2034
# The cluster of cluster.sh on a chain of two beacon nodes, Lodestar and Prysm, each with its own geth. Each node of the cluster
# has both. A script sources this file in place of cluster.sh. See README.md.
: "${LODESTAR:?set it to the command that runs the Lodestar CLI}"
: "${PRYSM_BEACON:?set it to the program of the Prysm beacon node}"
: "${GETH:?set it to the program geth}"
PRYSM=unused # prysm_chain.sh asks for a validator client, but here the other validators sign through Lodestar
# shellcheck source=cluster.sh
. "$(dirname "${BASH_SOURCE[0]}")/cluster.sh"

# With TOOLS, the programs of tools/ are at hand, and nothing is built.
if [ -n "${TOOLS:-}" ]; then
  built=$TOOLS
  cargo() { :; }
fi
prysm_first=${PRYSM_FIRST:-2}
# Beside the places of cluster.sh, where the beacon node is Lodestar: 44 Prysm by way of the witness, 52 and 53 the two geths,
# 54 Prysm, from 55 on what the clients need themselves.
prysm_api=http://$(at 54)
declare -A geth_place=([lodestar]=52 [prysm]=53) geth_pid=()
public_key_of_1=79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798 # on secp256k1
public_key_of_1+=483ada7726a3c4655da4fbfc0e1108a8fd17b448a68554199c47d08ffb10d4b8

make_genesis() {
  prysm_config > "$dir/prysm.yaml"
  "$PRYSMCTL" testnet generate-genesis --fork fulu --num-validators "$all" --genesis-time "$genesis" \
    --chain-config-file "$dir/prysm.yaml" --output-ssz "$dir/genesis.ssz" --geth-genesis-json-out "$dir/genesis.json"
  python3 "$here/genesis_state.py" "$dir/genesis.ssz" "$all"
  sed -i 's/"chainId": 1337/"chainId": 5/' "$dir/genesis.json"
  od -An -N32 -tx1 /dev/urandom | tr -d ' \n' > "$dir/jwt"
  # Prysm's geth dials the other, from which it fetches the blocks that a kill takes from it. By flags alone they would listen on
  # every interface.
  printf '%s\n' '[Node.P2P]' "ListenAddr = '$(at 58)'" > "$dir/geth-lodestar.toml"
  printf '%s\n' '[Node.P2P]' "ListenAddr = ''" "StaticNodes = ['enode://$public_key_of_1@$(at 58)']" > "$dir/geth-prysm.toml"
  for client in lodestar prysm; do "$GETH" init --datadir "$dir/geth-$client" --state.scheme hash "$dir/genesis.json"; done
  printf '%064x' 1 > "$dir/geth-lodestar/geth/nodekey"
}

start_geth() { # lodestar|prysm
  # As an archive it writes each state at once, and so has little to do again after a kill.
  start "geth-$1" "$GETH" --config "$dir/geth-$1.toml" --datadir "$dir/geth-$1" --networkid 1337 --syncmode full \
    --state.scheme hash --gcmode archive --cache 128 --nodiscover --nat none --ipcdisable \
    --authrpc.addr 127.0.0.1 --authrpc.port $((port + geth_place[$1])) --authrpc.jwtsecret "$dir/jwt"
  geth_pid[$1]=$!
}
kill_geth() { # lodestar|prysm
  kill -9 "${geth_pid[$1]}"
  wait "${geth_pid[$1]}" 2>/dev/null || true
}

# A text field of a beacon node's answer.
field() { # URL NAME
  curl -sSf -m 4 "$1" | sed -nE "s/.*\"$2\": *\"([^\"]*)\".*/\1/p"
}

# Lodestar scores no peers, and Prysm trusts its one: under load they would ban each other.
start_lodestar() {
  start lodestar "${lodestar[@]}" dev "${params[@]}" --dataDir "$dir/lodestar" --genesisStateFile "$dir/genesis.ssz" \
    --execution.engineMock false --execution.urls "http://$(at 52)" --jwtSecret "$dir/jwt" \
    --startValidators "0..$((first - 1))" --beaconNodes "$beacon" \
    --rest.address 127.0.0.1 --rest.port $((port + 50)) --rest.namespace all --rest.swaggerUI false \
    --listenAddress 127.0.0.1 --port $((port + 51)) --discv5 false --mdns false --network.connectToDiscv5Bootnodes false \
    --subscribeAllSubnets --supernode --disablePeerScoring --disableLightClientServer \
    --metrics false --suggestedFeeRecipient 0x00000000000000000000000000000000000000cc
}
start_prysm() {
  start prysm "${prysm_beacon[@]}" --accept-terms-of-use --disable-monitoring --verbosity debug --datadir "$dir/prysm" \
    --chain-config-file "$dir/prysm.yaml" --genesis-state "$dir/genesis.ssz" --contract-deployment-block 0 \
    --execution-endpoint "http://$(at 53)" --jwt-secret "$dir/jwt" \
    --bootstrap-node= --no-discovery --disable-quic --p2p-local-ip 127.0.0.1 --p2p-host-ip 127.0.0.1 \
    --min-sync-peers 1 --minimum-peers-per-subnet 1 --subscribe-all-subnets --supernode \
    --http-host 127.0.0.1 --http-port $((port + 54)) --rpc-host 127.0.0.1 --rpc-port $((port + 55)) \
    --p2p-tcp-port $((port + 56)) --p2p-udp-port $((port + 57)) \
    --suggested-fee-recipient 0x00000000000000000000000000000000000000cc
}
# Not with --peer: Prysm dials that before it is ready for the handshake, and then gossips with it but asks it for no block.
connect_beacon_nodes() {
  local peer
  peer=/ip4/127.0.0.1/tcp/$((port + 51))/p2p/$(field "$beacon/eth/v1/node/identity" peer_id)
  curl -sSf -m 4 -H 'Content-Type: application/json' -d "{\"addr\": \"$peer\"}" "$prysm_api/prysm/v1/node/trusted_peers"
  for _ in $(seq 1 60); do [ "$(field "$prysm_api/eth/v1/node/peer_count" connected)" = 1 ] && return; sleep 1; done
  echo "Prysm does not connect to Lodestar; see $dir/logs" >&2
  exit 1
}

start_beacon_node() {
  make_genesis > "$dir/logs/genesis.log" 2>&1
  start_geth lodestar
  start_geth prysm
  start_lodestar
  wait_for "$beacon/eth/v1/node/identity"
  start_prysm
  start witness python3 "$here/witness.py" "$dir/to-prysm" \
    "$((port + 44))=$(at 54)" "$((port + 45))=$(at 54)" "$((port + 46))=$(at 54)" "$((port + 47))=$(at 54)"
  wait_for "$prysm_api/eth/v1/beacon/genesis"
  connect_beacon_nodes
}

start_node() { # NODE
  local i=$1 at=$dir/cluster/node$1 flags endpoints
  mapfile -t flags < <(node_flags "$i")
  endpoints="http://$(at 40 "$i"),http://$(at 44 "$i")"
  [ "$i" -ge "$prysm_first" ] || endpoints="${endpoints#*,},${endpoints%,*}"
  "$phalanx" run "${flags[@]}" --lock-file "$at/cluster-lock.json" --private-key-file "$at/charon-enr-private-key" \
    --beacon-node-endpoints "$endpoints" --validator-api-address "$(at 0 "$i")" \
    --monitoring-address "$(at 20 "$i")" --p2p-tcp-address "$(at 10 "$i")" --log-level debug --log-color disable \
    --doppelganger-epochs 0 --p2p-peers "0=$(at 10),1=$(at 11),2=$(at 12),3=$(at 13)" >> "$dir/logs/node-$i.log" 2>&1 &
  node[i]=$!
}
