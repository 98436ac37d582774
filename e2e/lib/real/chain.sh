# shellcheck shell=bash disable=SC2034,SC2154
# A chain on which nothing is ours, for machines.sh: sites that each have geth and a beacon node. BEACONS names each site's client
# (beacons.sh). The validators of the genesis run at site 0, on the validator client of its kind. That site also judges, and never fails.
# A script may set `preset`, and more flags of Prysm in `prysm_flags`.
for tool in jq curl nft; do command -v $tool >/dev/null || { echo "install $tool" >&2; exit 2; }; done

# shellcheck source=e2e/lib/real/genesis.sh
. "$e2e/lib/real/genesis.sh"
# shellcheck source=e2e/lib/real/beacons.sh
. "$e2e/lib/real/beacons.sh"
chain_dir=$(realpath "${CHAIN:-$dir}")
if [ -z "${CHAIN:-}" ]; then
  [ ! -e "$dir/hub/settings" ] || { echo "$dir has a chain already: name another DIR, or name it as CHAIN" >&2; exit 2; }
  read -ra lodestar <<< "${LODESTAR:-}"
  choose_beacons
  install_wallet
  # Lodestar takes about a minute to start.
  slot=${SLOT:-8} solo=${SOLO:-32} genesis=$(($(date +%s) + ${DELAY:-80})) sites=$name
  # Another run on this chain starts its programs again after a fault.
  declare -p GETH PRYSM_BEACON LIGHTHOUSE CAPLIN lodestar beacons python slot solo genesis sites >"$dir/hub/settings"
fi
unset LODESTAR # it takes each variable of that prefix for a flag
# shellcheck source=/dev/null
. "$chain_dir/hub/settings"

pause=1
epoch=$((epoch_slots * slot))
site=()
for each in "${!beacons[@]}"; do site+=("10.77.0.$((110 + each))"); done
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

start_beacon() { "start_${beacons[$1]}" "$1"; } # SITE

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
  # The other clients dial the peers of their command line.
  case ${beacons[$1]} in
    lodestar) ask "$1" "eth/v1/lodestar/connect_peer?peerId=$id&multiaddr=$address" -X POST || true ;;
    prysm) ask "$1" prysm/v1/node/trusted_peers --json "{\"addr\": \"$address/p2p/$id\"}" || true ;;
  esac
}
site_has_peers() { # SITE
  local other
  if [ "$(ask "$1" eth/v1/node/peer_count | jq --raw-output .data.connected)" != $((${#site[@]} - 1)) ]; then
    for other in $(others_than "$1"); do { introduce "$1" "$other"; introduce "$other" "$1"; } >/dev/null; done
    return 1
  fi
}
site_works() { # SITE
  site_has_peers "$1" || return 1
  [ "$(ask "$1" eth/v1/node/syncing | jq --argjson slot "$(present_slot)" \
    '.data | (.is_optimistic or .el_offline or ($slot > 0 and .is_syncing) | not) and (.head_slot | tonumber) >= $slot - 1')" = true ]
}

# Sets up a cluster on the machines 0 to 3 whose validators are in the genesis, so that it need not wait for deposits.
make_cluster_for_genesis() { # VALIDATORS
  local i
  "$phalanx" create cluster "${network[@]}" --nodes 4 --num-validators "$1" --insecure-keys --cluster-dir "$dir/cluster" \
    --withdrawal-addresses "$owner" --fee-recipient-addresses "$owner" \
    --p2p-addresses "$(printf '%s\n' 10.77.0.1{0..3}:3610 | commas)" >"$dir/hub/cluster.log" 2>&1
  for i in 0 1 2 3; do mv "$dir/cluster/node$i" "$dir/$i/.charon"; done
  first_deposits=$dir/0/.charon/deposit-data.json
}

start_sites() {
  local i directories=()
  for i in "${!site[@]}"; do
    add_host "site$i" "${site[i]}"
    "$python" -B "$e2e/lib/real/identity.py" "$dir/site$i" >"$dir/site$i/peer-id"
    directories+=("$dir/site$i/geth")
  done
  chain_config 4 >"$config"
  # Lodestar's development network would otherwise fork by itself.
  [ -n "${GLOAS:-}" ] || echo 'GLOAS_FORK_EPOCH: 18446744073709551615' >>"$config"
  make_genesis "$dir/hub" "$solo" "${directories[@]}" >"$dir/hub/log" 2>&1
  echo 0 >"$dir/hub/deposit_contract_block.txt"
  # Two Lighthouse nodes that dial each other in the same millisecond lose the connection, and do not dial again.
  for i in "${!site[@]}"; do start_execution "$i"; start_beacon "$i"; sleep 2; done
}

start_chain() {
  [ -z "${CHAIN:-}" ] || return 0
  [ "${beacons[0]}" != prysm ] || : "${PRYSM:?set it to the program of the Prysm validator client}"
  local i
  start_sites
  "start_solo_${beacons[0]}"
  for i in "${!site[@]}"; do wait_for 180 "site $i with its peers" site_works "$i"; done
  on_hub python3 "$e2e/lib/real/stalls.py" >"$dir/hub/stalls" &
  : >"$dir/hub/blob-slots"
  judge record >>"$dir/hub/log" 2>&1 &
}
