#!/usr/bin/env bash
# The cluster on the embedded chain, with Lodestar's library for the Beacon API between chain, nodes and validator clients. See
# README.md beside this file. Takes more flags of `phalanx devnet`.
#   LODESTAR_API=DIR bash e2e/clients/lodestar-api.sh --fork gloas@1
set -euo pipefail
e2e=$(realpath "$(dirname "$(realpath "${BASH_SOURCE[0]}")")/..")

# The next port that nobody uses: outgoing connections take some for a while.
free() { # PORT
  local port=$1
  while grep -q ":$port " <(ss -Htan); do port=$((port + 10)); done
  echo "$port"
}

if [ "${1:-}" = node ]; then
  read -r _ phalanx port api node dir chain clients monitoring p2p peers <<< "$*"
  to_chain=127.0.0.1:$(free $((port + 2 * node))) from_clients=127.0.0.1:$(free $((port + 2 * node + 1)))
  LODESTAR_PRESET=minimal node "$api/lodestar_api.mjs" "$to_chain=$chain" "$clients=http://$from_clients" &
  exec "$phalanx" run --lock-file "$dir/cluster-lock.json" --private-key-file "$dir/charon-enr-private-key" \
    --beacon-node-endpoints "http://$to_chain" --validator-api-address "$from_clients" --monitoring-address "$monitoring" \
    --p2p-tcp-address "$p2p" --p2p-peers "$peers" --log-level debug
fi

: "${LODESTAR_API:?set it to a directory whose node_modules have @lodestar/api, fastify and qs}"
phalanx=${PHALANX:-$(dirname "$e2e")/target/release/phalanx}
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cp "$e2e/clients/lodestar_api.mjs" "$work"
ln -s "$(cd "$LODESTAR_API" && pwd)/node_modules" "$work/node_modules"
node="bash $e2e/clients/lodestar-api.sh node $phalanx ${PORT:-3660} $work {node} {dir} {beacon-node} {validator-api} {monitoring} {p2p}"
"$phalanx" devnet --foreign "3=$node {peers}" "$@"
