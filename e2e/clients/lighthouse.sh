#!/usr/bin/env bash
# The cluster with Lighthouse's validator clients. See e2e/README.md.
: "${LODESTAR:?set it to the command that runs the Lodestar CLI, which is the beacon node}"
: "${LIGHTHOUSE:?set it to the Lighthouse program, built for the minimal preset}"
# shellcheck source=../lib/cluster.sh
. "$(dirname "$(realpath "$0")")/../lib/cluster.sh"
read -ra lighthouse <<< "$LIGHTHOUSE"

prepare_client() {
  mkdir -p "$dir/network"
  python3 "$e2e/lib/chain_config.py" "$beacon" > "$dir/network/config.yaml"
  echo 0 > "$dir/network/deposit_contract_block.txt"
  python3 "$e2e/lib/keystores.py" "$dir/cluster/node$1/validator_keys" "$dir/vc-$1"
}
start_client() {
  start "vc-$1" "${lighthouse[@]}" vc --testnet-dir "$dir/network" --debug-level debug \
    --validators-dir "$dir/vc-$1/keystores" --secrets-dir "$dir/vc-$1/secrets" --init-slashing-protection \
    --beacon-nodes "http://$(at 30 "$1")" --distributed \
    --suggested-fee-recipient 0x00000000000000000000000000000000000000dd
}

run
