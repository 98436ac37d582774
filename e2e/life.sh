#!/usr/bin/env bash
# A cluster's life, from its set-up to the exit. It counts the operators' commands for each step, and fails if the chain has seen
# a missed duty or anything slashable. See README.md beside this file.
# shellcheck source=machines.sh
. "$(dirname "$0")/machines.sh"

# Only the real chain has blobs.
all_steps="fee-recipient ${site:+blobs }validators restore replace upgrade consolidation exit"
read -ra steps <<< "${STEPS:-$all_steps}"
for step in "${steps[@]}"; do
  [[ " $all_steps " = *" $step "* ]] || { echo "STEPS: $step is none of: $all_steps" >&2; exit 2; }
done
command -v jq >/dev/null || { echo "install jq" >&2; exit 2; }

program=$phalanx
if [ -n "${OLD:-}" ]; then
  # An older release may know neither the network nor the other steps' commands, so the upgrade comes first.
  program=$(realpath "$OLD")
  [ "${network[0]}" != --network ] || network=(--testnet-name rehearsal --testnet-fork-version 0x00726568
    --testnet-capella-hard-fork 0x03000001 --testnet-chain-id 1337 --testnet-genesis-timestamp 1700000000)
  read -ra steps <<< "upgrade ${steps[*]/upgrade/}"
fi

fees=$owner
# On the real chain they compete with the solo validators for blocks.
validators=${site:+8}
validators=${validators:-2}
# The machines of the operators 0 to 3.
cluster=(0 1 2 3)
pids=()

# What the script does to look on is not counted: a person sees it in the terminal.
count() { echo "machine $1: phalanx ${*:2}" | cut -c 1-200 >>"$dir/typed"; }
type_in() { # MACHINE ARGUMENT…
  count "$@"
  (on "$1" "$program" "${@:2}") >>"$dir/$1/said" 2>&1 </dev/null ||
    { echo "machine $1: phalanx $2 has failed" >&2; tail -n 5 "$dir/$1/said" >&2; exit 1; }
}
up() { # MACHINE ARGUMENT…
  count "$1" up "${@:2}"
  # Four machines that decrypt keystores at once would starve the real clients beside them.
  on "$1" "$program" up "${@:2}" ${site:+--insecure-keys} >>"$dir/$1/log" 2>&1 </dev/null &
  pids[$1]=$!
}
# A command in a terminal, whose operator answers the one question when all have compared the number.
in_terminal() { # MACHINE LOG ARGUMENT…
  count "$1" "${@:3}"
  { until [ -e "$dir/compared" ] && grep -qs 'Type "yes"' "$dir/$1/$2"; do sleep 0.2; done; echo yes; } |
    on "$1" script --quiet --return --flush --command "$(printf '%q ' "$program" "${@:3}")" /dev/null >"$dir/$1/$2" 2>&1 &
}

has_come() { [ "$(present_slot)" -ge "$1" ]; }
let_pass() { wait_for $((($1 + 2) * epoch)) "the chain going on" has_come $(($(present_slot) + epoch_slots * $1)); }
all_are_able() { for i in "${cluster[@]}"; do wait_for_able_nodes "$i"; done; }
all_are_active() { wait_for_validators "$validators"; active_since=$(present_slot); }
a_block_pays() {
  wait_for_chain 30 "a block that pays $fees" \
    "any(.fee_recipients[]; .address == \"$fees\" and .last_slot > $(present_slot))"
}
has_ended() { ! kill -0 "${pids[$1]}" 2>/dev/null; }
lock_of() { jq --raw-output .lock_hash "$dir/$1/.charon/cluster-lock.json" 2>/dev/null; }
has_other_lock() { local hash; hash=$(lock_of "$1") && [ "$hash" != "$2" ]; }

# Operator 0 suggests, and the next operators approve.
agree() { # APPROVERS ARGUMENT…
  type_in "${cluster[0]}" suggest "${@:2}" --yes
  local id
  id=$( (on "${cluster[0]}" "$phalanx" changes --json) | jq --raw-output '.[] | select(.state == "open") | .id')
  for i in "${cluster[@]:1:$1}"; do type_in "$i" approve "$id" --yes; done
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

step_fee-recipient() {
  fees=0x2222222222222222222222222222222222222222
  agree 2 fee-recipient "$fees"
  a_block_pays
}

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

step_validators() {
  local before file
  before=$(lock_of "${cluster[0]}")
  validators=$((validators + 1))
  agree 3 validators 1
  for i in "${cluster[@]}"; do wait_for $((30 * epoch)) "machine $i with the new lock" has_other_lock "$i" "$before"; done
  all_are_able
  file=$( (on "${cluster[0]}" "$phalanx" deposit check --without-backups) | grep -o '[^ ]*deposit-data\.json' | head -n 1)
  pay "$(cd "$dir/${cluster[0]}"; realpath "$file")" >/dev/null
  all_are_active
}

step_restore() {
  local i=${cluster[2]}
  echo "the passphrase of a backup in a test" >"$dir/passphrase"
  type_in "$i" backup "$dir/backup" --password-file "$dir/passphrase"
  # The node signs more than its backup knows of.
  let_pass 1
  kill -KILL "${pids[$i]}"
  wait "${pids[$i]}" 2>/dev/null || true
  rm -r "$dir/$i/.charon"
  let_pass 1
  type_in "$i" restore "$dir/backup" --password-file "$dir/passphrase"
  up "$i"
  all_are_able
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
  pids[4]=$(for pid in $(ip netns pids "$name-4"); do [ "$(readlink "/proc/$pid/exe")" != "$program" ] || echo "$pid"; done)
  a_block_pays
}
number_in() { grep -Eos -m 1 '([0-9]{5} ){4}[0-9]{5}' "$1"; }

step_upgrade() {
  program=$phalanx
  for i in "${cluster[@]}"; do
    count "$i" "is stopped"
    kill "${pids[$i]}"
    wait_for 60 "the end of node $i" has_ended "$i"
    up "$i" --beacon-node "$(beacon_nodes_of "$i")"
    # The manual has the next operator wait until this node is ready.
    wait_for $((10 * epoch)) "machine $i ready" is_ready "$i"
    let_pass 1
  done
  all_are_able
}
is_ready() { (on "$1" "$phalanx" status) >/dev/null 2>&1; }

# The owner's wallet sends what the command prints.
transact() { # ARGUMENT…
  count "${cluster[0]}" validators "$@"
  (on "${cluster[0]}" "$phalanx" validators "$@" --json) >"$dir/transactions.json"
  send "$dir/transactions.json" >/dev/null
}
validator_shows() { node_shows "${cluster[0]}" validators "any(.validators[]; .index == \"$1\" and $2)"; } # INDEX FILTER

step_consolidation() {
  local target source compounds='.credentials == "compounding"'
  read -r target source < <( (on "${cluster[0]}" "$phalanx" validators --json) | jq --raw-output '.validators | "\(.[0].index) \(.[1].index)"')
  validator_shows "$target" "$compounds" || transact compound "$target"
  wait_for $((2 * epoch)) "a compounding validator" validator_shows "$target" "$compounds"
  wait_until_they_may_leave
  transact consolidate "$source" --into "$target"
  wait_for $((20 * epoch)) "both stakes in one validator" validator_shows "$target" '.balance_gwei > 63e9'
}
wait_until_they_may_leave() { wait_for $((6 * epoch)) "the validators old enough to leave" has_come $((active_since + 4 * epoch_slots)); }

step_exit() {
  wait_until_they_may_leave
  agree 2 exit --all
  # Rewards and penalties are far less than half an ETH.
  wait_for_chain 20 "all stakes paid out" \
    "[.exits[] | select(.withdrawal_address == \"$owner\").withdrawn_gwei] | add > $validators * 32e9 - 0.5e9"
}

for i in "${cluster[@]}"; do add_machine "$i"; done
start_chain
echo "files and logs: $dir"
printf '%-14s %8s %8s %8s %8s\n' step commands seconds duties missed
typed=0 duties=0 missed=0
for step in set-up "${steps[@]}"; do
  began=$SECONDS
  "step_$step"
  # The real chain's count is two epochs behind, and its next step follows at once. So the last step waits for it.
  [ -n "${site:-}" ] || let_pass 2
  [ "$step" != "${steps[-1]}" ] || wait_for_chain 4 "the last duties" ".counted_until_slot >= $(present_slot)"
  read -r now_duties now_missed < <(verdict --raw-output '.duties | "\(.done + .missed) \(.missed)"')
  now_typed=$(wc -l <"$dir/typed")
  printf '%-14s %8d %8d %8d %8d\n' "$step" $((now_typed - typed)) $((SECONDS - began)) $((now_duties - duties)) $((now_missed - missed))
  typed=$now_typed duties=$now_duties missed=$now_missed
done

chain_verdict
chain_shows "(.fee_recipients | max_by(.last_slot).address) == \"$fees\" and
  ([.fee_recipients[] | .first_slot, .last_slot] | . == sort) and all(.fee_recipients[]; .address | IN(\"$owner\", \"$fees\"))" ||
  { echo "a block has paid the wrong fee recipient" >&2; exit 1; }
done=yes
