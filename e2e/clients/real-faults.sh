#!/usr/bin/env bash
# A cluster beside a solo validator client on the chain of real clients, while their parts fail. It compares their
# rewards, and shows what the nodes use over time. See e2e/README.md.
#
#   SLOT                            seconds a slot; an epoch has 8 (default: 8)
#   SOLO, VALIDATORS                how many solo validators, and how many of real-faults.sh's cluster (default: 32, as many)
#   BEACONS                         the sites' beacon nodes, as in "lighthouse prysm lodestar caplin" (default: see lib/real/beacons.sh)
#   GLOAS                           the epoch of that fork (default: none)
#   SITES                           the beacon nodes of the four nodes (default: 0 1 2 1,2)
#   ROUND_TRIP_MS, UPLINK_MBIT      the connections between the nodes (default: 80, 25)
#   HEALTHY_MINUTES, FAULT_MINUTES  the two parts of real-faults.sh (default: 60, 120)
#   FAULTS, SEED                    the faults to choose from, as in "kill:execution2 cut:node1 cut:beacon1+freeze:node1", and their order.
#                                   Two faults that a + joins overlap (default: all single faults, 1)
#   OVERLAP                         if set, FAULTS and SITES default to pairs of faults that leave three nodes with a working beacon node.
#                                   The first fault of each pair is a beacon node without gossip
#   DIR                             where files and logs go and stay (default: a temporary directory)
#   CHAIN                           the DIR of a running real-chain.sh. Runs that share a chain feel each other's faults. With the DIR of an
#                                   earlier run, its cluster goes on (default: a chain of its own)
[ -n "${CHAIN:-}" ] || : "${GETH:?set it to the program geth}"
if [ -n "${OVERLAP:-}" ]; then
  : "${SITES:=0 1 2,0 1,0}" "${FAULTS:=$(echo cut:beacon1+{kill,freeze,cut}:{node1,execution2} \
    cut:beacon2+{{freeze,cut}:node0,{kill,freeze,cut}:{node1,node3,execution1}})}"
fi
# shellcheck source=../lib/machines.sh
. "$(dirname "$(realpath "$0")")/../lib/machines.sh"

validators=${VALIDATORS:-$solo} healthy=${HEALTHY_MINUTES:-60} faulty=${FAULT_MINUTES:-120}
# Node 0 is never killed, so that one process shows the whole run. Site 0 has the solo validators, and never fails.
of_sites=$(for i in $(others_than 0); do printf '%s ' {kill,freeze,cut}:{beacon,execution}"$i"; done)
read -ra faults <<< "${FAULTS:-$(echo {freeze,cut}:node0 {kill,freeze,cut}:node{1,2,3}) $of_sites}"
last=$((${#site[@]} - 1))
single="(kill|freeze|cut):(node[0-3]|beacon[1-$last]|execution[1-$last])"
for fault in "${faults[@]}"; do
  [[ $fault =~ ^$single(\+$single)?$ ]] || { echo "FAULTS: $fault is unknown" >&2; exit 2; }
  [ "${BASH_REMATCH[2]}" != "${BASH_REMATCH[5]}" ] || { echo "FAULTS: $fault names one part twice" >&2; exit 2; }
done
RANDOM=${SEED:-1}

up() { # MACHINE ARGUMENT…
  on "$1" "$phalanx" up "${@:2}" --insecure-keys >>"$dir/$1/log" 2>&1 </dev/null &
  echo $! >"$dir/$1/node.pid"
  disown
}
start_node() { up "$1" --beacon-node "$(beacon_nodes_of "$1")"; }
until_time() { # a signal ends a wait, but not a sleep
  local left=$(($1 - $(date +%s)))
  sleep $((left > 0 ? left : 0)) & wait $!
}

# Sets `action`, `kind`, `number`, and the part's `pid` and `namespace`.
read_fault() { # ACTION:KINDNUMBER
  local part=${1#*:}
  action=${1%:*} kind=${part%?} number=${part: -1}
  if [ "$kind" = node ]; then
    pid=$(cat "$dir/$number/node.pid") namespace=$name-$number
  else
    pid=$(cat "$chain_dir/site$number/$kind.pid") namespace=$sites-site$number
  fi
}

# A beacon node that is cut off loses its peers and still answers. An execution client loses its beacon node.
cut_off() {
  local packets
  case $kind in
    node) packets='meta iifname != "lo"' ;;
    beacon) packets="ip saddr { $(IFS=,; echo "${site[*]}") } meta iifname != \"lo\"" ;;
    execution) packets='tcp dport 8551' ;;
  esac
  ip netns exec "$namespace" nft "table inet cut_$kind { chain input { type filter hook input priority 0; $packets drop; }; }"
}

# Each further fault begins within half an epoch. Then all parts stay down for one to two epochs. The faults count until all parts work
# again.
play() { # FAULT…
  local fault action kind number pid namespace began parts=()
  began=$(date +%s)
  for fault; do
    [ "$fault" = "$1" ] || until_time $(($(date +%s) + RANDOM % (epoch / 2)))
    read_fault "$fault"
    echo "slot $(present_slot): $action $kind$number"
    parts+=("$action $kind $number")
    case $action in
      kill) kill -KILL "$pid" ;;
      freeze) kill -STOP "$pid" ;;
      cut) cut_off ;;
    esac
  done
  until_time $(($(date +%s) + epoch + RANDOM % epoch))
  for fault; do
    read_fault "$fault"
    case $action in
      kill) "start_$kind" "$number" ;;
      freeze) kill -CONT "$pid" ;;
      cut) ip netns exec "$namespace" nft delete table inet "cut_$kind" ;;
    esac
    # After a silence both kinds of beacon node may connect again and pass no gossip. The next fault would then be a further one.
    [ "$kind" != beacon ] || [ "$action" = kill ] || restart_beacon "$number"
  done
  for fault; do
    read_fault "$fault"
    [ "$kind" = node ] || wait_for $((10 * epoch)) "site $number working again" site_works "$number"
  done
  wait_for_able_nodes 0
  echo "$began $(date +%s) ${parts[*]}" >>"$dir/faults"
}

for i in 0 1 2 3; do add_machine "$i"; done
[ -n "${CHAIN:-}" ] || make_cluster_for_genesis "$validators"
start_chain
echo "files and logs: $dir"
if [ -e "$dir/0/.charon/cluster-lock.json" ]; then for i in 0 1 2 3; do start_node "$i"; done; else make_cluster "$validators"; fi
wait_for_validators "$validators"
wait_for_able_nodes 0

# Nodes that have all been down wait for up to two epochs, and report what they have missed an epoch later.
first_epoch=$(($(present_slot) / epoch_slots + 4))
until_time $((genesis + first_epoch * epoch))
echo "slot $(present_slot): the count begins"
: >"$dir/faults"
for i in 0 1 2 3; do
  on "$i" python3 "$e2e/measure/curves.py" sample node.pid http://127.0.0.1:3620/metrics .charon >"$dir/$i/curves.csv" &
  logged[i]=$(wc -l <"$dir/$i/log")
done
until_time $(($(date +%s) + 60 * healthy))
warnings=$(for i in 0 1 2 3; do tail -n "+$((logged[i] + 1))" "$dir/$i/log" | grep -E ' (WARN|ERROR) ' || true; done)

end=$(($(date +%s) + 60 * faulty)) left=()
while [ "$(date +%s)" -lt $((end - 3 * epoch)) ]; do
  # Each fault comes once, in random order, before any comes again.
  [ ${#left[@]} -gt 0 ] || left=("${faults[@]}")
  chosen=$((RANDOM % ${#left[@]}))
  IFS=+ read -ra together <<< "${left[chosen]}"
  play "${together[@]}"
  left=("${left[@]:0:chosen}" "${left[@]:chosen+1}")
  until_time $((genesis + ($(present_slot) / epoch_slots + 2) * epoch + slot + RANDOM % (epoch / 2)))
done
until_time "$end"
last_epoch=$(($(present_slot) / epoch_slots - 1))
wait_for $((5 * epoch)) "the account of the last epoch" grep -q "^{\"epoch\": $last_epoch," "$chain_dir/hub/epochs"

is_good=yes
(on_hub python3 -B "$e2e/lib/real/rewards.py" "$judging" "$chain_dir/hub/epochs" "$owner" "$solo" "$first_epoch-$last_epoch" "$dir/faults" \
  "$dir"/[0-3]/log) || is_good=
echo; echo "node 0:"
python3 "$e2e/measure/curves.py" show "$dir/0/curves.csv" || is_good=
echo; echo "warnings in the $healthy healthy minutes: ${warnings:-none}"
[ -n "$is_good" ] && [ -z "$warnings" ] || exit 1
done=yes
