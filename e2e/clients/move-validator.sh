#!/usr/bin/env bash
# One validator moves from Lighthouse's validator client into a running cluster and back out, on the chain of real clients. Nothing
# slashable may be signed, and the cluster's other validators may miss nothing. See e2e/README.md.
: "${GETH:?set it to the program geth}" "${LIGHTHOUSE:?set it to the program lighthouse}"
# The moving validator is offline at times, which would disturb another run.
unset CHAIN
# shellcheck source=../lib/machines.sh
. "$(dirname "$(realpath "$0")")/../lib/machines.sh"

staying=2 client_fees=0x00000000000000000000000000000000000000dd

report() { echo "slot $(present_slot): $1"; }
fail() { echo "$1" >&2; exit 1; }
present_epoch() { echo $(($(present_slot) / epoch_slots)); }
has_begun() { [ "$(present_epoch)" -ge "$1" ]; }
wait_for_epoch() { wait_for $((($1 - $(present_epoch) + 1) * epoch)) "epoch $1" has_begun "$1"; }
all_log() { # EPOCHS PATTERN
  for i in 0 1 2 3; do wait_for $(($1 * epoch)) "machine $i logging: $2" grep -sqE "$2" "$dir/$i/log"; done
}

at() { (on "$1" "$phalanx" "${@:2}") >>"$dir/$1/commands" 2>&1 </dev/null || fail "$(tail -n 5 "$dir/$1/commands")"; } # MACHINE ARGUMENT…
agree() { # ARGUMENT…
  local id
  at 0 suggest "$@" --yes
  id=$( (on 0 "$phalanx" changes --json) | jq -r '.[-1].id')
  for i in 1 2 3; do
    wait_for 60 "the suggestion at machine $i" node_shows "$i" changes "any(.id == \"$id\")"
    at "$i" approve "$id" --yes
  done
}
has_lock() { holds ".cluster_definition.uuid | contains(\"$1\")" <"$dir/$2/.charon/cluster-lock.json"; } # TEXT MACHINE
wait_for_switch() { for i in 0 1 2 3; do wait_for $((15 * epoch)) "machine $i switching" has_lock "$1" "$i"; done; } # TEXT

lighthouse() { on client "$LIGHTHOUSE" --testnet-dir "$chain_dir/hub" --datadir "$client_data" "$@" >>"$dir/client/log" 2>&1 </dev/null; }
history() { (lighthouse account validator slashing-protection "$@"); }
set_up_client() { # KEYSTORES DATA_DIR
  client_data=$2
  python3 -B "$e2e/lib/keystores.py" "$dir/client/$1" "$dir/client/$client_data"
  mv "$dir/client/$client_data/keystores" "$dir/client/$client_data/validators"
}
start_client() {
  lighthouse validator_client --beacon-nodes "$judging" --suggested-fee-recipient $client_fees "$@" &
  client=$!
}
stop_client() { kill "$client" && { wait "$client" || true; }; }

# The epochs in which the chain has an attestation of the moving validator.
attested() { jq -sc --argjson mover "$mover" 'map(select(any(.votes[]; .validator_index == $mover and .source >= 0)).epoch)' "$chain_dir/hub/epochs"; }
has_attested_in() { attested | holds "any(. >= $1 and . <= $2)"; } # FIRST LAST

for i in 0 1 2 3; do add_machine "$i"; done
add_host client "10.77.$run.99"
make_cluster_for_genesis $staying

# A cluster that never runs gives the moving validator its key and its deposit.
at client create cluster "${network[@]}" --insecure-keys --cluster-dir unused --withdrawal-addresses "$owner" --fee-recipient-addresses "$owner"
at client combine --yes --cluster-dir unused --output-dir keys
key=0x$(jq -r '.[0].pubkey' "$dir/client/unused/node0/deposit-data.json")
jq -s add "$first_deposits" "$dir/client/unused/node0/deposit-data.json" >"$dir/hub/deposits.json"
first_deposits=$dir/hub/deposits.json

start_chain
echo "files and logs: $dir"
mover=$(ask 0 "eth/v1/beacon/states/head/validators/$key" | jq -r .data.index)
set_up_client keys before
start_client --init-slashing-protection
for i in 0 1 2 3; do
  on "$i" "$phalanx" up --insecure-keys --beacon-node "$(beacon_nodes_of "$i")" >>"$dir/$i/log" 2>&1 </dev/null &
done
all_log 5 'Published attestations'
counted_from=$(($(present_epoch) + 1))
wait_for_epoch $((counted_from + 1))

report "the key is imported, but the validator client starts again by mistake"
stop_client
history export history.json
start_client
agree validators --split-existing-keys --split-keys-dir ../client/keys --signing-history ../client/history.json
wait_for_switch '#imports=1'
all_log 3 'Doppelganger detected'

report "the nodes have found the validator client, which stops"
stop_client
stopped_in=$(present_epoch)
all_log 5 'Doppelganger check passed'

report "the cluster signs for the validator, and removes it again"
agree remove-validators --validators "$key"
wait_for_switch '#removals=1'
last_epoch=$(cat "$dir"/0/.charon/removed-validators/*/last-epoch)
wait_for_epoch $((last_epoch + 1))

report "the validator is handed over"
at client keys new-recipient owner.key
echo "only for this test" >"$dir/client/passphrase"
for i in 0 2 3; do
  at "$i" backup --password-file ../client/passphrase
  at "$i" keys export "../client/$i.shares" --validators "$key" --recipient-file ../client/owner.key.pub --yes
done
at client combine --yes --recipient-key-file owner.key --share-file 0.shares --share-file 2.shares --share-file 3.shares --output-dir returned
set_up_client returned after
history import returned-history/signing-history.json
start_client

wait_for $((7 * epoch)) "the validator client attesting" has_attested_in $((last_epoch + 1)) $((last_epoch + 7))
report "validator $mover has attested in the epochs $(attested); the cluster's were between $stopped_in and $last_epoch"
has_attested_in $((stopped_in + 3)) "$last_epoch" || fail "the cluster never attested for the validator"
chain_shows '.slashings == 0' || fail "a validator was slashed"

# The verdict counts all validators of the owner, so the moving one is taken out of the judge's records.
jq -c --argjson mover "$mover" --argjson first "$counted_from" 'select(.epoch >= $first)
  | .votes |= map(select(.validator_index != $mover))
  | .slots |= map((if .proposer == $mover then .proposer = -1 else . end) | .seats = (.seats // [] | map(select(.[0] != $mover))))' \
  "$chain_dir/hub/epochs" >"$dir/hub/others"
(on_hub python3 -B "$e2e/lib/real/judge.py" "$judging" "$dir/hub/others" verdict "$owner") || fail "the other validators missed duties"
done=yes
