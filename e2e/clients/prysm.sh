#!/usr/bin/env bash
# The cluster with Prysm's validator clients. See e2e/README.md.
[ -n "${PRYSM_BEACON:-}" ] || : "${LODESTAR:?set it to the command that runs the Lodestar CLI, which is the beacon node}"
: "${PRYSM:?set it to the program of the Prysm validator client, built for the minimal preset}"
DELAY=${DELAY:-120} # its imports take a minute
# shellcheck source=../lib/cluster.sh
. "$(dirname "$(realpath "$0")")/../lib/cluster.sh"
read -ra prysm <<< "$PRYSM"

prepare_client() {
  local keystore
  mkdir -p "$dir/vc-$1"
  python3 "$e2e/lib/chain_config.py" "$beacon" > "$dir/client.yaml"
  echo e2e-wallet > "$dir/wallet-password"
  # An import takes one password for all its files, and each share has its own.
  for keystore in "$dir/cluster/node$1/validator_keys"/keystore-*.json; do
    HOME=$dir/vc-$1 "${prysm[@]}" accounts import --accept-terms-of-use --keys-dir "$keystore" \
      --account-password-file "${keystore%.json}.txt" --wallet-dir "$dir/vc-$1/wallet" \
      --wallet-password-file "$dir/wallet-password" >> "$dir/logs/import-$1.log" 2>&1
  done
}
# Since Gloas clients have to name the cluster's address.
pays=0x00000000000000000000000000000000000000dd
[ -z "$fork" ] || pays=${pays%dd}aa
start_client() {
  HOME=$dir/vc-$1 start "vc-$1" "${prysm[@]}" --accept-terms-of-use --chain-config-file "$dir/client.yaml" \
    --datadir "$dir/vc-$1/data" --wallet-dir "$dir/vc-$1/wallet" --wallet-password-file "$dir/wallet-password" \
    --enable-beacon-rest-api --beacon-rest-api-provider "http://$(at 30 "$1")" --distributed \
    ${fork:+--stateless} --suggested-fee-recipient "$pays" --disable-monitoring --verbosity debug
}

run
