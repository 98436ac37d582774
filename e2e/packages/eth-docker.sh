#!/usr/bin/env bash
# Checks packaging/eth-docker among the files of eth-docker, and gives the program what Compose makes of it. Needs jq and Docker
# Compose, but no engine, and changes nothing in the checkout:
#
#   ETH_DOCKER=/path/to/eth-docker PHALANX=target/release/phalanx bash e2e/packages/eth-docker.sh
set -euo pipefail
root=$(cd "$(dirname "$(realpath "$0")")/../.." && pwd)
checkout=$(realpath "${ETH_DOCKER:?name a checkout of eth-docker}")
phalanx=$(realpath "${PHALANX:-$root/target/release/phalanx}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() { echo "FAILED: $*" >&2 && exit 1; }
compose() { if command -v docker-compose >/dev/null; then docker-compose "$@"; else docker compose "$@"; fi; }

# The steps of docs/operate/eth-docker.md.
mkdir -p "$work/eth-docker/.eth" "$work/node"
cd "$work/eth-docker"
cp "$checkout"/*.yml .
cp "$root"/packaging/eth-docker/*.yml .eth/
install "$root/packaging/eth-docker/phalanx.sh" .eth/
cp "$root/packaging/eth-docker/phalanx.env" .env.phalanx
echo PHALANX_P2P_EXTERNAL_IP=192.0.2.1 >>.env.phalanx

# What the container has on its PATH: the mounted script, which here starts the program under test, and a clock that shows `now`.
mkdir ../bin
sed "s|/usr/bin/phalanx|$phalanx|" .eth/phalanx.sh | install /dev/stdin ../bin/phalanx
printf '#!/bin/sh\ncat %s\n' "$work/now" | install /dev/stdin ../bin/date
gloas=$(date --date '2027-01-26 14:40:23 UTC' +%s)
echo $((gloas - 1)) >../now

holds() { jq --exit-status "$1" stack.json >/dev/null || fail "$files: $1"; }

# Asks ethd's own function which of the stack's volumes `ethd terminate` deletes. Compose labels those that it creates.
# shellcheck disable=SC2034,SC2154,SC2317,SC2329
terminated_volumes() (
  __get_compose_project_name() { __compose_project=eth-docker; }
  __dodocker() { jq -r '.volumes[] | if .external then .name else "\(.name)\teth-docker" end' stack.json; }
  eval "$(sed -n '/^__project_volumes() {/,/^}/p' "$checkout/ethd")"
  __project_volumes
  printf '%s\n' "${__volumes[@]}"
)

# stack CORE_FILES [VARIABLE=VALUE…]: renders eth-docker's default settings with these, and checks what holds for every stack.
stack() {
  local setting
  files=$1
  cp "$checkout/default.env" .env
  for setting in "CORE_FILES=$files" CUSTOM_FILES=.eth/phalanx.yml "${@:2}"; do
    grep -q "^${setting%%=*}=" .env || fail "eth-docker has no variable ${setting%%=*}"
    sed -i "s|^${setting%%=*}=.*|$setting|" .env
  done
  compose config --format json >stack.json 2>warnings || fail "$files: $(cat warnings)"
  [ ! -s warnings ] || fail "$files: $(cat warnings)"
  holds '.services | .phalanx.logging == .execution.logging'
  holds '.services | (.phalanx.labels | keys) - (.execution.labels | keys) == []'
  holds '[.services[].ports[]? | [.published, .protocol]] as $all | .services.phalanx.ports | all(. as $own |
    $all | map(select(. == [$own.published, $own.protocol])) | length == 1)'
  # The first beacon node is a service or an alias on the node's network.
  holds '(.services.phalanx.environment.PHALANX_BEACON_NODE_ENDPOINTS | capture("//(?<host>[^:]+)").host) as $host |
    .services | with_entries(select(.value.networks // {} | has("default"))) |
    has("phalanx") and (has($host) or any(.[].networks.default.aliases[]?; . == $host))'
  holds '[.volumes.phalanx_data, .volumes.phalanx_passphrase | .name] == ["eth-docker_phalanx_data", "eth-docker_phalanx_passphrase"]'
  terminated_volumes >terminated
  grep -qx eth-docker_jwtsecret terminated ||
    fail "$files: ethd has another way to find its volumes: see whether it would delete the node's"
  if grep phalanx terminated; then fail "$files: ethd terminate would delete the node's volumes"; fi

  holds '.services.phalanx.volumes | any(.target == "/usr/local/bin/phalanx" and .source == env.PWD + "/.eth/phalanx.sh")'
  local variables
  eval "variables=($(jq -r '.services.phalanx.environment | to_entries[] | "\(.key)=\(.value)" | @sh' stack.json))"
  # This takes the settings as `up` does, but for the network, and opens no connection.
  (cd ../node && env -i "${variables[@]}" PATH="$work/bin:$PATH" PHALANX_CONFIG_FILE="$root/packaging/debian/phalanx.toml" \
    phalanx config check >../said 2>&1) || fail "$files: $(cat ../said)"
  if grep -i warning ../said | grep -v 'PHALANX_NETWORK has no effect on a running node\| in \.env: '; then
    fail "$files: the program warns of a setting"
  fi
  echo "ok  $*"
}

# builders EXPECTED [VARIABLE=VALUE…]: the node's builder settings on mainnet, followed by what the script has ignored.
builders() {
  stack lighthouse-cl-only.yml:geth.yml NETWORK=mainnet "${@:2}"
  local seen
  seen=$({
    sed -nE 's/^--builder-([a-z-]+) ([^ ]+) .*/\1=\2/p' ../said
    sed -nE 's/^warning: (ignoring .*) in \.env: .*/\1/p' ../said
  } | xargs)
  [ "$seen" = "$1" ] || fail "expected '$1', but the node has '$seen': $(cat ../said)"
}

for variable in $(cat .eth/*.yml | grep -oE '\$\{[A-Z0-9_]+' | cut -c3- | grep -vx COMPOSE_PROJECT_NAME | sort -u); do
  grep -q "^$variable=" "$checkout/default.env" || fail "eth-docker has no variable $variable"
done

stack lighthouse-cl-only.yml:geth.yml
holds '.services.phalanx.environment | .PHALANX_NETWORK == "hoodi"'
stack teku-cl-only.yml:besu.yml:mev-boost.yml:grafana.yml:grafana-shared.yml MEV_BOOST=true NETWORK=mainnet
holds '.services.phalanx.environment | .PHALANX_NETWORK == "mainnet"'
stack prysm-cl-only.yml:nethermind.yml:commit-boost-pbs.yml OBOL_P2P_PORT=3615 HOST_IP=192.0.2.1 IPV6=true LOG_LEVEL=debug
holds '.services.phalanx | .ports[0].published == "3615" and .environment.PHALANX_P2P_TCP_ADDRESS == "0.0.0.0:3615"'
stack nimbus-cl-only.yml:reth.yml:ext-network.yml CL_NODE=http://hoodi-consensus:5052,http://192.0.2.9:5052
stack lodestar.yml:erigon.yml:web3signer.yml:deposit-cli.yml
stack grandine-cl-only.yml:ethrex.yml CUSTOM_FILES=.eth/phalanx.yml:.eth/phalanx-shared.yml
holds '.services.phalanx.ports | any(.published == "3620" and .host_ip == "127.0.0.1")'

echo "One second before mainnet's Gloas fork"
builders api=false
builders api=true MEV_BOOST=true EPBS_BUILD_FACTOR=90
builders api=true MEV_BOOST=true EPBS_BUILDERS=false
builders api=true NETWORK=hoodi
builders "api=true min-bid=0.05ETH urls=https://a.example" MEV_BOOST=true EPBS_MIN_BID=0.05 EPBS_BUILDER_URLS=https://a.example

echo "From the fork on"
echo "$gloas" >../now
builders api=true MEV_BOOST=false EPBS_BUILDERS=true
builders api=true MEV_BOOST=true EPBS_BUILDERS=false
builders api=false MEV_BOOST= EPBS_BUILDERS=no EPBS_BUILDER_URLS=https://a.example
for factor in local:0 90:90 maxprofit:100 always:18446744073709551615; do
  builders "api=true boost-factor=${factor#*:}" "EPBS_BUILD_FACTOR=${factor%:*}"
done
builders "api=true ignoring EPBS_MIN_BID ignoring EPBS_BUILD_FACTOR" EPBS_MIN_BID=0,05 EPBS_BUILD_FACTOR=often
# `ethd` writes one URL a line.
builders "api=true urls=https://a.example,http://b.example:18550 ignoring entry 2 of EPBS_BUILDER_URLS" \
  'EPBS_BUILDER_URLS="\nhttps://a.example,\nrelay.example,\nhttp://b.example:18550,\n"'
eight=$(echo https://{a..h}.example | tr ' ' ,)
builders "api=true urls=$eight ignoring entry 9 of EPBS_BUILDER_URLS" "EPBS_BUILDER_URLS=$eight,https://i.example"
printf 'PHALANX_BUILDER_%s\n' MIN_BID=0.2ETH BOOST_FACTOR=80 URLS=https://own.example >>.env.phalanx
builders "api=true boost-factor=80 min-bid=0.2ETH urls=https://own.example" \
  EPBS_MIN_BID=1 EPBS_BUILD_FACTOR=90 "EPBS_BUILDER_URLS=$eight"
