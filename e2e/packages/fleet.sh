#!/usr/bin/env bash
# Four operators are in CLUSTERS clusters, each with a fleet. Operator 0 has the Debian package under systemd. See e2e/README.md.
# shellcheck disable=SC2034
debian=systemd-container in_root="ca-certificates adduser systemd systemd-sysv dbus sudo"
# shellcheck source=../lib/life/own_system.sh
. "$(dirname "$(realpath "$0")")/../lib/life/own_system.sh"
all_steps="isolation addition fee-recipient restart damage backup usage replacement"
# shellcheck source=../lib/life/steps.sh
. "$e2e/lib/life/steps.sh"
# shellcheck source=../lib/life/systemd.sh
. "$e2e/lib/life/systemd.sh"

clusters=${CLUSTERS:-2} validators=0 home=/var/lib/phalanx-fleet
# At a switch, the nodes of all clusters restart and derive their keys within one slot. For each cluster, that is about twice the work of
# a usual slot, and one more part is the reserve.
pace_factor=$((clusters < 10 ? 2 * clusters + 1 : 20))
fail() { echo "$*" >&2; exit 1; }

command_line() {
  if [ "$1" = 0 ]; then inside 0 "$(manual fleet.md "sudo -iu") phalanx $(printf '%q ' "${@:2}")"; else printf '%q ' "$phalanx" "${@:2}"; fi
}
fleet_shows() { { look "$1" fleet status --json 2>/dev/null || true; } | holds "$2"; } # MACHINE FILTER
all_are_able() {
  wait_for $((10 * epoch)) "four able nodes in each cluster" fleet_shows 0 \
    "[.clusters[] | select(.level != \"wrong\" and .details.verdict.margin.able == 4)] | length == $validators"
}
process_of() { ask_inside 0 "systemctl show --value --property MainPID phalanx@$1"; }
up() { # MACHINE CLUSTER ARGUMENT…
  count "$1" phalanx up --data-dir "${@:2}"
  on "$1" bash -c "$(command_line "$1" up --insecure-keys --data-dir "${@:2}")" >>"$dir/$1/$2.log" 2>&1 </dev/null &
}

add_cluster() {
  local new=pool-$((validators + 1)) i
  up 1 "$new" --new "${network[@]}" --withdrawal-addresses "$owner" --seats "$dir/$new"
  wait_for 60 "the invitations" test -s "$dir/$new/seat3.txt"
  install --mode 644 "$dir/$new/seat1.txt" "$dir/0/root/srv/seat"
  up 0 "$new" --seat /srv/seat
  for i in 2 3; do up "$i" "$new" --seat "$dir/$new/seat$i.txt"; done
  for i in "${cluster[@]}"; do wait_for 300 "the node of $new at machine $i" grep -qs "Node started" "$dir/$i/$new.log"; done
  pkill --full -- "^(/usr/bin/)?phalanx up --insecure-keys --data-dir $new "
  wait_for 60 "the end of the set-up's node" eval "! pgrep --full -- '^(/usr/bin/)?phalanx up --insecure-keys --data-dir $new ' >/dev/null"
  type_inside 0 "$(manual fleet.md "systemctl enable" | sed "s/pool-7/$new/")"
  validators=$((validators + 1))
  all_are_able
  pay "$dir/1/$new/deposit-data.json" >/dev/null
}

step_set-up() {
  install_on 0
  sed -i "s|http://127.0.0.1:5052|$(beacon_nodes_of 0)|" "$dir/0/root$home/fleet.toml"
  for i in 1 2 3; do echo "beacon-node-endpoints = \"$(beacon_nodes_of "$i")\"" >"$dir/$i/fleet.toml"; done
  while [ $validators -lt $((clusters - 1)) ]; do add_cluster; done
  all_are_active
}

step_addition() { add_cluster && all_are_active; }

step_isolation() {
  local seen
  ask_inside 0 "sudo -u phalanx-fleet mkdir $home/other && systemctl restart phalanx@pool-1"
  all_are_able
  seen=$(ask_inside 0 "nsenter --target $(process_of pool-1) --mount ls -A $home" | xargs)
  [ "$seen" = "fleet-ports.json fleet.toml pool-1" ] || fail "a node sees: $seen"
}

step_fee-recipient() {
  local line
  fees=0x2222222222222222222222222222222222222222
  type_in 1 fleet suggest fee-recipient "$fees" --yes
  read -ra line < <(grep -o 'fleet approve .*' "$dir/1/said" | tail -n 1)
  for i in 0 2; do
    wait_for 60 "all suggestions at machine $i" fleet_shows "$i" 'all(.clusters[]; any(.details.changes[]; .waits_for_me))'
    type_in "$i" "${line[@]}" --yes
  done
  a_block_pays
}

step_restart() {
  local before
  all_are_able
  before=$(process_of pool-1)
  type_inside 0 "$(manual fleet.md "fleet restart")"
  [ "$(process_of pool-1)" != "$before" ] || fail "the node was not restarted"
  all_are_able
}

requests_until_now() { ask_inside 0 "cat $home/fleet-ports.json" | jq '.[] + 22000' | while read -r port; do
  (on 0 curl --silent "127.0.0.1:$port/metrics"); done | awk '/^app_eth2_requests_total/ { sum += $NF } END { print sum }'; }
step_usage() {
  local before
  before=$(requests_until_now)
  let_pass 2
  echo "$((($(requests_until_now) - before) / (2 * epoch_slots))) requests to the beacon node in a slot, for $validators clusters"
  # Each service has a keeper and a node.
  find /sys/fs/cgroup/machine0 -path '*/phalanx@*' -name cgroup.procs -exec cat {} + |
    while read -r pid; do cat "/proc/$pid/smaps_rollup"; done |
    awk -v nodes=$validators '{ sum[$1] += $2 / 1024 / nodes } END {
      printf "%.1f MiB of proportional set size for each, and %.1f MiB for a further one\n", sum["Pss:"], sum["Pss_Anon:"] }'
}

# Machine 4 takes the place of machine 3 in all clusters.
step_replacement() {
  local number joining
  add_machine 4
  echo "beacon-node-endpoints = \"$(beacon_nodes_of 4)\"" >"$dir/4/fleet.toml"
  type_in 1 fleet suggest replace-operator 3 "$dir/4/invitations.txt"
  # The number of all clusters has a line of its own, after that of each cluster.
  number=$({ look 4 fleet join invitations.txt 2>/dev/null || true; } | grep '^[ 0-9]*$' | number_in - | tr ' ' -)
  type_in 4 fleet join invitations.txt --number "$number" &
  joining=$!
  for i in 0 1 2; do
    wait_for 60 "all suggestions at machine $i" fleet_shows "$i" 'all(.clusters[]; any(.details.changes[]; .waits_for_me))'
    type_in "$i" fleet approve --yes --number "$number"
  done
  wait $joining
  for i in $(seq $validators); do up 4 "pool-$i"; done
  wait_for $((30 * epoch)) "the newcomer at work in all clusters" fleet_shows 4 'all(.clusters[]; .details.verdict.margin.able == 4)'
  planned=$(cat "$dir"/1/*/former-locks/*/last-epoch | jq --slurp --compact-output "map((. + 1) * $epoch_slots)")
}

# A copy of a node does not start, and a directory with a damaged lock stops no other.
step_damage() {
  ask_inside 0 "cd $home && cp -a pool-1 copy && sudo -u phalanx-fleet mkdir -p other && echo '{' | sudo -u phalanx-fleet tee other/cluster-lock.json >/dev/null; systemctl start phalanx@copy"
  wait_for 30 "the refusal of the copy" eval 'ask_inside 0 "systemctl is-failed --quiet phalanx@copy"'
  fleet_shows 0 '[.clusters[] | select(.level == "wrong") | .name + " " + .text] == ["copy Refused", "other Damaged", "pool-1 Refused"]' ||
    fail "$(look 0 fleet status)"
  ask_inside 0 "rm -r $home/copy $home/other"
}

step_backup() {
  install --directory --mode 777 "$dir/0/root/srv/backups"
  at_terminal 0 asked types_passphrase "$(command_line 0 fleet backup /srv/backups)"
  finish_terminal 0 asked
  [ "$(find "$dir/0/root/srv/backups" -name '*.tar.age' | wc -l)" = $validators ] || fail "a cluster's backup is missing"
  compgen -G "$dir/0/root/srv/backups/phalanx-fleet-*.json.age" >/dev/null || fail "the backup of the fleet's settings is missing"
  look 0 fleet status || true
}

make_packages
for i in "${cluster[@]}"; do add_machine "$i"; done
live
