#!/usr/bin/env bash
# Four machines, from nothing to attesting, with one command each. See e2e/README.md.
: "${SLOT:=2}"
# shellcheck source=../lib/machines.sh
. "$(dirname "$(realpath "$0")")/../lib/machines.sh"

kill=${KILL:-} # this machine is killed while the keys are made, and started again
wrong=${CLOCK:-} # the clock of this machine is ten seconds ahead (needs faketime)
[ "$kill" != 0 ] || { echo "KILL is 1, 2 or 3" >&2; exit 2; }
for i in 0 1 2 3; do add_machine "$i"; done
[ -z "${HIDDEN:-}" ] || hide "$HIDDEN"
start_chain

typed=0
pids=()
# The one command of a machine.
up() {
  local machine=$1; shift
  [ -n "${again:-}" ] || typed=$((typed + 1))
  local clock=()
  [ "$machine" != "$wrong" ] || clock=(faketime -f +10s)
  on "$machine" "${clock[@]}" "$phalanx" up "$@" --beacon-node "$(beacon_nodes_of "$machine")" >>"$dir/$machine/log" 2>&1 </dev/null &
  pids[machine]=$!
}

began=$(date +%s%N)
up 0 --new "${network[@]}" --nodes 4 --withdrawal-addresses 0x00000000219ab540356cbb839cbe05303d7705fa --seats "$dir/sent"
for i in 1 2 3; do
  wait_for 30 "an invitation" test -s "$dir/sent/seat$i.txt"
  cp "$dir/sent/seat$i.txt" "$dir/$i/"
  up "$i" --seat "seat$i.txt"
done
if [ -n "$kill" ]; then
  wait_for 60 "the key ceremony" grep -q "generating keys" "$dir/$kill/log"
  kill -KILL "${pids[$kill]}"
  wait "${pids[$kill]}" 2>/dev/null || true
  again=yes up "$kill" --seat "seat$kill.txt"
  echo "machine $kill was killed, and the same command started it again"
fi
for i in 0 1 2 3; do wait_for 120 "machine $i running" grep -q "Node started" "$dir/$i/log"; done
since() { echo "$((($(date +%s%N) - began) / 1000000000)) s"; }
echo "all nodes run after $(since)"
[ "$wrong" = 0 ] || wait_for 120 "machine 0 asking for backups before the deposit" grep -q "BACKUPS FIRST" "$dir/0/log"
pay "$dir/0/.charon/deposit-data.json"

attests() {
  (on "$1" "$phalanx" status --json) 2>/dev/null |
    python3 -c 'import json, sys; sys.exit(not any(d["kind"] == "attester" and d["done"] for d in json.load(sys.stdin)["duties"]))' 2>/dev/null
}
# The chain activates a validator nine epochs after its deposit.
for i in 0 1 2 3; do [ "$i" = "$wrong" ] || wait_for $((60 * slot + 60)) "machine $i attesting" attests "$i"; done
if [ -n "$wrong" ]; then
  wait_for 60 "machine $wrong naming its clock" grep -qi "clock" "$dir/$wrong/log"
  grep -i -m 1 "clock" "$dir/$wrong/log"
fi
echo "all machines attest after $(since), with $typed commands typed"
done=yes
