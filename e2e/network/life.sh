#!/usr/bin/env bash
# A cluster's life, from its set-up to the exit, with the program itself on each machine. See e2e/README.md.
# shellcheck source=../lib/machines.sh
. "$(dirname "$(realpath "$0")")/../lib/machines.sh"

[ -z "${site:-}" ] || [ -z "${FORK:-}" ] || { echo "FORK is for the rehearsal's chain. The real chain takes GLOAS" >&2; exit 2; }
# Only the real chain has blobs, and balances that Phalanx has not computed itself.
all_steps="fee-recipient ${site:+check earnings blobs new-shares }validators restore replace upgrade ${FORK:+fork }consolidation exit"
# shellcheck source=../lib/life/steps.sh
. "$e2e/lib/life/steps.sh"

program=$phalanx
if [ -n "${OLD:-}" ]; then
  # The upgrade comes first, so that the other steps test this release.
  program=$(realpath "$OLD")
  read -ra steps <<< "upgrade ${steps[*]/upgrade/}"
fi

pids=()

program_of() { if [ "$1" = 1 ] && [ -n "${BESIDE:-}" ]; then realpath "$BESIDE"; else echo "$program"; fi; } # MACHINE
command_line() { printf '%q ' "$(program_of "$1")" "${@:2}"; }
up() { # MACHINE ARGUMENT…
  count "$1" phalanx up "${@:2}"
  # Four machines that decrypt keystores at once would starve the real clients beside them.
  on "$1" "$(program_of "$1")" up "${@:2}" ${site:+--insecure-keys} >>"$dir/$1/log" 2>&1 </dev/null &
  pids[$1]=$!
}
has_ended() { ! kill -0 "${pids[$1]}" 2>/dev/null; }
upgrade() { restart_with "$phalanx" "$1"; }
restart_with() { # PROGRAM MACHINE
  program=$1
  shift
  count "$1" "is stopped"
  kill "${pids[$1]}"
  wait_for 60 "the end of node $1" has_ended "$1"
  up "$1" --beacon-node "$(beacon_nodes_of "$1")"
}
back_up() { type_in "$1" backup "$dir/$1/backup.age" --password-file "$dir/passphrase"; }
lose() {
  kill -KILL "${pids[$1]}"
  wait "${pids[$1]}" 2>/dev/null || true
  rm -r "$dir/$1/.charon"
}
restore() {
  type_in "$1" restore "$dir/$1/backup.age" --password-file "$dir/passphrase"
  up "$1"
}

step_set-up() {
  # A run with the DIR of an earlier one goes on with that cluster.
  if [ -e "$dir/0/.charon/cluster-lock.json" ]; then
    for i in "${cluster[@]}"; do up "$i"; done
    validators=$(jq '.distributed_validators | length' "$dir/0/.charon/cluster-lock.json")
    fees=$(verdict --raw-output ".fee_recipients[-1].address // \"$owner\"")
    all_are_active
    all_are_able
    return
  fi
  make_cluster "$validators"
  all_are_active
}

# A healthy cluster has nothing to complain of. `check` may advise, as of a second beacon node.
step_check() {
  local i logged=()
  all_are_able
  for i in "${cluster[@]}"; do logged[i]=$(wc -l <"$dir/$i/log"); done
  let_pass 2
  for i in "${cluster[@]}"; do
    type_in "$i" check
    node_shows "$i" status '.verdict.troubles == []' || { look "$i" status >&2; exit 1; }
    if tail -n "+$((logged[i] + 1))" "$dir/$i/log" | grep -E ' (WARN|ERROR) ' >&2; then exit 1; fi
  done
}

# The steps before this one run under the older fork, and this one takes the cluster into the last fork of FORK.
step_fork() {
  local first_slot=$((${FORK##*@} * epoch_slots))
  if has_come $((first_slot - 2 * epoch_slots)); then
    echo "the earlier steps took until slot $(present_slot): schedule ${FORK##*,} later" >&2
    exit 1
  fi
  wait_for $(((first_slot - $(present_slot)) * slot + 2 * epoch)) "the fork" has_come "$first_slot"
  a_block_pays
  all_are_able
}

step_earnings() { (on "${cluster[1]}" python3 -B "$e2e/clients/earnings.py" "$phalanx" .charon "$judging" 2); }

step_blobs() {
  local filled
  all_are_able
  # On a slow machine the execution client may not have all blobs in time. A block that is lost fails the run at its end.
  for _ in 1 2 3; do
    filled=$(fill_block 21 "$dir/${cluster[0]}/.charon/cluster-lock.json")
    wait_for_chain 6 "the account of slot $filled" ".counted_until_slot >= $filled"
    if chain_shows ".blobs.\"$filled\" == 21"; then return; fi
    echo "slot $filled lacks a block with 21 blobs" >&2
  done
  exit 1
}

step_replace() {
  local before leaving=${cluster[3]} invitation
  before=$(lock_of "${cluster[0]}")
  add_machine 4
  hide 4
  in_terminal "${cluster[0]}" asked suggest replace-operator 3
  wait_for 60 "the newcomer's invitation" grep -qs PHALANX1 "$dir/${cluster[0]}/asked"
  invitation=$(grep -o 'PHALANX1[[:alnum:]]*' "$dir/${cluster[0]}/asked" | tail -n 1)
  in_terminal 4 log up "$invitation" --beacon-node "$(beacon_nodes_of 4)"
  wait_for 120 "the newcomer's number" number_in "$dir/4/log" >"$dir/number"
  for i in "${cluster[@]:1:2}"; do
    wait_for 60 "the suggestion at machine $i" node_shows "$i" changes 'any(.waits_for_me)'
    in_terminal "$i" asked approve
  done
  for i in "${cluster[@]:0:3}"; do
    wait_for 60 "the newcomer's number at machine $i" grep -qsFf "$dir/number" "$dir/$i/asked"
  done
  touch "$dir/compared"
  cluster[3]=4
  for i in "${cluster[@]}"; do wait_for $((30 * epoch)) "machine $i with the new lock" has_other_lock "$i" "$before"; done
  wait_for $((30 * epoch)) "the end of the leaving node" has_ended "$leaving"
  all_are_able
  # Signals go to the keeper, and not to its confined child.
  pids[4]=$(for pid in $(ip netns pids "$name-4"); do
    [ "$(readlink "/proc/$pid/exe")" != "$program" ] || [ "$(cat "/proc/$pid/comm")" = phalanx-node ] || echo "$pid"
  done)
  a_block_pays
}

for i in "${cluster[@]}"; do add_machine "$i"; done
live
