# shellcheck shell=bash
# Machines on one switch, and a chain beside them: that of real clients if GETH or CHAIN is set, else that of `phalanx rehearsal`.
# Every machine is a network namespace with a directory of its own. See README.md.
set -euo pipefail
e2e=$(realpath "$(dirname "$(realpath "${BASH_SOURCE[0]}")")/..")

[ "$(id -u)" = 0 ] || { echo "only root can make network namespaces" >&2; exit 2; }

read -ra routers <<< "${ROUTERS:-}"
for kind in "${routers[@]}"; do
  [[ $kind =~ ^(forwarded|plain|strict)$ ]] || { echo "ROUTERS: $kind is none of: forwarded plain strict" >&2; exit 2; }
done
[ "${routers[0]:-forwarded}" = forwarded ] || { echo "ROUTERS: the first operator invites the others, so begin with forwarded" >&2; exit 2; }

# A package is installed over this system's directories, where only this run sees it.
if [ -n "${PACKAGE:-}" ]; then
  [ "${1:-}" = --in-own-mounts ] || exec unshare --mount --propagation private bash "$0" --in-own-mounts
  # It also hides this system's service manager.
  mount -t tmpfs tmpfs /run
  for each in etc usr var; do
    mkdir -p "/run/changes/$each" "/run/scratch/$each"
    mount -t overlay overlay -o "lowerdir=/$each,upperdir=/run/changes/$each,workdir=/run/scratch/$each" "/$each"
  done
  dpkg --install "$PACKAGE" >/dev/null
  PHALANX=/usr/bin/phalanx
  echo "installed after $SECONDS s: $(runuser -u phalanx "$PHALANX" version)"
fi

phalanx=$(command -v "${PHALANX:-phalanx}") || { echo "install phalanx, or name it with PHALANX" >&2; exit 2; }
phalanx=$(realpath "$phalanx")
dir=$(realpath "${DIR:-$(mktemp -d)}")
mkdir -p "$dir/hub"
name=phalanx$$
hosts=()

leave() {
  local host
  for host in "${hosts[@]}"; do
    # Faketime runs the program as its child, and a frozen process ends only when it runs again.
    for signal in TERM CONT; do ip netns pids "$name-$host" 2>/dev/null | xargs -r kill -s $signal 2>/dev/null || true; done
  done
  jobs -p | xargs -r kill 2>/dev/null || true
  wait 2>/dev/null || true
  for host in "${hosts[@]}"; do ip netns del "$name-$host" 2>/dev/null || true; done
  [ "${done:-}" = yes ] && [ -z "${DIR:-}" ] && rm -rf "$dir" || echo "logs are in $dir" >&2
}
trap leave EXIT
trap 'exit 130' INT TERM

# Runs that share a chain share its switch. Each has a number, and the addresses 10.77.NUMBER.*.
if [ -n "${CHAIN:-}" ]; then
  hub=$(cat "$CHAIN/hub/namespace")
  if [ ! -e "$dir/run" ]; then
    for run in $(seq 1 15); do if mkdir "$CHAIN/hub/run$run" 2>/dev/null; then break; fi; done
    echo "$run" >"$dir/run"
  fi
  run=$(cat "$dir/run")
else
  hub=$name-hub run=0
  hosts+=(hub)
  ip netns add "$hub"
  echo "$hub" >"$dir/hub/namespace"
  ip -n "$hub" link add switch type bridge
  for link in lo switch; do ip -n "$hub" link set "$link" up; done
  ip -n "$hub" address add 10.77.0.100/16 dev switch
fi

add_namespace() { # NAME
  hosts+=("$1")
  ip netns add "$name-$1"
  ip -n "$name-$1" link set lo up
  mkdir -p "$dir/$1"
}

add_host() { # NAME ADDRESS
  add_namespace "$1"
  # Connections that are still closing keep the namespace of an earlier run alive.
  ip -n "$hub" link delete "port$run-$1" 2>/dev/null || true
  ip -n "$hub" link add "port$run-$1" type veth peer name eth0 netns "$name-$1"
  ip -n "$hub" link set "port$run-$1" master switch up
  ip -n "$name-$1" link set eth0 up
  ip -n "$name-$1" address add "$2/16" dev eth0
}

# With ROUND_TRIP_MS the machine is that far from the other machines, and sends them UPLINK_MBIT a second. Its beacon node is near.
add_machine() { # NUMBER
  local outer=$1 internet=10.77.$run
  if [ ${#routers[@]} -eq 0 ]; then add_host "$1" "$internet.1$1"; else outer=router$1 internet=198.18.$run && add_home "$1"; fi
  [ -n "${ROUND_TRIP_MS:-}" ] || return 0
  ip -n "$name-$outer" tuntap add line mode tun
  on "$outer" python3 "$e2e/lib/real/line.py" $((ROUND_TRIP_MS / 2)) &
  ip -n "$name-$outer" link set line up
  ip -n "$name-$outer" route add "$internet.0/26" dev line src "$internet.1$1"
  tc -n "$name-$outer" qdisc add dev line root tbf rate "${UPLINK_MBIT:-25}mbit" burst 16k latency 200ms
  # Answers come in through another device than the questions took.
  (on "$outer" sysctl -q net.ipv4.conf.{all,eth0}.rp_filter=0)
}

# The machine is behind a router of the kind that ROUTERS names for it; routers/homes.sh describes the kinds. Phalanx treats private
# addresses differently from public ones, so the routers talk to each other in 198.18.0.0/15.
add_home() { # NUMBER
  local router=$name-router$1 kind=${routers[$1 < ${#routers[@]} ? $1 : -1]} inside=192.168.$1 random='' forwarding=''
  add_host "router$1" "10.77.$run.1$1"
  add_namespace "$1"
  ip -n "$router" address add "198.18.$run.1$1/24" dev eth0
  ip -n "$router" link add name lan up type veth peer name eth0 netns "$name-$1"
  ip -n "$router" address add "$inside.1/24" dev lan
  ip -n "$name-$1" link set eth0 up
  ip -n "$name-$1" address add "$inside.2/24" dev eth0
  ip -n "$name-$1" route add default via "$inside.1"
  (on "router$1" sysctl -q net.ipv4.ip_forward=1)
  [ "$kind" != strict ] || random=fully-random
  [ "$kind" != forwarded ] || forwarding="iifname eth0 meta l4proto { tcp, udp } th dport 3610 dnat to $inside.2;"
  # The router's own packets are those that line.py has delayed, and they are translated already.
  ip netns exec "$router" nft -f - <<NFT
table ip router {
  chain inward { type nat hook prerouting priority dstnat; $forwarding }
  chain outward {
    type nat hook postrouting priority srcnat
    iifname lan ip daddr 198.18.0.0/15 snat to 198.18.$run.1$1 $random
    iifname lan snat to 10.77.$run.1$1
  }
  chain delayed { type filter hook output priority raw; notrack; }
  chain own { type filter hook input priority 0; drop; }
  chain through { type filter hook forward priority 0; iifname eth0 ct state new ct status ! dnat drop; }
}
NFT
}

# Nobody can connect to the machine, as behind a router without an open port. It needs nft.
hide() { # MACHINE
  ip netns exec "$name-$1" nft -f - <<'NFT'
table inet router {
  chain input { type filter hook input priority 0; ct state new iifname "eth0" drop; }
}
NFT
}

# These replace their shell, so that the process that is started is the command's.
on() { local machine=$1; shift; cd "$dir/$machine"; exec ip netns exec "$name-$machine" "$@"; }
on_hub() { cd "$dir/hub"; exec ip netns exec "$hub" "$@"; }

wait_for() { # SECONDS WHAT COMMAND…
  local until=$((SECONDS + $1)) what=$2; shift 2
  until "$@"; do
    [ $SECONDS -lt $until ] || { echo "never saw: $what" >&2; tail -n 3 "$dir"/*/log >&2; exit 1; }
    sleep "${pause:-0.2}"
  done
}

# These commands print their JSON also where their exit code tells of trouble.
holds() { [ "$(jq "$1")" = true ]; } # FILTER
verdict() { { chain_verdict --json || true; } | jq "$@"; }
chain_shows() { verdict . | holds "$1"; }
wait_for_chain() { wait_for $(($1 * epoch)) "$2" chain_shows "$3"; } # EPOCHS WHAT FILTER
node_shows() { { (on "$1" "$phalanx" "$2" --json) 2>/dev/null || true; } | holds "$3"; } # MACHINE COMMAND FILTER
wait_for_able_nodes() { wait_for $((10 * epoch)) "machine $1 with four able nodes" node_shows "$1" status '.verdict.margin.able == 4'; }
wait_for_validators() { wait_for_chain 40 "$1 active validators" ".validators.active_ongoing == $1"; }

# Sets up a cluster on the machines 0 to 3, and pays its deposits. The script has the function `up MACHINE ARGUMENT…`.
make_cluster() { # VALIDATORS
  up 0 --new "${network[@]}" --num-validators "$1" --withdrawal-addresses "$owner" --seats "$dir/sent" \
    --beacon-node "$(beacon_nodes_of 0)" ${routers:+--p2p-external-ip "198.18.$run.10"}
  for i in 1 2 3; do
    wait_for 60 "an invitation" test -s "$dir/sent/seat$i.txt"
    up "$i" --seat "$dir/sent/seat$i.txt" --beacon-node "$(beacon_nodes_of "$i")"
  done
  wait_for 600 "machine 0 asking for backups before the deposits" grep -q "BACKUPS FIRST" "$dir/0/log"
  pay "$dir/0/.charon/deposit-data.json" >/dev/null
}

# Both files have these, and set `slot` and `epoch` in seconds, the flags in `network`, and the `owner` of the stakes:
#   start_chain, beacon_nodes_of MACHINE, present_slot, pay DEPOSIT_FILE, send TRANSACTIONS_FILE, chain_verdict [--json]
if [ -n "${GETH:-}${CHAIN:-}" ]; then
  # shellcheck source=e2e/lib/real/chain.sh
  . "$e2e/lib/real/chain.sh"
else
  # shellcheck source=e2e/lib/rehearsal_chain.sh
  . "$e2e/lib/rehearsal_chain.sh"
fi
