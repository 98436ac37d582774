# shellcheck shell=bash disable=SC2034,SC2154
# The steps of an operator who has a package and types the manual's lines. Beside the functions of steps.sh, the script has:
#   install_on MACHINE                a new machine with the package
#   line_before_node MACHINE LINE     prints the line for a command of the manual while no node runs
#   start_service MACHINE; set_notify MACHINE URL; protect_keystores MACHINE; bring_backup MACHINE; log_of MACHINE
# shellcheck source=e2e/lib/life/steps.sh
. "$e2e/lib/life/steps.sh"

receiver=10.77.0.100:8080
# Without the other operators' backups the node names no file to pay.
runs="BACKUPS FIRST"

press_ctrl_c() { until [ -e "$dir/all run" ]; do sleep 0.2; done; printf '\3'; }
founds() { confirms_the_number "$1"; press_ctrl_c; }
joins() {
  until_shown "$1" "Paste the invitation"
  cat "${1%/*}/invitation"
  founds "$1"
}
opens_backup() { until_shown "$1" "Passphrase " && cat "$dir/passphrase"; }
with_our_chain() { sed "s|http://127.0.0.1:5052|$(beacon_nodes_of "$1")|"; }

step_set-up() {
  local first invitations terminals=()
  for i in "${cluster[@]}"; do install_on "$i"; done
  first=$(manual create-cluster.md "up --new" | sed "s/--network hoodi/${network[*]} --num-validators $validators/; s/0x…/$owner/" | with_our_chain 0)
  at_terminal 0 log founds "$(line_before_node 0 "$first")"
  terminals+=($!)
  wait_for 120 "three invitations" eval '[ "$(grep -c ^PHALANX1 "$dir/0/log")" = 3 ]'
  mapfile -t invitations < <(grep -o '^PHALANX1[[:alnum:]]*' "$dir/0/log")
  for i in 1 2 3; do
    echo "${invitations[i - 1]}" >"$dir/$i/invitation"
    at_terminal "$i" log joins "$(line_before_node "$i" "$(manual create-cluster.md "up --beacon-node" | with_our_chain "$i")")"
    terminals+=($!)
  done
  wait_for 120 "the number" number_in "$dir/0/log" >"$dir/number"
  for i in 1 2 3; do wait_for 60 "the same number at machine $i" grep -qsFf "$dir/number" "$dir/$i/log"; done
  touch "$dir/compared"
  for i in "${cluster[@]}"; do wait_for 300 "the node of machine $i" grep -qs "Node started\|the node is running" "$dir/$i/log"; done
  wait_for 120 "machine 0 asking for backups" grep -qs "$runs" "$dir/0/log"
  touch "$dir/all run"
  wait "${terminals[@]}" || true
  if grep 172.17.0.1 "$dir"/[0-3]/.charon/phalanx.toml; then echo "a node dials a local bridge" >&2; exit 1; fi
  # No service is told the beacon node again.
  for i in "${cluster[@]}"; do start_service "$i"; done
  all_are_able
  for i in "${cluster[@]}"; do back_up "$i"; done
  wait_for 120 "the advice to pay" eval 'look 0 deposit check >"$dir/0/advice" 2>&1'
  pay "$dir/0/$(grep -o '\.charon/[^ ]*deposit-data\.json' "$dir/0/advice" | tail -n 1)" >/dev/null
  all_are_active
  for i in "${cluster[@]}"; do no_warning "$i" && is_confined "$i"; done
}

is_confined() { # MACHINE
  log_of "$1" >"$dir/$1/logged" 2>&1
  grep -q "Sandbox enabled\|the network code is confined" "$dir/$1/logged" &&
    ! grep "Sandbox disabled\|Sandbox blocked\|in one process\|confined node may not\|confined node was refused" "$dir/$1/logged" ||
    { echo "the node of machine $1 is not confined, or lacks something" >&2; exit 1; }
}

no_warning() { # MACHINE
  look "$1" config check >"$dir/$1/checked" 2>&1 && ! grep -qi warn "$dir/$1/checked" || { cat "$dir/$1/checked" >&2; exit 1; }
}

step_alerts() {
  on_hub python3 "$e2e/lib/life/receiver.py" "$receiver" >"$dir/alerts" &
  in_its_turn 0 set_notify 0 "$(manual "$notify_page" YOUR-SECRET-TOPIC | sed "s|https://ntfy.sh|ntfy+http://$receiver|")"
  type_in 0 notify test
  wait_for 10 "the test message" test -s "$dir/alerts"
  no_warning 0
}

opens_keystores() {
  local loaded="Key shares loaded\|signs with its own key shares"
  log_of "$1" | grep -e "Starting Phalanx\|Phalanx starts" -e "$loaded" | tail -n 1 | grep "$loaded" >/dev/null
}
step_passphrase() {
  for i in "${protected[@]}"; do
    in_its_turn "$i" protect_keystores "$i"
    wait_for 60 "open keystores at machine $i" opens_keystores "$i"
    if compgen -G "$dir/$i/.charon/validator_keys/*.txt"; then echo "machine $i has kept a password file" >&2; exit 1; fi
  done
}

make_backup() { # MACHINE
  at_terminal "$1" asked types_passphrase "$(command_line "$1" backup)"
  finish_terminal "$1" asked
  grep -o 'phalanx-operator[^ ]*\.tar\.age' "$dir/$1/asked" | tail -n 1
}

restore() {
  install_on "$1"
  bring_backup "$1"
  at_terminal "$1" asked opens_backup "$(line_before_node "$1" "$(manual backup.md "phalanx restore" | sed 's/phalanx-operator.*/backup.age/')")"
  finish_terminal "$1" asked
  [ ! -e "$dir/alerts" ] || wait_for 90 "the alert about machine $1" grep -qi "operator $1" "$dir/alerts"
  start_service "$1"
}
