#!/usr/bin/env bash
# Four nodes hold validators of a chain that the executable specification runs: specification.sh [PLAN]
# The run passes if the specification refuses no message, and no duty or block is lost from epoch 1 on.
#
#   across-the-forks  (default) Fulu, then Gloas and Heze with empty slots, bids and withheld payloads; an exit under Gloas
#   one-epoch-apart   Heze follows Gloas after one epoch; an exit under Heze
#   same-epoch        Gloas and Heze begin in the same epoch; an exit under Heze
#   payload-lacking   under Gloas and Heze, the beacon node of node 1 lacks each parent's payload
#   izar              under Heze the nodes make and register post-quantum keys, then the dealer dies and Izar begins; needs curl and jq
#
#   PHALANX     the program; `stand_in` of testing/tools/ must lie beside it, or where STAND_IN says, unless no signer needs it
#   SIGNERS     how each node signs: own, client (the devnet's validator client), remote (its remote signer), or off
#   SLOT_MS     12000 by default, and 20000 for izar
#   PQ_SIZE     for izar, the size flags of `suggest pq-keys`: --size=test-network --lifetime-epochs=20 by default
#   IZAR_EPOCH  5 by default, and at most 15; the keys must be registered three epochs earlier
#   KEEP_IN     a directory that gets the logs
set -euo pipefail
e2e=$(realpath "$(dirname "$(realpath "${BASH_SOURCE[0]}")")/..")

plan=${1:-across-the-forks}
validators=16 default_slot_ms=12000
case $plan in
  # With one node off, every duty needs each of the three ways to sign.
  across-the-forks | one-epoch-apart | same-epoch) default_signers="own client remote off" has_exit=yes ;;
  payload-lacking) default_signers="own own own own" has_exit= ;;
  izar) default_signers="own own own own" has_exit='' validators=4 default_slot_ms=20000 ;;
  *) sed -n '2,16s/^# \?//p' "$0" >&2 && exit 2 ;;
esac
read -ra signers <<<"${SIGNERS:-$default_signers}"
phalanx=$(realpath "${PHALANX:-$e2e/../target/release/phalanx}")
stand_in=$(realpath "${STAND_IN:-$(dirname "$phalanx")/stand_in}")
programs=("$phalanx")
[[ ! ${signers[*]} =~ client|remote ]] || programs+=("$stand_in")
for program in "${programs[@]}"; do
  [ -x "$program" ] || { echo "$program is missing: cargo build --release -p phalanx -p tools --bin phalanx --bin stand_in" >&2 && exit 2; }
done
python=$("$e2e/../.ci/specification")

slot_ms=${SLOT_MS:-$default_slot_ms}
izar_epoch=${IZAR_EPOCH:-5}
first_port=${BASE_PORT:-23000}
recipient=0x1111111111111111111111111111111111111111
# The withdrawal address in forks.py.
owner=0xbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb
genesis=$(($(date +%s) + 25))
# The exit that plan.py expects.
exiting_validator=0
exit_epoch=3

dir=$(mktemp -d)
nodes=()
stand_ins=()
clean_up() {
  # shellcheck disable=SC2046
  { kill -9 $(jobs -p) || true; wait; } 2>/dev/null
  # Post-quantum keys can take gigabytes.
  find "$dir" -name '*.stock' -delete
  [ -z "${KEEP_IN:-}" ] || cp -r "$dir/." "$KEEP_IN"
  rm -rf "$dir"
}
trap clean_up EXIT
trap 'exit 130' INT TERM

beacon_node() { echo "127.0.0.1:$((first_port + $1))"; }
peer() { echo "127.0.0.1:$((first_port + 10 + $1))"; }
validator_api() { echo "127.0.0.1:$((first_port + 20 + $1))"; }
monitoring() { echo "127.0.0.1:$((first_port + 30 + $1))"; }
remote_signer() { echo "127.0.0.1:$((first_port + 40 + $1))"; }

wait_for_port() { # HOST:PORT
  for _ in $(seq 240); do
    if (exec 3<>"/dev/tcp/${1/://}") 2>/dev/null; then return; fi
    sleep 0.25
  done
  echo "Nothing listens on $1." >&2
  exit 2
}

start_stand_in() { # NODE ROLE FLAG…
  local node=$1
  shift
  "$stand_in" "$@" --keys "$dir/node$node/shares" --beacon-node "http://$(beacon_node "$node")" &
  stand_ins+=($!)
}

sign_exit_when_due() { # NODE FLAG…
  local node=$1
  shift
  sleep $((genesis + exit_epoch * 8 * slot_ms / 1000 + 1 - $(date +%s)))
  "$phalanx" exit sign --validator-index $exiting_validator --exit-epoch $exit_epoch --yes "$@" >"$dir/exit$node.log" 2>&1 ||
    cat "$dir/exit$node.log" >&2
}

start_node() { # NODE SIGNER
  local node=$1 signer=$2
  local flags=(--lock-file "$dir/node$node/cluster-lock.json" --beacon-node-endpoints "http://$(beacon_node "$node")"
    --validator-api-address "$(validator_api "$node")")
  local client_exit=()
  [ -z "$has_exit" ] || client_exit=(--exit "$exiting_validator" --exit-epoch "$exit_epoch")
  # A node would sign with keystores that it finds in its directory.
  mv "$dir/node$node/validator_keys" "$dir/node$node/shares"

  case $signer in
    own) flags+=(--validator-keys-dir "$dir/node$node/shares") ;;
    client) start_stand_in "$node" client --node "http://$(validator_api "$node")" --fee-recipient $recipient "${client_exit[@]}" ;;
    remote)
      start_stand_in "$node" signer --listen "$(remote_signer "$node")"
      wait_for_port "$(remote_signer "$node")"
      flags+=(--web3signer-url "http://$(remote_signer "$node")")
      ;;
    off) return ;;
    *) echo "SIGNERS has \`$signer\`, which is not own, client, remote or off." >&2 && exit 2 ;;
  esac
  "$phalanx" run "${flags[@]}" --private-key-file "$dir/node$node/charon-enr-private-key" --doppelganger-epochs 0 \
    --p2p-tcp-address "$(peer "$node")" --p2p-peers "0=$(peer 0),1=$(peer 1),2=$(peer 2),3=$(peer 3)" --p2p-port-mapping=false \
    --monitoring-address "$(monitoring "$node")" --builder-api --builder-urls https://builder.example --log-color disable \
    >"$dir/node$node.log" 2>&1 </dev/null &
  nodes[node]=$!
  if [ -n "$has_exit" ] && [ "$signer" != client ]; then
    sign_exit_when_due "$node" "${flags[@]}" &
  fi
}

"$phalanx" create cluster --cluster-dir "$dir" --num-validators $validators --insecure-keys --fee-recipient-addresses $recipient \
  --withdrawal-addresses $owner --testnet-name specification --testnet-fork-version 0x00000001 \
  --testnet-capella-hard-fork 0x03000001 --testnet-chain-id 1337 --testnet-genesis-timestamp $genesis >/dev/null
"$python" -B "$e2e/clients/specification/main.py" "$plan" --lock "$dir/node0/cluster-lock.json" --genesis-time $genesis \
  --slot-ms "$slot_ms" --first-port "$first_port" --izar-epoch "$izar_epoch" &
chain=$!
wait_for_port "$(beacon_node 3)"
for node in 0 1 2 3; do start_node $node "${signers[node]}"; done
if [ "$plan" = izar ]; then
  # shellcheck source=specification/pq-keys.sh
  . "$e2e/clients/specification/pq-keys.sh"
  prepare_for_izar
fi

code=0
wait $chain || code=1
for process in "${stand_ins[@]}"; do
  kill "$process" 2>/dev/null || true
  wait "$process" || code=1
done
exit $code
