#!/usr/bin/env bash
# The cluster without validator clients: each node signs with its own keystores. See e2e/README.md.
[ -n "${PRYSM_BEACON:-}" ] || : "${LODESTAR:?set it to the command that runs the Lodestar CLI}"
# shellcheck source=../lib/cluster.sh
. "$(dirname "$(realpath "$0")")/../lib/cluster.sh"

node_flags() { printf '%s\n' --validator-keys-dir "$dir/cluster/node$1/validator_keys"; }
prepare_client() { :; }
start_client() { :; }

run
