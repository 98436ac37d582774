#!/usr/bin/env bash
# Checks what is in packaging/ with the tools of those who read it. See README.md beside this file.
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$PWD/target/package-tools
mkdir -p "$tools"

# Unpacked and not installed: Debian's package would start a server.
PATH=$PATH:$tools/usr/bin
if ! command -v promtool >/dev/null; then
  (cd "$tools" && apt-get update -qq && apt-get download -qq prometheus && dpkg-deb --extract prometheus_*.deb .)
fi
promtool test rules packaging/monitoring/alerts-test.yml

command -v npm >/dev/null || { apt-get update -qq && apt-get install -qy --no-install-recommends npm; }
npm install --silent --ignore-scripts --prefix "$tools" @dappnode/schemas@0.1.7 yaml@2
node e2e/dappnode.mjs "$tools" packaging/dappnode
