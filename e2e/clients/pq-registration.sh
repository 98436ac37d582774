#!/usr/bin/env bash
# The cluster makes post-quantum keys for one of its own validators, and for one that runs on Lodestar's validator client. The owner
# registers both, and consolidates a third. Each transaction goes to EIP-8483's contracts on anvil, and engine.py passes the contract's
# requests on to Lodestar's beacon node. Every node must then show the registrations as final. It takes 6 to 9 minutes, and needs jq.
#
#   EIP       the Markdown file of EIP-8483, which has the contracts' init code
#   ANVIL     Foundry's anvil
#   LODESTAR  what lodestar/install.sh prints
#
# It also takes the variables of ../lib/cluster.sh, except FORK, EPOCHS and OURS.
: "${LODESTAR:?set it to the command that runs the Lodestar CLI}" "${ANVIL:?set it to the program anvil}"
[ -f "${EIP:-}" ] || { echo "set EIP to the Markdown file of EIP-8483" >&2; exit 1; }
heze=2
FORK=gloas@1,heze@$heze BLOBS=${BLOBS:-0} SLOT=${SLOT:-6} DELAY=${DELAY:-40}
# shellcheck source=../lib/cluster.sh
. "$(dirname "$(realpath "$0")")/../lib/cluster.sh"

# The chain finalizes without the cluster, so a duty that a busy machine misses does not fail the run.
all=16 ours=2 first=14
own=14 consolidated=15 joined=3
# Its two bytes differ, and the contract's input and output have them in opposite orders.
max_balance=2048
owner=0x00000000000000000000000000000000000000bb
factory=0x4e59b44847b379578588920cA78FbF26c0B4956C
contract=0x8b60B223EedAaffD3d87794C0233a8cB540a8483
system=0xfffffffffffffffffffffffffffffffffffffffe
evm=http://$(at 55)
pq_requests=$dir/pq-requests
# This witness claims that the lone beacon node has peers. Otherwise the nodes would not be ready.
beacon_witness=$e2e/clients/teku/shared_teku.py

node_flags() { printf '%s\n' --validator-keys-dir "$dir/cluster/node$1/validator_keys"; }
prepare_client() { :; }
start_client() { :; }

fail() { echo "FAIL: $*; see $dir/logs" >&2; exit 1; }
say() { echo "slot $((($(date +%s) - genesis) / slot)): $*"; }

on_node() { # NODE ARGUMENT…
  PHALANX_DATA_DIR=$dir/cluster/node$1 PHALANX_MONITORING_ADDRESS=$(at 20 "$1") "$phalanx" "${@:2}"
}

within() { # SECONDS COMMAND…
  local deadline=$(($(date +%s) + $1))
  until "${@:2}" >"$dir/logs/last-try.log" 2>&1; do
    [ "$(date +%s)" -lt "$deadline" ] || fail "timed out after $1 s: ${*:2}"
    sleep 2
  done
}
eventually() { within $((6 * epoch_slots * slot)) "$@"; } # COMMAND…

start_beacon_node() {
  { chain_config 0; fork_config; } >"$config"
  # Node.js looks for packages beside the script.
  ln -s "${lodestar[-1]%/node_modules/*}/node_modules" "$dir"
  cp "$e2e/clients/pq-registration/genesis.mjs" "$dir"
  LODESTAR_PRESET=minimal node "$dir/genesis.mjs" "$config" "$genesis" "$all" "$owner" "$dir/genesis.ssz"
  : >"$pq_requests"
  start_engine_stand_in
  start anvil "$ANVIL" --host 127.0.0.1 --port $((port + 55)) --chain-id 1337 --auto-impersonate
  start bn "${lodestar[@]}" dev "${params[@]}" --dataDir "$dir/bn" --genesisStateFile "$dir/genesis.ssz" \
    --execution.engineMock false --execution.urls "http://$(at 54)" --execution.engineApi json-rpc \
    --startValidators "0..$((first - 1))" --beaconNodes "$beacon" --suggestedFeeRecipient 0x00000000000000000000000000000000000000cc \
    --rest.address 127.0.0.1 --rest.port $((port + 50)) --rest.namespace all --metrics false \
    --listenAddress 127.0.0.1 --port $((port + 51)) --discv5 false --mdns false --network.connectToDiscv5Bootnodes false
}

# Calls anvil, and prints the result as JSON.
rpc() { # METHOD JSON_PARAMETER…
  jq -n --arg method "$1" '{jsonrpc: "2.0", id: 1, method: $method, params: $ARGS.positional}' --jsonargs "${@:2}" |
    curl -sSf -m 30 -H 'Content-Type: application/json' -d @- "$evm" |
    jq -c 'if .error then .error.message + "\n" | halt_error else .result end'
}

call() { # FROM TO DATA
  jq -nc --arg from "$1" --arg to "$2" --arg data "$3" '{from: $from, to: $to, data: $data}'
}

receipt_of() { rpc eth_getTransactionReceipt "$1" | jq -ce .; } # JSON_HASH

# Sends a transaction, which must succeed, and leaves its receipt in $receipt.
transact() { # CALL
  local hash
  hash=$(rpc eth_sendTransaction "$1")
  eventually receipt_of "$hash"
  receipt=$(receipt_of "$hash")
  [ "$(jq -r .status <<<"$receipt")" = 0x1 ] || fail "transaction $hash reverted"
}

deploy() { # HEADING SALT
  local code
  code=$(awk -v heading="##### $1" '
    $0 == heading { section = 1 }
    section && /^Init code/ { init = 1 }
    init && /^0x/ { print; exit }' "$EIP")
  [ -n "$code" ] || fail "$EIP has no init code under the heading \"$1\""
  transact "$(call "$owner" "$factory" "$(printf '0x%064x' "$2")${code#0x}")"
}

register() { # NODE ARGUMENT…
  on_node "$1" validators register --execution-client-rpc-endpoint "$evm" "${@:2}"
}

# Sends the printed transaction as the owner's wallet would, and then ends the block as an execution client would.
send() { # NODE ARGUMENT…
  local transaction data log gas dequeue request
  transaction=$(register "$@" --json | tee -a "$dir/logs/register.log" | jq -ce '.transactions | select(length == 1)[0] | {from, to, data}')
  data=$(jq -r .data <<<"$transaction")
  transact "$transaction"
  gas=$(jq -r .gasUsed <<<"$receipt")
  log=$(jq -r '[.logs[].data] | join(" ")' <<<"$receipt")
  [[ $log =~ ^0x[0-9a-f]{300}$ ]] || fail "expected one log of 150 bytes, but got \"$log\""

  dequeue=$(call "$system" "$contract" 0x)
  request=$(rpc eth_call "$dequeue" '"latest"' | jq -r .)
  [ "$request" = "${log:0:298}${log:300:2}${log:298:2}" ] || fail "the request $request does not match the log $log"
  transact "$dequeue"
  echo "$request" >>"$pq_requests"
  say "register ${*:2}: $((${#data} / 2 - 1)) bytes of call data, $((gas)) gas, one log of 150 bytes"
}

# Whether all nodes' `phalanx pq-keys --json` meets the condition.
all_show() { # JQ_CONDITION
  local i
  for i in 0 1 2 3; do on_node "$i" pq-keys --json | jq -e "$1" || return; done
}
registrations_are() { # STATE
  all_show "[.validators[] | select(.index | IN(\"$own\", \"$joined\")).registration] == [\"$1\", \"$1\"]"
}

listed() { # head|finalized
  curl -sSf -m 30 "$beacon/eth/v1/beacon/states/$1/validator_pq_registrations" | jq -c .data
}
has_listed() { # head|finalized COUNT
  listed "$1" | jq -e "length == $2"
}

make_keys() {
  local id code i
  id=$(on_node 0 suggest pq-keys --dealer --validators "$own,$joined" --size small --lifetime-days 1 --yes --json \
    2>"$dir/logs/suggest.log" | jq -r .id) || fail "the suggestion was refused"
  for i in 1 2 3; do eventually on_node "$i" approve "$id" --yes; done
  eventually all_show '.ceremonies[0].progress.stage == "unconfirmed"'
  code=$(on_node 0 pq-keys --json | jq -r '.ceremonies[0].code')
  for i in 0 1 2 3; do on_node "$i" pq-keys confirm "$code"; done >"$dir/logs/confirm.log"
  say "all operators confirmed the verification code"
  # This takes minutes with a debug build on a busy machine.
  within 1200 all_show '.ceremonies[0].progress.stage == "complete"'
  say "the keys are complete"

  echo "a passphrase for tests only" >"$dir/passphrase"
  for i in 0 1 2 3; do on_node "$i" backup "$dir/$i.backup" --password-file "$dir/passphrase"; done >"$dir/logs/backup.log" 2>&1
  eventually all_show '.ceremonies[0].is_ready'
  say "all operators have a backup"
}

deploy_contracts() {
  local account
  for account in "$owner" "$system"; do rpc anvil_setBalance "\"$account\"" '"0xde0b6b3a7640000"' >/dev/null; done

  ! register 0 "$own" >"$dir/logs/no-contract.log" 2>&1 || fail "a transaction was printed for a chain without the contract"
  grep -F "there is no contract at $contract" "$dir/logs/no-contract.log" || fail "the missing contract was not named"
  deploy Bytecode 2027595
  deploy 'Verifier bytecode' 8465200

  # This shows that the contract verifies the proof of possession, so that its acceptance means something.
  local damaged
  damaged=$(register 0 "$own" --json |
    jq -c '.transactions[0] | {from, to, data: (.data[:-1] + if .data[-1:] == "0" then "1" else "0" end)}')
  ! rpc eth_call "$damaged" '"latest"' >"$dir/logs/damaged.log" 2>&1 || fail "the contract accepts a damaged proof"
  grep -F 'execution reverted' "$dir/logs/damaged.log" >/dev/null || fail "the call with a damaged proof did not reach the contract"
  say "the contracts are deployed, and reject a damaged proof"
}

# Compares Lodestar's finalized state with the keys that the cluster made.
check_finalized_state() {
  local validators keys
  validators=$(curl -sSf -m 30 "$beacon/eth/v1/beacon/states/head/validators" | jq -c '[.data[].validator.pubkey]')
  keys=$(on_node 0 pq-keys --json | jq -c '.ceremonies[0].keys')
  listed finalized | tee "$dir/logs/finalized.json" | jq -e --argjson validators "$validators" --argjson keys "$keys" \
    --argjson own "$own" --argjson joined "$joined" --argjson consolidated "$consolidated" --argjson limit "$max_balance" '
    def key($index): $keys[] | select(.validator == $validators[$index]) | .public_key + .vrf_root[2:];
    map([(.validator_index, .target_index, .sweep_threshold | tonumber), .pq_data]) | sort ==
      ([[$own, $own, $limit, key($own)], [$joined, $joined, 0, key($joined)], [$consolidated, $own, 0, "0x" + "00" * 80]] | sort)
  ' >/dev/null || fail "the finalized registrations differ from those that were sent"
}

course() {
  local i expected="2 registered and final; 1 consolidating at Izar"
  until_slot 1
  make_keys
  deploy_contracts

  until_slot $((heze * epoch_slots))
  eventually registrations_are unregistered
  send 0 "$own" --max-balance "$max_balance"
  send 1 "$joined"
  eventually has_listed head 2
  send 2 "$consolidated" --into "$own"

  eventually registrations_are sent
  say "every node shows the registrations as not final yet"
  on_node 0 pq-keys
  eventually registrations_are final
  listed finalized | jq -e "[.[] | select(.validator_index == .target_index)] | length == 2" >/dev/null ||
    fail "the nodes show registrations as final that the chain has not finalized"
  say "every node shows the registrations as final"

  eventually has_listed finalized 3
  check_finalized_state
  for i in 0 1 2 3; do
    on_node "$i" status >"$dir/logs/status-$i.log" || fail "node $i is not ready"
    grep -F "$expected" "$dir/logs/status-$i.log" >/dev/null || fail "the status of node $i does not say \"$expected\""
  done
  cat "$dir/logs/status-0.log"
  on_node 0 pq-keys
  say "passed"
}

run
