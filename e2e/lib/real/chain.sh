# shellcheck shell=bash disable=SC2034,SC2154
# A chain on which nothing is ours, for machines.sh: three sites, each with geth and a beacon node. Sites 0 and 2 have Prysm, and
# site 1 has Lodestar if LODESTAR is set. The validators of the genesis run on Prysm's validator client at site 0, which also judges and
# never fails. A script may set `preset`, and more flags of Prysm in `prysm_flags`.
for tool in jq curl nft; do command -v $tool >/dev/null || { echo "install $tool" >&2; exit 2; }; done

# shellcheck source=e2e/lib/real/genesis.sh
. "$e2e/lib/real/genesis.sh"
chain_dir=$(realpath "${CHAIN:-$dir}")
if [ -z "${CHAIN:-}" ]; then
  : "${PRYSM_BEACON:?set it to the program of the Prysm beacon node}" "${PRYSMCTL:?set it to the program prysmctl}"
  [ ! -e "$dir/hub/settings" ] || { echo "$dir has a chain already: name another DIR, or name it as CHAIN" >&2; exit 2; }
  read -ra lodestar <<< "${LODESTAR:-}"
  install_wallet
  slot=${SLOT:-8} solo=${SOLO:-32} genesis=$(($(date +%s) + ${DELAY:-45})) sites=$name
  # Another run on this chain starts its programs again after a fault.
  declare -p GETH PRYSM_BEACON lodestar python slot solo genesis sites >"$dir/hub/settings"
fi
unset LODESTAR # it takes each variable of that prefix for a flag
# shellcheck source=/dev/null
. "$chain_dir/hub/settings"

pause=1
epoch=$((epoch_slots * slot))
site=(10.77.0.110 10.77.0.111 10.77.0.112)
judging=http://${site[0]}:5052
config=$chain_dir/hub/config.yaml
network+=(--testnet-genesis-timestamp "$genesis")
: "${ROUND_TRIP_MS:=80}"

# Each run has one wallet for its stakes and one for blobs, since geth takes only one kind of transaction from a sender at a time.
wallet() { # NUMBER ARGUMENT…
  (on_hub "$python" -B "$e2e/lib/real/wallet.py" "$1" "$judging" "$(printf 'http://%s:8545 ' "${site[@]}")" "${@:2}")
}
owner=$(wallet "$run" address)
pay() { wallet "$run" deposit "$1"; }
send() { wallet "$run" send "$1"; }
fill_block() { wallet $((run + 16)) blobs "$@" | tee -a "$chain_dir/hub/blob-slots"; } # COUNT LOCK
judge() { (on_hub python3 -B "$e2e/lib/real/judge.py" "$judging" "$chain_dir/hub/epochs" "$@"); }
chain_verdict() { judge verdict "$owner" "$@"; }
present_slot() { echo $((($(date +%s) - genesis) / slot)); }
# Each operator has one beacon node, as at home. With three sites, the fourth has two, so that no site is the only one of two nodes.
read -ra sites_of <<< "${SITES:-0 1 2 1,2}"
beacon_nodes_of() { # MACHINE
  local each urls=
  for each in $(tr , ' ' <<< "${sites_of[$1 < 3 ? $1 : 3]}"); do urls+=,http://${site[each]}:5052; done
  echo "${urls#,}"
}
ask() { (on_hub curl -sf -m 4 "http://${site[$1]}:5052/$2" "${@:3}"); } # SITE PATH CURL_ARGUMENT…

# The program belongs to the chain, and outlives a run that has only started it again.
start_part() { # PART SITE COMMAND…
  local at=$chain_dir/site$2
  (cd "$at" || exit; HOME=$at ip netns exec "$sites-site$2" "${@:3}" >>"$1.log" 2>&1 </dev/null & echo $! >"$1.pid")
}

start_execution() { # SITE
  start_part execution "$1" "$GETH" "${geth_flags[@]}" --datadir geth --nat "extip:${site[$1]}" --authrpc.jwtsecret ../hub/jwt \
    --http.addr "${site[$1]}" --http.api eth,net,admin,testing
}

has_lodestar() { [ "$1" = 1 ] && [ ${#lodestar[@]} -gt 0 ]; } # SITE

start_beacon() { # SITE
  local fees=0x00000000000000000000000000000000000000cc other direct=()
  if has_lodestar "$1"; then
    # It scores no peers, and Prysm trusts its own: under load they would ban each other.
    start_part beacon 1 "${lodestar[@]}" beacon --preset minimal --network dev --paramsFile "$config" --dataDir lodestar \
      --genesisStateFile ../hub/genesis.ssz --execution.urls http://127.0.0.1:8551 --jwtSecret ../hub/jwt \
      --rest.address "${site[1]}" --rest.port 5052 --rest.namespace all --rest.swaggerUI false \
      --listenAddress "${site[1]}" --port 9000 --discv5 false --mdns false --persistNetworkIdentity \
      --subscribeAllSubnets --supernode --disablePeerScoring --disableLightClientServer --suggestedFeeRecipient $fees
  else
    # A direct peer gets all gossip, whatever its score after an outage. With only three sites, one that Prysm has scored down depends
    # on the third, and is alone when that fails. The port is closed on purpose: Prysm dials such a peer before it is ready for the
    # handshake, and then asks it for no block. `introduce` gives it the true address.
    for other in 0 1 2; do
      [ "$other" = "$1" ] || direct+=(--peer "/ip4/${site[other]}/tcp/1/p2p/$(cat "$chain_dir/site$other/peer-id")")
    done
    # Its discovery finds nobody, but without it Prysm reports no custody groups, and Lodestar cannot sync from it.
    start_part beacon "$1" "$PRYSM_BEACON" --accept-terms-of-use --disable-monitoring --datadir prysm --sync-from head \
      --chain-config-file "$config" --genesis-state ../hub/genesis.ssz --contract-deployment-block 0 \
      --execution-endpoint http://127.0.0.1:8551 --jwt-secret ../hub/jwt --http-host "${site[$1]}" --http-port 5052 \
      --bootstrap-node= --disable-quic --p2p-local-ip "${site[$1]}" --p2p-host-ip "${site[$1]}" --p2p-tcp-port 9000 \
      --p2p-priv-key p2p-key "${direct[@]}" "${prysm_flags[@]}" \
      --min-sync-peers 1 --minimum-peers-per-subnet 1 --subscribe-all-subnets --supernode --suggested-fee-recipient $fees
  fi
}

restart_beacon() { # SITE
  local pid
  pid=$(cat "$chain_dir/site$1/beacon.pid")
  kill -KILL "$pid"
  while [ -e "/proc/$pid/fd/0" ]; do sleep 0.2; done
  start_beacon "$1"
}

geth_call() { # SITE METHOD PARAMETERS
  (on_hub curl -sf -m 4 "http://${site[$1]}:8545" --json "{\"jsonrpc\": \"2.0\", \"id\": 1, \"method\": \"$2\", \"params\": [${3:-}]}")
}
# Tells a site's programs of their peers, which they forget when they end.
introduce() { # SITE OTHER
  local id address=/ip4/${site[$2]}/tcp/9000
  geth_call "$1" admin_addPeer "$(geth_call "$2" admin_nodeInfo | jq .result.enode)" || true
  id=$(ask "$2" eth/v1/node/identity | jq --raw-output .data.peer_id) || return 0
  if has_lodestar "$1"; then
    ask 1 "eth/v1/lodestar/connect_peer?peerId=$id&multiaddr=$address" -X POST || true
  else
    ask "$1" prysm/v1/node/trusted_peers --json "{\"addr\": \"$address/p2p/$id\"}" || true
  fi
}
site_has_peers() { # SITE
  local other
  if [ "$(ask "$1" eth/v1/node/peer_count | jq --raw-output .data.connected)" != 2 ]; then
    for other in 0 1 2; do [ "$other" = "$1" ] || { introduce "$1" $other; introduce $other "$1"; } >/dev/null; done
    return 1
  fi
}
site_works() { # SITE
  site_has_peers "$1" || return 1
  [ "$(ask "$1" eth/v1/node/syncing | jq --argjson slot "$(present_slot)" \
    '.data | (.is_optimistic or .el_offline or ($slot > 0 and .is_syncing) | not) and (.head_slot | tonumber) >= $slot - 1')" = true ]
}

start_sites() {
  local i
  for i in 0 1 2; do add_host "site$i" "${site[i]}"; done
  chain_config 4 >"$config"
  make_genesis "$dir/hub" "$solo" "$dir"/site{0,1,2}/geth >"$dir/hub/log" 2>&1
  for i in 0 1 2; do "$python" -B "$e2e/lib/real/identity.py" "$dir/site$i" >"$dir/site$i/peer-id"; done
  for i in 0 1 2; do start_execution $i; start_beacon $i; done
}

start_chain() {
  [ -z "${CHAIN:-}" ] || return 0
  : "${PRYSM:?set it to the program of the Prysm validator client}"
  local i
  start_sites
  start_part solo 0 "$PRYSM" --accept-terms-of-use --disable-monitoring --datadir solo --chain-config-file "$config" \
    --interop-num-validators "$solo" --suggested-fee-recipient 0x00000000000000000000000000000000000000cc
  for i in 0 1 2; do wait_for 180 "site $i with its peers" site_works $i; done
  on_hub python3 "$e2e/lib/real/stalls.py" >"$dir/hub/stalls" &
  : >"$dir/hub/blob-slots"
  judge record >>"$dir/hub/log" 2>&1 &
}
