#!/usr/bin/env bash
# A cluster with a dead node proposes every block of a real chain through Flashbots' relay. The builder and the relay's block validation are
# stand-ins (real/builder.py). See e2e/README.md.
: "${GETH:?set it to the program geth}" "${RELAY:?set it to the program mev-boost-relay}" "${SLOT:=12}" "${SOLO:=64}"
unset CHAIN LODESTAR CAPLIN BEACONS GLOAS
postgres=$(find /usr/lib/postgresql -name initdb -printf '%h\n' 2>/dev/null | sort | tail -n 1)
if [ -z "$postgres" ] || ! command -v redis-server >/dev/null; then echo "install postgresql and redis-server" >&2; exit 2; fi
read -ra parts <<< "${PARTS:-prompt:50 slow:8 late:8 missing:8 some:12 unpaid:2}"
for part in "${parts[@]}"; do
  [[ $part =~ ^(prompt|slow|late|missing|some|unpaid):[1-9][0-9]*$ ]] || { echo "PARTS: $part is unknown" >&2; exit 2; }
done

# The relay knows the sizes of this preset only.
# shellcheck disable=SC2034
preset=mainnet
relay_host=10.77.0.120
relay=http://$relay_host:9062
# shellcheck disable=SC2034
prysm_flags=(--http-mev-relay "$relay" --prepare-all-payloads)
# shellcheck source=../lib/machines.sh
. "$(dirname "$(realpath "$0")")/../lib/machines.sh"
course=$dir/relay/course

until_ms() { # SLOT MILLISECONDS
  local left=$(((genesis + $1 * slot) * 1000 + $2 - $(date +%s%3N)))
  sleep "$((left > 0 ? left : 0))e-3" & wait $!
}

# All validators of the genesis are the cluster's, so that it proposes in every slot.
split_keys() {
  local keystores=${INTEROP_KEYSTORES:-$(dirname "$phalanx")/interop_keystores}
  "$keystores" "$dir/keys" 0 "$solo"
  "$phalanx" create cluster --cluster-dir "$dir/cluster" --split-existing-keys --split-keys-dir "$dir/keys" --no-signing-history \
    --insecure-keys "${network[@]}" --fee-recipient-addresses 0x1111111111111111111111111111111111111111 \
    --withdrawal-addresses "$owner" >"$dir/hub/cluster.log" 2>&1
}

start_node() { # MACHINE
  local at=$dir/cluster/node$1 flags=()
  # The other nodes check the fees without an execution client.
  [ "$1" != 0 ] || flags=(--execution-client-rpc-endpoint "http://${site[0]}:8545")
  on "$1" "$phalanx" run "${flags[@]}" --data-dir "$at" --validator-keys-dir "$at/validator_keys" --no-validator-api \
    --beacon-node-endpoints "$(beacon_nodes_of "$1")" --builder-api --builder-boost-factor 100 --doppelganger-epochs 0 \
    --p2p-tcp-address "10.77.0.1$1:3610" --p2p-peers 0=10.77.0.10:3610,1=10.77.0.11:3610,2=10.77.0.12:3610,3=10.77.0.13:3610 \
    --log-level debug >>"$dir/$1/log" 2>&1 </dev/null &
  node[$1]=$!
}

start_relay() {
  # PostgreSQL refuses to run as root.
  local user=(unshare --map-user 1000 --map-group 1000) fork
  (on relay "${user[@]}" "$postgres/initdb" --username relay --auth trust --no-sync database) >"$dir/relay/postgres.log" 2>&1
  on relay "${user[@]}" "$postgres/postgres" -D database -k '' -F >>"$dir/relay/postgres.log" 2>&1 &
  on relay redis-server --bind 127.0.0.1 --save '' >"$dir/relay/redis.log" 2>&1 &
  wait_for 60 "PostgreSQL" ip netns exec "$name-relay" "$postgres/pg_isready" --quiet --host 127.0.0.1 --username relay --dbname postgres

  local settings=(NETWORK=custom "SEC_PER_SLOT=$slot" "BEACON_URIS=$judging" API_SHUTDOWN_WAIT_SEC=0
    'POSTGRES_DSN=postgres://relay@127.0.0.1/postgres?sslmode=disable'
    "GENESIS_VALIDATORS_ROOT=$(ask 0 eth/v1/beacon/genesis | jq --raw-output .data.genesis_validators_root)")
  for fork in $(sed -n 's/_FORK_VERSION: /_FORK_VERSION=/p' "$config"); do settings+=("$fork"); done
  on relay env "${settings[@]}" "$RELAY" api --listen-addr "$relay_host:9062" --blocksim http://127.0.0.1:8545 \
    --secret-key "0x$(printf %064d 1)" >"$dir/relay/log" 2>&1 &
  relay_api=$!
  # Each of the two makes the tables that it does not find.
  wait_for 60 "the relay" ip netns exec "$name-relay" curl -sf -o /dev/null "$relay/livez"
  on relay env "${settings[@]}" "$RELAY" housekeeper >"$dir/relay/housekeeper.log" 2>&1 &
  : >"$course"
  on relay "$python" -B "$e2e/lib/real/builder.py" "$judging" "http://${site[0]}:8545" "$relay" 8545 "$course" >"$dir/relay/builder.log" 2>&1 &
}

# The relay answers the request for a bid only this far into the slot. Prysm waits for a second.
hold_relay() { # SLOT MILLISECONDS
  until_ms "$1" -200
  kill -STOP "$relay_api"
  until_ms "$1" "$2"
  kill -CONT "$relay_api"
}

play() { # PART FIRST_SLOT COUNT
  local each refusal="table inet cut { chain output { type filter hook output priority 0; ip daddr $relay_host reject; }; }"
  until_ms "$2" -2000
  echo "slot $2: $1"
  case $1 in
    slow) for each in $(seq "$2" $(($2 + $3 - 1))); do hold_relay "$each" 800; done ;;
    late) for each in $(seq "$2" $(($2 + $3 - 1))); do hold_relay "$each" 2000; done ;;
    some)
      for each in 1 2; do ip netns exec "$sites-site$each" nft "$refusal"; done
      until_ms $(($2 + $3)) -2000
      for each in 1 2; do ip netns exec "$sites-site$each" nft delete table inet cut; done
      ;;
  esac
}

for i in 0 1 2 3; do add_machine "$i"; done
add_host relay "$relay_host"
echo "files and logs: $dir"
start_sites
split_keys
# A site that lacks the first blocks would take long to catch up.
for i in 0 1 2; do wait_for 180 "site $i with its peers" site_has_peers $i; done
for i in 0 1 2 3; do start_node "$i"; done
start_relay
on_hub python3 "$e2e/lib/real/stalls.py" >"$dir/hub/stalls" &
# The relay publishes at site 0, so a block that site 2 has is on the network.
on_hub python3 -B "$e2e/lib/real/proposals.py" "http://${site[2]}:5052" record >"$dir/hub/arrivals" &

echo "waiting until the relay has loaded the validators and their registrations, which takes it up to two epochs"
wait_for $((3 * epoch)) "a bid" grep -q "the relay has the bid" "$dir/relay/builder.log"
kill -KILL "${node[3]}"
wait "${node[3]}" 2>/dev/null || true
next=$(($(present_slot) + 2))
for part in "${parts[@]}"; do
  echo "${part%:*} $next ${part#*:}" >>"$course"
  next=$((next + ${part#*:}))
done
while read -r part first count; do play "$part" "$first" "$count"; done <"$course"

# The nodes check a block's fees after seven slots.
until_ms $((next + 9)) 0
for i in 0 1 2; do "$phalanx" report --json --data-dir "$dir/cluster/node$i" >"$dir/$i/report.json"; done
[ ! -s "$dir/hub/stalls" ] || echo "this machine stood still $(wc -l <"$dir/hub/stalls") times"
(on_hub python3 -B "$e2e/lib/real/proposals.py" "$judging" judge "$relay" "$course" "$dir/hub/arrivals" "$dir"/{0,1,2}/report.json)
done=yes
