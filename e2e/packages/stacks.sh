#!/usr/bin/env bash
# One cluster of four packagings, each under a Docker engine: compose.yaml, the override for Charon's stack, eth-docker's service and
# DAppNode's package. The stacks' own tools have stand-ins. See e2e/README.md.
# shellcheck disable=SC2034
debian="docker.io iptables" conda=docker-compose in_root=ca-certificates
# shellcheck source=../lib/life/own_system.sh
. "$(dirname "$(realpath "$0")")/../lib/life/own_system.sh"
# shellcheck source=../lib/life/engine.sh
. "$e2e/lib/life/engine.sh"
all_steps="restart volumes backup new-shares"
# shellcheck source=../lib/life/steps.sh
. "$e2e/lib/life/steps.sh"

services=(node charon phalanx node)
command_line() { echo "docker compose exec $([ "$1" != 3 ] || echo --user 3610) ${services[$1]} phalanx $(printf '%q ' "${@:2}")"; }
node_shows() { { look "$1" "$2" --json 2>/dev/null || true; } | holds "$3"; }
into_volume() { # MACHINE VOLUME
  tar -C "$dir/made/node$1" -c . | docker_on "$1" compose run --rm -T --user 3610 --entrypoint sh "${services[$1]}" -c 'mkdir -m 700 .charon && tar -x -C .charon'
  ln -s "engine/volumes/$2/_data/.charon" "$dir/$1/.charon"
}

with_compose() {
  cp "$project/compose.yaml" "$dir/0"
  echo "PHALANX_BEACON_NODE_ENDPOINTS=$(beacon_nodes_of 0)" >"$dir/0/.env"
  into_volume 0 0_data
}
# Charon's node has its settings in charon.yaml, and no ledger. Here Phalanx signs in the place of its validator client.
after_charon() {
  mv "$dir/made/node1" "$dir/1/.charon"
  rm "$dir/1/.charon/signing-history.json"
  chown -R 1000:1000 "$dir/1/.charon"
  printf 'beacon-node-endpoints: %s\np2p-tcp-address: 0.0.0.0:3610\n' "$(beacon_nodes_of 1)" | install --mode 644 /dev/stdin "$dir/1/charon.yaml"
  jq -n '{services: {charon: {image: "charon", ports: ["3610:3610"], environment: {PHALANX_VALIDATOR_KEYS_DIR: ".charon/validator_keys"},
    volumes: ["./.charon:/opt/charon/.charon", "./charon.yaml:/opt/charon/charon.yaml:ro"]}}}' >"$dir/1/docker-compose.yml"
  cp "$project/packaging/charon/docker-compose.override.yml" "$dir/1"
}
with_eth_docker() {
  mkdir "$dir/2/.eth"
  cp "$project/packaging/eth-docker/phalanx.yml" "$dir/2/compose.yaml"
  install "$project/packaging/eth-docker/phalanx.sh" "$dir/2/.eth"
  cp "$project/packaging/eth-docker/phalanx.env" "$dir/2/.env.phalanx"
  printf 'COMPOSE_PROJECT_NAME=eth-docker\nNETWORK=rehearsal\nCL_NODE=%s\n' "$(beacon_nodes_of 2)" >"$dir/2/.env"
  printf '#!/bin/sh\nshift && exec docker compose "$@"\n' | install /dev/stdin "$dir/2/ethd"
  type_line 2 "$(manual eth-docker.md "docker tag")"
  # The step `volumes` needs one that belongs to the stack.
  docker_on 2 volume create --label com.docker.compose.project=eth-docker eth-docker_phalanx_data >/dev/null
  type_line 2 "$(manual eth-docker.md "create eth-docker_phalanx_passphrase")"
  into_volume 2 eth-docker_phalanx_data
}
# The Config tab sets variables.
configure_dappnode() { # BACKUP_NAME
  jq -n --arg name "$1" --arg beacon "$(beacon_nodes_of 3)" --arg passphrase "$(cat "$dir/passphrase")" '{services: {node: {environment:
    {BACKUP_NAME: $name, BACKUP_PASSPHRASE: $passphrase, PHALANX_BEACON_NODE_ENDPOINTS: $beacon}}}}' >"$dir/3/compose.override.yaml"
}
with_dappnode() {
  grep -v '^version:' "$project/packaging/dappnode/docker-compose.yml" >"$dir/3/compose.yaml"
  docker_on 3 tag phalanx "$(docker_on 3 compose config --images)"
  configure_dappnode ""
  into_volume 3 3_data
}
start() { type_line "$1" "docker compose up --detach --no-build"; }

step_set-up() {
  "$phalanx" create cluster "${network[@]}" --num-validators "$validators" --fee-recipient-addresses "$owner" --withdrawal-addresses "$owner" \
    --p2p-addresses "$(echo 10.77.0.1{0,1,2,3}:3610)" --cluster-dir "$dir/made" >"$dir/0/log" 2>&1
  for i in "${cluster[@]}"; do
    engine_with_image "$i"
    docker_on "$i" tag "phalanx:$version" phalanx
  done
  with_compose
  after_charon
  with_eth_docker
  with_dappnode
  for i in "${cluster[@]}"; do start "$i"; done
  all_are_able
  pay "$dir/0/.charon/deposit-data.json" >/dev/null
  all_are_active
}

stop_and_start() { # MACHINE
  docker_on "$1" compose stop
  [ "$(docker_on "$1" compose ps --all --format '{{.ExitCode}}')" = 0 ] || { echo "the node of machine $1 had to be killed" >&2; exit 1; }
  start "$1"
}
step_restart() {
  for i in "${cluster[@]}"; do
    in_its_turn "$i" stop_and_start "$i"
    if docker_on "$i" compose logs | grep 'WARN.*topic="cmd"'; then echo "machine $i warns of its packaging" >&2; exit 1; fi
  done
}

protect_and_remove() {
  local protect="bash $project/packaging/eth-docker/protect-volumes.sh" data=eth-docker_phalanx_data
  type_line 2 "($protect 2>&1 || true) | grep 'a container uses $data'"

  # An interrupted attempt has left a file, which must not come back.
  docker_on 2 run --rm --user 0 --volume "$data.moved:/to" --entrypoint touch phalanx:local /to/stale
  type_line 2 "$(manual eth-docker.md "cmd rm --stop")"
  type_line 2 "$protect"
  [ ! -e "$dir/2/engine/volumes/$data/_data/stale" ] || { echo "files of two attempts are mixed" >&2; exit 1; }

  docker_on 2 compose down --volumes
  # `ethd terminate` goes by the labels.
  [ "$(docker_on 2 volume ls --format '{{.Name}}:{{.Labels}}' | sort | xargs)" = "eth-docker_phalanx_data: eth-docker_phalanx_passphrase:" ] ||
    { echo "eth-docker's volumes are gone, or belong to the stack" >&2; exit 1; }
  start 2
  type_line 2 "$protect"
}
step_volumes() { in_its_turn 2 protect_and_remove; }

step_backup() {
  local file
  at_terminal 2 asked types_passphrase "$(manual eth-docker.md "phalanx backup")"
  finish_terminal 2 asked
  type_line 2 "$(manual eth-docker.md "cmd cp")"
  configure_dappnode today
  in_its_turn 3 start 3
  for file in "$dir/2/.eth/node.age" "$dir/3/engine/volumes/3_data/_data/backups/today.tar.age"; do
    "$phalanx" restore "$file" --password-file "$dir/passphrase" --data-dir "$dir/restored-${file##*/}" >>"$dir/0/said" 2>&1
  done
}

for i in "${cluster[@]}"; do add_machine "$i"; done
live
