#!/usr/bin/env bash
# A node's earnings against the balances on a real beacon node, with withdrawals and losses. See e2e/README.md.
: "${LODESTAR:?set it to the command that runs the Lodestar CLI}"
OTHERS_AGGREGATE=yes
# shellcheck source=../lib/cluster.sh
. "$(dirname "$(realpath "$0")")/../lib/cluster.sh"
# Few validators leave Lodestar time to answer, and each has several seats in the sync committee.
all=12 ours=4 first=8

node_flags() { printf '%s\n' --validator-keys-dir "$dir/cluster/node$1/validator_keys"; }
prepare_client() { :; }
start_client() { :; }

# The chain then pays out what the validator has above 32 ETH. Its interop key is also its withdrawal key.
set_withdrawal_address() { # VALIDATOR
  local secret public
  secret=$(python3 -c 'import hashlib, sys
digest = hashlib.sha256(int(sys.argv[1]).to_bytes(32, "little")).digest()
order = 0x73EDA753299D7D483339D80809A1D80553BDA402FFFE5BFEFFFFFFFF00000001
print("0x%064x" % (int.from_bytes(digest, "little") % order))' "$1")
  public=$(curl -sf "$beacon/eth/v1/beacon/states/head/validators/$1" | grep -o '"pubkey":"[^"]*' | cut -d'"' -f4)
  "${lodestar[@]}" validator bls-to-execution-change "${params[@]}" --dataDir "$dir/withdrawal" --beaconNodes "$beacon" \
    --publicKey "$public" --fromBlsPrivkey "$secret" --toExecutionAddress 0x00000000000000000000000000000000000000bb
}

course() {
  until_slot 1
  set_withdrawal_address "$first" > "$dir/logs/withdrawal.log" 2>&1 &
  python3 "$e2e/clients/earnings.py" "$phalanx" "$dir/cluster/node0" "$beacon" $((epochs - 1)) &
  local comparison=$!
  pids+=("$comparison")
  until_slot 18
  echo "slot 18: killing nodes 2 and 3"
  kill -9 "${node[2]}" "${node[3]}"
  wait "${node[2]}" "${node[3]}" 2>/dev/null || true
  until_slot 22
  echo "slot 22: starting node 2 again"
  start_node 2
  wait "$comparison"
  "$phalanx" report --data-dir "$dir/cluster/node0"
}

run
