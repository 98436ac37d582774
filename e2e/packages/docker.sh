#!/usr/bin/env bash
# A cluster's life under Docker Compose, with the manual's lines. Each machine has an engine of its own. See e2e/README.md.
# shellcheck disable=SC2034
debian="docker.io iptables" conda=docker-compose in_root=ca-certificates
# shellcheck source=../lib/life/own_system.sh
. "$(dirname "$(realpath "$0")")/../lib/life/own_system.sh"
# shellcheck source=../lib/life/engine.sh
. "$e2e/lib/life/engine.sh"
all_steps="alerts passphrase validators upgrade restore health exit removal" notify_page=install.md protected=(1)
# shellcheck source=../lib/life/package.sh
. "$e2e/lib/life/package.sh"

beside=$(manual install.md "exec node phalanx status") before=$(manual install.md "run --rm node up")
command_line() { echo "${beside% status} $(printf '%q ' "${@:2}")"; }
line_before_node() { echo "${before% up} ${2#phalanx }"; }
log_of() { docker_on "$1" compose logs; }

install_on() {
  engine_with_image "$1"
  cp "$project/compose.yaml" "$dir/$1"
  type_line "$1" "$(manual install.md "docker tag")"
  ln -sfn "engine/volumes/${1}_data/_data/.charon" "$dir/$1/.charon"
}
start_service() { type_line "$1" "$(manual create-cluster.md "docker compose up")"; }
set_notify() {
  echo "$2" >>"$dir/$1/.env"
  start_service "$1"
}
protect_keystores() {
  echo "the passphrase of keystores in a test" >"$dir/$1/PASSPHRASE"
  for words in CREDENTIALS_DIRECTORY "node phalanx keys encrypt" "compose restart"; do type_line "$1" "$(manual install.md "$words")"; done
}
back_up() {
  local file
  file=$(make_backup "$1")
  type_line "$1" "$(manual install.md "compose cp" | sed "s/FILE/$file/")"
  mv "$dir/$1/$file" "$dir/$1/backup.age"
}
upgrade() {
  local before
  before=$(docker_on "$1" compose ps --quiet)
  printf 'FROM phalanx\nLABEL release=next\n' | docker_on "$1" build --quiet --tag phalanx - >/dev/null 2>&1
  type_line "$1" "$(manual upgrade.md "docker compose up")"
  [ "$(docker_on "$1" compose ps --quiet)" != "$before" ] || { echo "machine $1 runs the former image" >&2; exit 1; }
}
lose() {
  cut_power "$1"
  rm -rf "$dir/$1"/{engine,docker.sock,.env}
  # What a boot would take away.
  ip -n "$name-$1" link delete docker0
}
bring_backup() { type_line "$1" "$(manual install.md "cat > FILE" | sed 's/FILE/backup.age/g')"; }

step_health() {
  for i in "${cluster[@]}"; do wait_for 90 "a healthy container on machine $i" eval 'docker_on "$i" compose ps | grep -F "(healthy)" >/dev/null'; done
}

step_removal() {
  type_line 3 "$(manual exit.md "compose down")"
  [ -e "$dir/3/.charon/slashing-ledger.sqlite" ] || { echo "the node's data is gone with its container" >&2; exit 1; }
}

for i in "${cluster[@]}"; do add_machine "$i"; done
live
