#!/usr/bin/env bash
# Installs the locked release of Lodestar from npm into target/, and prints the command that runs it. Needs Node.js 26.
set -euo pipefail
here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
made=$(realpath --canonicalize-missing "$here/../../../target/lodestar")

mark=$(cat "$here"/package{,-lock}.json | sha256sum)
if [ "$(cat "$made/mark" 2>/dev/null)" != "$mark" ]; then
  rm -rf "$made"
  mkdir -p "$made"
  cp "$here"/package{,-lock}.json "$made"
  # Its native libraries come prebuilt.
  npm ci --prefix "$made" --engine-strict --ignore-scripts --no-audit --no-fund --loglevel error >&2
  echo "$mark" >"$made/mark"
fi
echo "node $made/node_modules/@chainsafe/lodestar/bin/lodestar.js"
