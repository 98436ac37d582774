#!/usr/bin/env bash
# Four operators behind each kind of router follow the manual: routers.sh [CASE…]. It needs root. PHALANX names the program, EARLIER that
# of an earlier release, and KEEP a directory for the logs. See e2e/README.md.
# shellcheck disable=SC2034

# Ports that routers open on request. The first router restarts and forgets them, and the last node stops.
mapping() {
  homes mapping mapping strict mapping
  for i in 0 1 2 3; do beacon_knows $i; done
  on router3 nft add rule inet router own udp dport 5351 drop
  on router1 nft add rule inet router own udp dport 1900 drop
  set_up; expect 45 direct 0 1 2 3
  is_mapped() { [ "$(on "router$1" nft list map inet router ports | grep -o '3610 [a-z0-9 ]*: 192' | wc -l)" = "$2" ]; }
  for i in 0 1 3; do within 10 is_mapped $i 2 || wrong "the router of operator $i has not opened TCP and UDP"; done
  reboot_router 0 2
  within 30 is_mapped 0 2 || wrong "the restarted router is not asked again"
  expect 45 direct 0 1 2 3
  kill "${NODE[1]}" "${NODE[3]}"
  for i in 1 3; do within 15 is_mapped $i 0 || wrong "operator $i has left its mapping behind"; done
}

ipv6() {
  homes strict strict carrier ipv6wall
  add_ipv6 0 open; add_ipv6 1 wall; add_ipv6 2 wall
  set_up; expect 45 direct 0 1 2 3
}

# Holes are punched, and outlast the only open home and a restart.
holes() {
  homes forwarded plain carrier plain
  forward 0 udp
  set_up; expect 45 direct 0 1 2 3; deposit
  power_off 0; attests 3
  sleep 10; restart 1; sleep 5; expect 35 connected 1 2 3
}

# Both open homes move, and a node that was off meanwhile finds the first at the address that it has stored.
moves() {
  homes forwarded forwarded strict strict
  set_up; expect 30 connected 0 1 2 3
  renumber 0; sleep 15; expect 30 direct 0 3
  within 30 grep -qF "${PUBLIC[0]}" 3/node/learned-addresses.json || wrong "the new address is not stored"
  power_off 3; renumber 1; sleep 15; power_on 3; sleep 5
  expect 30 connected 0 1 2 3
}

# All depends on the first node, and everybody is told. A hidden operator invites a newcomer. Then the first home moves.
one_door() {
  homes forwarded strict strict strict strict
  set_up; expect 30 connected 0 1 2 3
  within 30 eval 'at 1 status | grep "through operator 0" >/dev/null' || wrong "operator 1 is not told"
  within 90 eval 'at 0 status | grep "each other through this node" >/dev/null' || wrong "the first operator is not told"
  at 1 suggest add-operator --no-wait > suggest.log 2>&1
  up 4 "$(invitation 1 suggest)" --insecure-keys
  within 30 grep -Eq '([0-9]{5} ){4}[0-9]{5}' 4.log || wrong "the newcomer reads: $(said 4 1)"
  renumber 0
  within 30 says 0 "0=${PUBLIC[0]}:3610" || wrong "the new address is not named"
}

# The first node passes all messages on until it dies, and a relay is the second way.
second_way() {
  homes forwarded strict strict strict
  start_relay; FLAGS[0]="--p2p-relays $RELAY"; unplug relay
  set_up; clear_terminals; replug relay; deposit
  within 60 eval 'says 1 "relay connected" && says 2 "relay connected" && says 3 "relay connected"' || fail "the relay is not found"
  sleep 2; power_off 0; attests 4
}

relay() {
  homes plain carrier plain strict
  start_relay; FLAGS[0]="--p2p-relays $RELAY"
  set_up; expect 30 connected 0 1 2 3; expect 45 direct 0 1 2
}

nobody() {
  homes plain plain plain plain
  invite && join 1 2 3
  for i in 0 1; do within 30 says $i forward relay || wrong "operator $i reads only: $(said $i)"; done
}

# An earlier release invites, and another one joins.
earlier() {
  homes forwarded plain plain strict
  PROGRAM[0]=$EARLIER; PROGRAM[2]=$EARLIER
  set_up; expect 30 connected 0 1 2 3; expect 45 direct 0 1 2; deposit; attests 3
}

cases=(mapping ipv6 holes moves one_door second_way relay nobody)
if [ -n "${EARLIER:-}" ]; then EARLIER=$(realpath "$EARLIER") cases+=(earlier); fi
for name; do
  [[ " ${cases[*]} " == *" $name "* ]] || { echo "usage: routers.sh [CASE…]; the cases are: ${cases[*]}" >&2; exit 2; }
done
[ $# -gt 0 ] || set -- "${cases[@]}"
[ "$(command -v nft conntrack jq | wc -l)" = 3 ] || apt-get install -qy --no-install-recommends nftables conntrack jq
code=0
for name; do
  echo "== $name"
  (
    P=${PHALANX:-target/debug/phalanx} KEEP=${KEEP:+$(realpath -m "$KEEP/$name")} PREFIX=$name
    # shellcheck source=routers/homes.sh
    . "$(dirname "$(realpath "$0")")/routers/homes.sh"
    "$name"
    verdict
  ) || code=1
done
exit $code
