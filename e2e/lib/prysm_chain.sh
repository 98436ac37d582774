# shellcheck shell=bash disable=SC2034,SC2154
# The chain of Prysm's beacon node, for cluster.sh. It begins at Fulu; FORK names the forks after it.
: "${PRYSMCTL:?set it to the program prysmctl, which makes the genesis state}"
: "${PRYSM:?set it to the program of the Prysm validator client, which runs the other validators}"
read -ra prysm <<< "$PRYSM"
OTHERS_AGGREGATE=yes

# No release of geth was tried with a fork after Fulu, so engine.py stands in there.
start_stand_in() {
  { chain_config 0; fork_config; } > "$config"
  "$PRYSMCTL" testnet generate-genesis --fork fulu --num-validators "$all" --genesis-time "$genesis" \
    --chain-config-file "$config" --output-ssz "$dir/genesis.ssz" > "$dir/logs/genesis.log" 2>&1
  start_engine_stand_in
}

start_beacon_node() {
  local flags=(--accept-terms-of-use --disable-monitoring --verbosity debug) engine=(--jwt-secret "$dir/jwt")
  if [ -z "$fork" ]; then start_execution_client; else start_stand_in; engine=(--interop-eth1data-votes); fi
  # Nobody else is on this network, and nobody is looked for.
  start bn "${prysm_beacon[@]}" "${flags[@]}" --chain-config-file "$config" --genesis-state "$dir/genesis.ssz" \
    --datadir "$dir/bn" --execution-endpoint "http://$(at 54)" "${engine[@]}" --contract-deployment-block 0 \
    --bootstrap-node= --no-discovery --disable-quic --min-sync-peers 0 --p2p-local-ip 127.0.0.1 --p2p-host-ip 127.0.0.1 \
    --p2p-tcp-port $((port + 51)) --p2p-udp-port $((port + 52)) --rpc-host 127.0.0.1 --rpc-port $((port + 53)) \
    --http-host 127.0.0.1 --http-port $((port + 50)) --supernode \
    --suggested-fee-recipient 0x00000000000000000000000000000000000000cc
  wait_for "$beacon/eth/v1/beacon/genesis"
  HOME=$dir/others start others "${prysm[@]}" "${flags[@]}" --chain-config-file "$config" --datadir "$dir/others" \
    --beacon-rpc-provider "$(at 53)" --interop-start-index 0 --interop-num-validators "$first" \
    --suggested-fee-recipient 0x00000000000000000000000000000000000000cc
}
