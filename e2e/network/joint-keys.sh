#!/usr/bin/env bash
# Four nodes make a post-quantum key without a dealer, on the chain of `phalanx rehearsal`. One is killed, and another stays away for a
# while. The owner registers the key, and the chain must have missed no duty. Needs root and jq.
#
#   KEY          the flags that size the key (512 leaves)
#   LIMIT_MBIT   each node's --pq-upload-mbit (1000)
#   AWAY_S       how long the second node stays away (10)
#   IZAR_EPOCH   the run goes on for three epochs of Izar. The registration must be final by then
#
# It also takes the variables of ../lib/machines.sh, such as ROUND_TRIP_MS and UPLINK_MBIT.
FORK=heze@0${IZAR_EPOCH:+,izar@$IZAR_EPOCH}
# shellcheck source=../lib/machines.sh
. "$(dirname "$(realpath "$0")")/../lib/machines.sh"

read -ra key <<<"${KEY:---size=test-network --lifetime-epochs=7}"
pause=1
nodes=()

say() { echo "$SECONDS s: $*"; }
at() { (on "$1" env PHALANX_BEACON_NODE_ENDPOINTS="http://$chain" "$phalanx" "${@:2}" </dev/null); } # MACHINE ARGUMENT…
quietly() { "$@" >>"$dir/hub/commands.log" 2>&1; }
all_show() { for i in 0 1 2 3; do node_shows "$i" pq-keys "$1" || return; done; }                     # FILTER
has_made() { node_shows 0 pq-keys ".ceremonies[0] | .progress.stored_bytes >= .plan.leaves * 6482 * $1"; } # FRACTION
sent_bytes() { ip netns exec "$name-0" cat /sys/class/net/eth0/statistics/tx_bytes; }

start() { # MACHINE
  local peers=()
  for i in 0 1 2 3; do [ "$i" = "$1" ] || peers+=("$i=10.77.$run.1$i:3610"); done
  on "$1" "$phalanx" run --no-validator-api --beacon-node-endpoints "http://$chain" --validator-keys-dir .charon/validator_keys \
    --p2p-tcp-address 0.0.0.0:3610 --p2p-peers "$(IFS=, && echo "${peers[*]}")" --pq-upload-mbit "${LIMIT_MBIT:-1000}" >>"$dir/$1/log" 2>&1 &
  nodes[$1]=$!
}
kill_for() { # MACHINE SECONDS
  { kill -9 "${nodes[$1]}" && wait "${nodes[$1]}" || true; } 2>/dev/null
  sleep "$2"
  say "with node $1 killed: $(at 0 pq-keys | sed -n 1p)"
  start "$1"
  wait_for_able_nodes "$1"
}

start_chain
quietly "$phalanx" create cluster "${network[@]}" --insecure-keys --num-validators 1 --withdrawal-addresses "$owner" \
  --fee-recipient-addresses "$owner" --cluster-dir "$dir/cluster"
for machine in 0 1 2 3; do
  add_machine "$machine"
  mv "$dir/cluster/node$machine" "$dir/$machine/.charon"
  start "$machine"
done
quietly pay "$dir/0/.charon/deposit-data.json"
wait_for_able_nodes 0
wait_for_validators 1

id=$(at 0 suggest pq-keys "${key[@]}" --yes --json 2>"$dir/hub/suggestion.log" | jq -r .id)
for machine in 1 2 3; do wait_for 60 "the suggestion at node $machine" quietly at "$machine" approve "$id" --yes; done
wait_for 120 "the verification code" all_show '.ceremonies[0].progress.stage == "unconfirmed"'
code=$(at 0 pq-keys --json | jq -r '.ceremonies[0].code')
for machine in 0 1 2 3; do quietly at "$machine" pq-keys confirm "$code"; done

leaves=$(at 0 pq-keys --json | jq '.ceremonies[0].plan.leaves')
began=$SECONDS before=$(sent_bytes)
say "making $leaves leaves"

wait_for $((120 + leaves)) "a quarter of the key" has_made 0.25
kill_for 3 1
wait_for $((120 + leaves)) "half of the key" has_made 0.5
kill_for 1 "${AWAY_S:-10}"
wait_for $((120 + leaves)) "all batches" has_made 1
say "node 0 has sent $((($(sent_bytes) - before) / leaves / 1000)) kB for each leaf, in $((SECONDS - began)) s"

wait_for 600 "complete keys" all_show '.ceremonies[0].progress.stage == "complete"'
echo "a passphrase for tests only" >"$dir/passphrase"
for machine in 0 1 2 3; do quietly at "$machine" backup --password-file "$dir/passphrase"; done
wait_for 120 "keys that are ready" all_show '.ceremonies[0].is_ready'

validator=$(jq -r '.distributed_validators[0].distributed_public_key' "$dir/0/.charon/cluster-lock.json")
at 0 validators register "$validator" --execution-client-rpc-endpoint "http://$chain/rehearsal/execution" --json >"$dir/register.json"
quietly send "$dir/register.json"
wait_for $((10 * epoch)) "a final registration" node_shows 0 pq-keys '.validators[0].registration == "final"'
say "the registration is final"

[ -z "${IZAR_EPOCH:-}" ] || wait_for_chain $((IZAR_EPOCH + 4)) "three epochs of Izar" ".counted_until_slot >= $(((IZAR_EPOCH + 3) * epoch_slots))"
chain_verdict
done=yes
