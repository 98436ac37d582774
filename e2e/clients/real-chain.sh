#!/usr/bin/env bash
# Runs the chain of real clients alone until it is stopped, so that several runs can share it. See e2e/README.md.
: "${GETH:?set it to the program geth}"
# shellcheck source=../lib/machines.sh
. "$(dirname "$(realpath "$0")")/../lib/machines.sh"

start_chain
echo "the chain runs; give other scripts CHAIN=$dir"
wait
