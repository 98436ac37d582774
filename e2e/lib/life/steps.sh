# shellcheck shell=bash disable=SC2034,SC2154
# The steps of a cluster's life, for every way to run a node. `live` takes them, and fails if the chain has seen a missed duty or
# anything slashable. The script sets `all_steps`, and has `step_set-up` and the functions that its steps need:
#   command_line MACHINE ARGUMENT…   prints the shell's line for a command of phalanx beside the node
#   upgrade, back_up, lose, restore MACHINE; the backup is backup.age in the machine's directory, under $dir/passphrase
# The node's directory is visible as .charon in the machine's directory.
read -ra steps <<< "${STEPS:-$all_steps}"
for step in "${steps[@]}"; do
  [[ " $all_steps " = *" $step "* ]] || { echo "STEPS: $step is none of: $all_steps" >&2; exit 2; }
done
command -v jq >/dev/null || { echo "install jq" >&2; exit 2; }

fees=$owner
# On the real chain they compete with the solo validators for blocks.
validators=${site:+8}
validators=${validators:-2}
# The machines of the operators 0 to 3.
cluster=(0 1 2 3)
echo "the passphrase of a backup in a test" >"$dir/passphrase"

# What the script does to look on is not counted: a person sees it in the terminal.
count() { echo "machine $1: ${*:2}" | cut -c 1-200 >>"$dir/typed"; }
look() { (on "$1" bash -c "$(command_line "$@")") </dev/null; } # MACHINE ARGUMENT…
type_line() { # MACHINE LINE
  count "$@"
  (on "$1" bash -ec "$2") >>"$dir/$1/said" 2>&1 </dev/null ||
    { echo "machine $1 has failed at: $2" >&2; tail -n 5 "$dir/$1/said" >&2; exit 1; }
}
type_in() { type_line "$1" "$(command_line "$@")"; } # MACHINE ARGUMENT…
# A line in a terminal of its own, whose screen is the file LOG. The function TYPIST gets that file, and prints the keys.
at_terminal() { # MACHINE LOG TYPIST LINE
  count "$1" "$4"
  : >"$dir/$1/$2"
  "$3" "$dir/$1/$2" | on "$1" env SHELL=/bin/bash script --quiet --return --flush --command "$4" /dev/null >>"$dir/$1/$2" 2>&1 &
}
until_shown() { until grep -qsF -e "$2" "$1"; do sleep 0.2; done; } # FILE WORDS
confirms_the_number() {
  until [ -e "$dir/compared" ]; do sleep 0.2; done
  until_shown "$1" 'Type "yes"'
  echo yes
}
types_passphrase() {
  local question
  for question in "New passphrase" "Repeat the passphrase"; do until_shown "$1" "$question" && cat "$dir/passphrase"; done
}
finish_terminal() { wait $! || { tail -n 5 "$dir/$1/$2" >&2; exit 1; }; } # MACHINE LOG
in_terminal() { at_terminal "$1" "$2" confirms_the_number "$(command_line "$1" "${@:3}")"; } # MACHINE LOG ARGUMENT…
number_in() { grep -Eos '([0-9]{5} ){4}[0-9]{5}' "$1" | sed -n 1p; }

has_come() { [ "$(present_slot)" -ge "$1" ]; }
let_pass() { wait_for $((($1 + 2) * epoch)) "the chain going on" has_come $(($(present_slot) + epoch_slots * $1)); }
all_are_able() { for i in "${cluster[@]}"; do wait_for_able_nodes "$i"; done; }
all_are_active() { wait_for_validators "$validators"; active_since=$(present_slot); }
a_block_pays() {
  wait_for_chain 30 "a block that pays $fees" \
    "any(.fee_recipients[]; .address == \"$fees\" and .last_slot > $(present_slot))"
}
lock_of() { jq --raw-output .lock_hash "$dir/$1/.charon/cluster-lock.json" 2>/dev/null; }
has_other_lock() { local hash; hash=$(lock_of "$1") && [ "$hash" != "$2" ]; }

# Operator 0 suggests, and the next operators approve.
agree() { # APPROVERS ARGUMENT…
  type_in "${cluster[0]}" suggest "${@:2}" --yes
  local id
  id=$(look "${cluster[0]}" changes --json | jq --raw-output '.[] | select(.state == "open") | .id')
  for i in "${cluster[@]:1:$1}"; do type_in "$i" approve "$id" --yes; done
}

step_fee-recipient() {
  fees=0x2222222222222222222222222222222222222222
  agree 2 fee-recipient "$fees"
  a_block_pays
}

change_the_lock() { # ARGUMENT…
  local before
  before=$(lock_of "${cluster[0]}")
  agree 3 "$@"
  for i in "${cluster[@]}"; do wait_for $((30 * epoch)) "machine $i with the new lock" has_other_lock "$i" "$before"; done
  all_are_able
}

# All nodes restart for the first slot of new key shares, and slots are short here. That slot is a planned outage (decision 19).
planned=null
step_new-shares() {
  change_the_lock new-shares
  planned=$((($(cat "$dir/${cluster[0]}"/.charon/former-locks/*/last-epoch) + 1) * epoch_slots))
  echo "slot $planned is the first of the new key shares"
}

step_validators() {
  local file
  validators=$((validators + 1))
  change_the_lock validators 1
  file=$(look "${cluster[0]}" deposit check --without-backups | grep -o '\.charon/[^ ]*deposit-data\.json' | sed -n 1p)
  pay "$dir/${cluster[0]}/$file" >/dev/null
  all_are_active
}

step_restore() {
  local i=${cluster[2]}
  back_up "$i"
  # The node signs more than its backup knows of.
  let_pass 1
  lose "$i"
  let_pass 1
  restore "$i"
  all_are_able
}

step_upgrade() {
  local i
  for i in "${cluster[@]}"; do in_its_turn "$i" upgrade "$i"; done
  all_are_able
}
# The manual has the next operator wait until this node is ready, and for an epoch.
in_its_turn() { # MACHINE COMMAND…
  "${@:2}"
  wait_for $((10 * epoch)) "machine $1 ready" is_ready "$1"
  let_pass 1
}
is_ready() { node_shows "$1" status .verdict.is_working; }

# The owner's wallet sends what the command prints.
transact() { # ARGUMENT…
  count "${cluster[0]}" phalanx validators "$@"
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

live() {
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

  chain_verdict || chain_shows ".slashable == 0 and .duties.missed > 0 and .duties.missed == (.misses | map(select(.slot | IN([$planned] | flatten[]))) | length)"
  chain_shows "(.fee_recipients | max_by(.last_slot).address) == \"$fees\" and
    ([.fee_recipients[] | .first_slot, .last_slot] | . == sort) and all(.fee_recipients[]; .address | IN(\"$owner\", \"$fees\"))" ||
    { echo "a block has paid the wrong fee recipient" >&2; exit 1; }
  done=yes
}
