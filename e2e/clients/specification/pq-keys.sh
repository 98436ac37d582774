# shellcheck shell=bash disable=SC2154
# The operators' steps before Izar. specification.sh sources this file, and has set the variables that it uses.

# Those of the cluster lock, and the joining validator of plan.py.
pq_validators=(0 1 2 3 4)
dealer=3

current_slot() { echo $((($(date +%s) - genesis) * 1000 / slot_ms)); }
say() { echo "slot $(current_slot): $*"; }

on_node() { # NODE ARGUMENT…
  PHALANX_DATA_DIR=$dir/node$1 PHALANX_VALIDATOR_KEYS_DIR=$dir/node$1/shares PHALANX_MONITORING_ADDRESS=$(monitoring "$1") \
    PHALANX_BEACON_NODE_ENDPOINTS=http://$(beacon_node "$1") "$phalanx" "${@:2}" </dev/null
}

# Repeats a command until it succeeds, which it must before a slot.
before_slot() { # SLOT COMMAND…
  until "${@:2}" >"$dir/last-try.log" 2>&1; do
    if [ "$(current_slot)" -ge "$1" ] || ! kill -0 "$chain" 2>/dev/null; then
      cat "$dir/last-try.log"
      on_node 0 pq-keys || true
      echo "FAILED: still not true in slot $(current_slot): ${*:2}"
      echo "help: if the keys need more time, raise SLOT_MS or IZAR_EPOCH"
      exit 1
    fi
    sleep $((slot_ms / 6000 + 1))
  done
}

all_show() { # JQ_CONDITION
  local node
  for node in 0 1 2 3; do on_node "$node" pq-keys --json | jq -e "$1" || return; done
}

all_are_ready() {
  local node
  [ "$(date +%s)" -ge "$genesis" ] || return
  for node in 0 1 2 3; do curl -sSf -m 30 "http://$(monitoring "$node")/readyz" || return; done
}

make_pq_keys() { # LAST_SLOT
  local size indices id code node
  read -ra size <<<"${PQ_SIZE:---size=test-network --lifetime-epochs=20}"
  before_slot "$1" all_are_ready
  indices=$(IFS=, && echo "${pq_validators[*]}")
  id=$(on_node $dealer suggest pq-keys --dealer --validators "$indices" "${size[@]}" --yes --json 2>"$dir/suggest.log" | jq -r .id) ||
    { cat "$dir/suggest.log" >&2 && exit 1; }
  say "suggested keys that take $(sed -n 's/^disk *//p' "$dir/suggest.log")"
  for node in 0 1 2; do before_slot "$1" on_node $node approve "$id" --yes; done

  before_slot "$1" all_show '.ceremonies[0].progress.stage == "unconfirmed"'
  code=$(on_node $dealer pq-keys --json | jq -r '.ceremonies[0].code')
  for node in 0 1 2 3; do on_node $node pq-keys confirm "$code"; done >"$dir/confirm.log"
  say "all operators have confirmed the verification code"

  before_slot "$1" all_show '.ceremonies[0].progress.stage == "complete"'
  echo "a passphrase for tests only" >"$dir/passphrase"
  for node in 0 1 2 3; do before_slot "$1" on_node $node backup "$dir/node$node.backup" --password-file "$dir/passphrase"; done
  before_slot "$1" all_show '.ceremonies[0].is_ready'
  say "the keys are complete and backed up"
}

register_pq_keys() { # LAST_SLOT
  local url
  url=http://$(beacon_node 0)/eth
  on_node 0 validators register "${pq_validators[@]}" --execution-client-rpc-endpoint "$url/execution" --json >"$dir/transactions.json"
  curl -sS --fail-with-body -m 60 -H 'Content-Type: application/json' -d "@$dir/transactions.json" "$url/wallet"
  say "the owner has sent the registrations"
  before_slot "$1" all_show "[.validators[] | select(.registration == \"final\")] | length == ${#pq_validators[@]}"
  say "the registrations are final"
}

prepare_for_izar() {
  # A registration reaches the state two slots after it is sent. The epoch before the fork sees only those as final that were
  # there two epochs earlier.
  make_pq_keys $(((izar_epoch - 3) * 8 - 1))
  register_pq_keys $((izar_epoch * 8 - 1))
  { kill -9 "${nodes[dealer]}"; wait "${nodes[dealer]}" || true; } 2>/dev/null
  say "node $dealer, the dealer, is dead"
}
