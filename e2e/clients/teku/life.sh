# shellcheck shell=bash disable=SC2154
# The plan `life` of teku.sh. Node 3 has Teku's validator client, and the others sign by themselves.

node_flags() { # NODE
  if [ "$1" = 3 ]; then
    # The node gives the client its key shares, at first and again after the key ceremony.
    printf '%s\n' --validator-keys-dir= --switch-keymanager-address "http://$(at 52)" --switch-keymanager-token-file "$dir/token"
  else
    printf '%s\n' --validator-keys-dir "$(directory_of "$1")/validator_keys"
  fi
}
prepare_client() { :; }
start_client() { # NODE
  if [ "$1" != 3 ]; then return; fi
  start vc-3 "$teku" validator-client --network "$config" --data-path "$dir/vc-3" --log-destination CONSOLE --log-color-enabled=false \
    --beacon-node-api-endpoint="http://$(at 30 3)" --Xobol-dvt-integration-enabled=true \
    --validators-proposer-default-fee-recipient 0x00000000000000000000000000000000000000aa \
    --validator-api-enabled --validator-api-interface 127.0.0.1 --validator-api-port $((port + 52)) \
    --Xvalidator-api-ssl-enabled=false --validator-api-bearer-file "$dir/token"
}
(umask 077 && od -An -N16 -tx1 /dev/urandom | tr -d ' \n' > "$dir/token")
echo "the passphrase of a backup in a test" > "$dir/passphrase"

# Operator 0 suggests a change, and all others approve it.
agree() { # ARGUMENT…
  local id i
  type_in 0 suggest "$@" --yes
  id=$(type_in 0 changes --json | jq --raw-output '.[] | select(.state == "open") | .id')
  sleep 2
  for i in 1 2 3; do type_in "$i" approve "$id" --yes; done
}

# Waits slot by slot until a command succeeds.
wait_until() { # LAST_SLOT WHAT COMMAND…
  until "${@:3}"; do
    if [ "$(present_slot)" -ge "$1" ]; then echo "slot $1 has come without $2; see $dir/logs" >&2 && exit 1; fi
    until_slot $(($(present_slot) + 1))
  done
}
present_slot() { echo $((($(date +%s) - genesis) / slot)); }
has_new_shares() { grep --quiet 'the new key shares become active at' "$dir/logs/node-0.log"; }
has_switched() { compgen -G "$(directory_of 0)/former-locks/*/last-epoch" > /dev/null; }
client_has_attested_in() { # EPOCH
  jq --exit-status --slurp --argjson epoch "$1" 'any(.[]; .status == 200 and (.path | endswith("/pool/attestations"))
    and (.body[0].data.target.epoch | tonumber) == $epoch)' "$dir/to-nodes" > /dev/null
}

course() {
  local failing=${FAILING:-1} comparison switch i code=0
  at_slot 1 "the operators agree on new key shares"
  agree new-shares >> "$dir/logs/commands.log" 2>&1
  wait_until 40 "the key ceremony" has_new_shares
  start earnings python3 "$e2e/clients/earnings.py" "$phalanx" "$(directory_of 0)" "$beacon" 4
  comparison=$!

  at_slot 28 "node $failing is killed"
  kill_node "$failing"
  at_slot 36 "node $failing starts again, after the fork"
  start_node "$failing"

  at_slot 44 "node $failing makes a backup"
  type_in "$failing" backup "$dir/backup.age" --password-file "$dir/passphrase" >> "$dir/logs/commands.log" 2>&1
  at_slot 52 "node $failing loses its directory"
  kill_node "$failing"
  rm -r "$(directory_of "$failing")"
  at_slot 56 "node $failing is restored"
  type_in "$failing" restore "$dir/backup.age" --password-file "$dir/passphrase" >> "$dir/logs/commands.log" 2>&1
  start_node "$failing"

  wait_until 136 "the switch to the new key shares" has_switched
  switch=$(($(cat "$(directory_of 0)"/former-locks/*/last-epoch) + 1))
  at_slot $((switch * 8 + 4)) "the new key shares sign, and a validator exits"
  agree exit --validators "$first" >> "$dir/logs/commands.log" 2>&1

  until_slot $(((switch + 2) * 8 + 2))
  # Both are only kept for reading: `check` rightly warns of much in a cluster that has one beacon node.
  for i in 0 3; do
    type_in "$i" check > "$dir/logs/check-$i.log" 2>&1 || true
    type_in "$i" report > "$dir/logs/report-$i.log" 2>&1 || true
  done
  judge $((switch + 1)) --leaving "$first" || code=1
  if ! client_has_attested_in $((switch + 1)); then
    echo "Teku's client has not attested with its new key shares" && code=1
  fi
  wait "$comparison" || code=1
  cat "$dir/logs/earnings.log"
  return "$code"
}
