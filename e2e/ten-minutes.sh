#!/usr/bin/env bash
# Four machines, from nothing to attesting, with one command each. Every machine is a network namespace with a directory of its
# own. See README.md beside this file.
set -euo pipefail

[ "$(id -u)" = 0 ] || { echo "only root can make network namespaces" >&2; exit 2; }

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
chain=${CHAIN:-$(dirname "$0")/../target/release/embedded_chain}
slot=${SLOT:-2}
kill=${KILL:-} # this machine is killed while the keys are made, and started again
hidden=${HIDDEN:-} # this machine can be reached by nobody (needs nft)
wrong=${CLOCK:-} # the clock of this machine is ten seconds ahead (needs faketime)
[ -x "$chain" ] || { echo "build the chain: cargo build --release -p tools --bin embedded_chain" >&2; exit 2; }
phalanx=$(realpath "$phalanx") chain=$(realpath "$chain")

dir=$(mktemp -d)
name=phalanx$$
pids=()
leave() {
  # Faketime runs the program as its child.
  for host in hub 0 1 2 3; do ip netns pids "$name-$host" 2>/dev/null | xargs -r kill 2>/dev/null || true; done
  wait 2>/dev/null || true
  for host in hub 0 1 2 3; do ip netns del "$name-$host" 2>/dev/null || true; done
  [ "${done:-}" = yes ] && rm -rf "$dir" || echo "logs are in $dir" >&2
}
trap leave EXIT

# One switch, on which the chain is too.
ip netns add "$name-hub"
ip -n "$name-hub" link add switch type bridge
ip -n "$name-hub" link set switch up
ip -n "$name-hub" address add 10.77.0.100/24 dev switch
for i in 0 1 2 3; do
  ip netns add "$name-$i"
  ip -n "$name-hub" link add "port$i" type veth peer name eth0 netns "$name-$i"
  ip -n "$name-hub" link set "port$i" master switch up
  ip -n "$name-$i" link set lo up
  ip -n "$name-$i" link set eth0 up
  ip -n "$name-$i" address add "10.77.0.1$i/24" dev eth0
  mkdir "$dir/$i"
done
if [ -n "$hidden" ]; then
  ip netns exec "$name-$hidden" nft -f - <<'NFT'
table inet router {
  chain input { type filter hook input priority 0; ct state new iifname "eth0" drop; }
}
NFT
fi

on() { local machine=$1; shift; cd "$dir/$machine"; exec ip netns exec "$name-$machine" "$@"; }
typed=0
# The one command of a machine.
up() {
  local machine=$1; shift
  [ -n "${again:-}" ] || typed=$((typed + 1))
  local clock=()
  [ "$machine" != "$wrong" ] || clock=(faketime -f +10s)
  (on "$machine" "${clock[@]}" "$phalanx" up "$@" --beacon-node http://10.77.0.100:5052) >>"$dir/$machine/log" 2>&1 </dev/null &
  pids[machine]=$!
}
wait_for() { # SECONDS WHAT COMMAND…
  local until=$((SECONDS + $1)) what=$2; shift 2
  until "$@"; do
    [ $SECONDS -lt $until ] || { echo "never saw: $what" >&2; tail -n 3 "$dir"/?/log >&2; exit 1; }
    sleep 0.2
  done
}

genesis=$(date +%s)
# The chain knows a validator as soon as its deposit is signed.
ip netns exec "$name-hub" "$chain" 10.77.0.100:5052 "$genesis" "$slot" "$dir/0/.charon/deposit-data.json" \
  >"$dir/chain.log" 2>&1 &
pids[4]=$!

began=$(date +%s%N)
up 0 --new --testnet-name ten-minutes --testnet-fork-version 0x00000001 --testnet-genesis-timestamp "$genesis" --nodes 4 \
  --withdrawal-addresses 0x00000000219ab540356cbb839cbe05303d7705fa --seats "$dir/sent"
for i in 1 2 3; do
  wait_for 30 "an invitation" test -s "$dir/sent/seat$i.txt"
  cp "$dir/sent/seat$i.txt" "$dir/$i/"
  up "$i" --seat "seat$i.txt"
done
if [ -n "$kill" ]; then
  wait_for 60 "the key ceremony" grep -q "making keys" "$dir/$kill/log"
  kill -KILL "${pids[$kill]}"
  wait "${pids[$kill]}" 2>/dev/null || true
  if [ "$kill" = 0 ]; then echo "KILL is 1, 2 or 3" >&2; exit 2; fi
  again=yes up "$kill" --seat "seat$kill.txt"
  echo "machine $kill was killed, and the same command started it again"
fi
for i in 0 1 2 3; do wait_for 120 "machine $i running" grep -q "the node is running" "$dir/$i/log"; done
since() { echo "$((($(date +%s%N) - began) / 1000000000)) s"; }
echo "all nodes run after $(since)"

attests() {
  (on "$1" "$phalanx" status --json) 2>/dev/null |
    python3 -c 'import json, sys; sys.exit(not any(d["kind"] == "attester" and d["done"] for d in json.load(sys.stdin)["duties"]))' 2>/dev/null
}
for i in 0 1 2 3; do [ "$i" = "$wrong" ] || wait_for 120 "machine $i attesting" attests "$i"; done
if [ -n "$wrong" ]; then
  wait_for 60 "machine $wrong naming its clock" grep -qi "clock" "$dir/$wrong/log"
  grep -i "clock" "$dir/$wrong/log" | head -n 1
fi
echo "all machines attest after $(since), with $typed commands typed"
[ -n "$wrong" ] || wait_for 120 "machine 0 finding its deposit on the chain" grep -q "All deposits are made" "$dir/0/log"
done=yes
