#!/usr/bin/env bash
# Lighthouse's validator client signs with a cluster's full keys, on the chain of real clients. The nodes must find it there, and stay
# silent until it is gone. See e2e/README.md.
: "${GETH:?set it to the program geth}" "${LIGHTHOUSE:?set it to the program lighthouse}"
# Its validators are offline at times, which would disturb another run.
unset CHAIN
# shellcheck source=../lib/machines.sh
. "$(dirname "$(realpath "$0")")/../lib/machines.sh"

validators=2 client_fees=0x00000000000000000000000000000000000000dd
pids=() logged=()

start_nodes() { # ARGUMENT…
  for i in 0 1 2 3; do
    touch "$dir/$i/log"
    logged[i]=$(wc -l <"$dir/$i/log")
    on "$i" "$phalanx" up --insecure-keys --beacon-node "$(beacon_nodes_of "$i")" "$@" >>"$dir/$i/log" 2>&1 </dev/null &
    pids[i]=$!
  done
}
stop() { kill "$@" && { wait "$@" || true; }; } # PID…
has_logged() { tail -n "+$((logged[$1] + 1))" "$dir/$1/log" | grep -E "$2" >/dev/null; } # MACHINE PATTERN
all_log() { # EPOCHS PATTERN
  for i in 0 1 2 3; do wait_for $(($1 * epoch)) "machine $i logging: $2" has_logged "$i" "$2"; done
}
none_has_signed() {
  for i in 0 1 2 3; do
    if has_logged "$i" 'Published (attestations|block).* operators=\[[0-3]'; then
      echo "machine $i has signed beside the validator client" >&2
      exit 1
    fi
  done
}
has_come() { [ "$(present_slot)" -ge "$1" ]; }
let_pass() { wait_for $((($1 + 1) * epoch)) "the chain going on" has_come $(($(present_slot) + epoch_slots * $1)); } # EPOCHS
report() { echo "slot $(present_slot): $1"; }

lighthouse() { on client "$LIGHTHOUSE" --testnet-dir "$chain_dir/hub" --datadir lighthouse "$@" >>"$dir/client/log" 2>&1 </dev/null; }
history() { (lighthouse account validator slashing-protection "$@"); }
start_client() {
  lighthouse validator_client --beacon-nodes "$judging" --suggested-fee-recipient $client_fees &
  client=$!
}

for i in 0 1 2 3; do add_machine "$i"; done
add_host client "10.77.$run.99"
make_cluster_for_genesis $validators
start_chain
echo "files and logs: $dir"
start_nodes
all_log 5 'Published attestations'

report "the keys are combined, and move to the validator client"
stop "${pids[@]}"
(on client "$phalanx" combine --yes --node-dir ../0/.charon --node-dir ../1/.charon --node-dir ../2/.charon) >>"$dir/client/log" 2>&1
python3 -B "$e2e/lib/keystores.py" "$dir/client/validator_keys" "$dir/client/lighthouse"
mv "$dir/client/lighthouse/keystores" "$dir/client/lighthouse/validators"
history import validator_keys-history/signing-history.json
start_client
let_pass 4

report "the old nodes start by mistake"
start_nodes
all_log 5 'Slashing brake engaged: signing halted because of a second signer'
none_has_signed

report "the brake has engaged; the keys are split for a new cluster, but the validator client starts again"
stop "${pids[@]}" "$client"
history export history.json
start_client
(on client "$phalanx" create cluster "${network[@]}" --nodes 4 --insecure-keys --cluster-dir cluster \
  --split-existing-keys --split-keys-dir validator_keys --signing-history history.json \
  --withdrawal-addresses "$owner" --fee-recipient-addresses "$owner") >>"$dir/client/log" 2>&1
for i in 0 1 2 3; do
  mv "$dir/$i/.charon" "$dir/$i/old-cluster"
  mv "$dir/client/cluster/node$i" "$dir/$i/.charon"
done
start_nodes --p2p-peers "$(for i in 0 1 2 3; do echo "$i=10.77.$run.1$i:3610"; done | commas)"
# Without a second signer the doppelganger check would be over by then.
let_pass 4
none_has_signed

report "the validator client stops"
stop "$client"
all_log 6 'Published attestations'
report "the new cluster signs"

wait_for_chain 4 "the last duties" ".counted_until_slot >= $(present_slot)"
chain_shows '.slashings == 0' || { echo "a validator was slashed" >&2; exit 1; }
done=yes
