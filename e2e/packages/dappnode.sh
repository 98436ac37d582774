#!/usr/bin/env bash
# Takes four copies of the DAppNode package from creation to exit, using only what its owner has: settings, log, files and dashboard.
# Each copy runs through the package's entry point, without Docker. Needs root, jq and curl. See e2e/README.md.
set -euo pipefail
project=$(realpath "$(dirname "$(realpath "$0")")/../..")
program=$(realpath "${PHALANX:-$project/target/release/phalanx}")
slot_ms=${SLOT_MS:-6000}

# All traffic stays in a network that has only loopback.
if [ -n "$(ip -o address show scope global)" ]; then
  exec unshare --net bash -c 'ip link set lo up && exec bash "$@"' bash "$0"
fi

owners=(0 1 2 3)
address=0x1111111111111111111111111111111111111111
chain=127.0.0.1:4652
dir=$(mktemp -d)
chmod 755 "$dir"

clean_up() {
  local status=$?
  for owner in "${owners[@]}"; do
    stop "$owner"
    [ $status = 0 ] || tail -v -n 25 "$dir/$owner/log" >&2
  done
  kill "$chain_pid"
  rm -rf "$dir"
}

fail() { echo "FAILED: $*" >&2 && exit 1; }

wait_until() { # SLOTS COMMAND…
  local end=$((SECONDS + 60 + $1 * slot_ms / 1000))
  until "${@:2}" >/dev/null 2>&1; do
    [ $SECONDS -lt $end ] || fail "timed out waiting for: ${*:2}"
    sleep 1
  done
}

# What DAppNode does

install_package() { # OWNER
  local home=$dir/$1
  mkdir -p "$home/volume" "$home/settings"
  for script in start run-command; do
    sed -e "s,/var/lib/phalanx,$home/volume," -e "s,/usr/lib/phalanx/dappnode-,$home/," "$project/packaging/dappnode/$script" >"$home/$script"
  done

  while IFS='=' read -r name value; do
    set_field "$1" "$name" "$value"
  done < <(sed -n 's/^      \([A-Z_0-9]*\): "\(.*\)"$/\1=\2/p' "$project/packaging/dappnode/docker-compose.yml")

  # Four packages share this machine and a rehearsal chain.
  set_field "$1" PHALANX_BEACON_NODE_ENDPOINTS "http://$chain"
  set_field "$1" PHALANX_MONITORING_ADDRESS "127.0.0.1:362$1"
  set_field "$1" PHALANX_NICKNAME "owner-$1"
  set_field "$1" EXTRA_OPTS "--p2p-tcp-address 127.0.0.1:361$1 --validator-api-address 127.0.0.1:360$1 --p2p-port-mapping false"
}

set_field() { printf %s "$3" >"$dir/$1/settings/$2"; } # OWNER NAME VALUE

# Runs the container as `restart: unless-stopped` does. A new container has an empty log.
start() { # OWNER
  local home=$dir/$1 variables=("PATH=$dir/bin:/usr/bin:/bin" PHALANX_NETWORK=rehearsal PHALANX_INSECURE_KEYS=true)
  for file in "$home"/settings/*; do variables+=("${file##*/}=$(cat "$file")"); done

  cd "$home/volume"
  # The background job opens the log too late: the caller could still read the last container's.
  : >"$home/log"
  # shellcheck disable=SC2016
  env "${variables[@]}" setsid sh -c 'trap "stopped=1" TERM; until [ "$stopped" ]; do sh "$0" up invitation.txt; sleep 1; done' "$home/start" \
    >"$home/log" 2>&1 </dev/null &
  echo $! >"$home/pid"
}

stop() { # OWNER
  [ -e "$dir/$1/pid" ] || return 0
  local pid
  pid=$(cat "$dir/$1/pid")
  kill -- "-$pid" || true
  wait "$pid" || true
  rm "$dir/$1/pid"
}

restart() { stop "$1" && start "$1"; }

# Saving the Config tab restarts the package.
configure() { set_field "$@" && restart "$1"; } # OWNER NAME VALUE

# What an owner sees

log_has() { grep -qE "$2" "$dir/$1/log"; }
dashboard() { curl -sf "http://127.0.0.1:362$1/status.json" | jq -er "$2"; }
download() { cat "$dir/$1/volume/$2"; }

all_can_sign() { for owner in "${owners[@]}"; do wait_until 40 dashboard "$owner" '.verdict.margin.able == 4'; done; }

run_command() { # OWNER TEXT
  configure "$1" COMMAND "$2"
  wait_until 30 log_has "$1" 'The command has finished|THE COMMAND FAILED'
}

# The first owner suggests, and so many others approve, each when the cluster can spare its restart.
agree_on() { # APPROVERS TEXT
  local hash
  all_can_sign
  run_command 0 "$2"
  log_has 0 'The command has finished' || fail "$2"

  for owner in "${owners[@]:1:$1}"; do
    wait_until 10 dashboard "$owner" '.changes[] | select(.waits_for_me)'
    hash=$(dashboard "$owner" '.changes[] | select(.waits_for_me) | .hash')
    configure "$owner" SUGGESTION_ANSWER "approve $hash"
    wait_until 10 log_has "$owner" 'You have approved'
  done
}

create() {
  set_field 0 NEW_WITHDRAWAL_ADDRESS $address
  set_field 0 NEW_FEE_RECIPIENT $address
  set_field 0 NEW_VALIDATORS 2
  start 0
  wait_until 10 log_has 0 PHALANX1

  for owner in 1 2 3; do
    grep -oE 'PHALANX1[A-Z0-9]+' "$dir/0/log" | sed -n "${owner}p" >"$dir/$owner/volume/invitation.txt"
    start "$owner"
  done

  local code='([0-9]{5} ){4}[0-9]{5}' codes=()
  for owner in "${owners[@]}"; do
    wait_until 20 log_has "$owner" "$code"
    codes+=("$(grep -m 1 -oE "$code" "$dir/$owner/log")")
    [ "${codes[owner]}" = "${codes[0]}" ] || fail "the verification codes differ"
  done

  for owner in "${owners[@]}"; do configure "$owner" PHALANX_ACCEPT_TERMS "${codes[owner]}"; done
  all_can_sign
}

back_up() { # NAME
  for owner in "${owners[@]}"; do
    set_field "$owner" BACKUP_PASSPHRASE "a passphrase of owner $owner"
    configure "$owner" BACKUP_NAME "$1"
    wait_until 10 log_has "$owner" 'Download it'
    download "$owner" "backups/$1.tar.age" >"$dir/$owner/backup"
    wait_until 10 dashboard "$owner" '.backup_due == null'
  done
}

deposit() {
  all_can_sign
  wait_until 20 dashboard 0 'all(.peers[]; .has_backup)'
  run_command 0 "phalanx deposit check"
  log_has 0 'deposit-data' || fail "\`deposit check\` names no deposit file"

  download 0 .charon/deposit-data.json >"$dir/deposits.json"
  "$program" rehearsal deposit "$dir/deposits.json" --address $chain >/dev/null
  wait_until 60 dashboard 0 '.verdict.is_earning'
}

list_builders() {
  agree_on 2 "suggest builders https://builder.example"
  wait_until 20 dashboard 0 'any(.changes[]; .kind == "builders" and .is_closed and (.state | test("completed")))'
}

reshare() {
  local before
  before=$(dashboard 0 '.peers[0].lock_hash')
  agree_on 3 "suggest new-shares"
  for owner in "${owners[@]}"; do
    wait_until 120 dashboard "$owner" "all(.peers[]; .lock_hash != null and .lock_hash != \"$before\") and .verdict.is_earning"
  done

  # The fields are still filled.
  restart 0
  all_can_sign
  sleep 30
  ! log_has 0 'Running: phalanx' || fail "a restart has repeated the suggestion"
}

exit_one_validator() {
  local index
  index=$(dashboard 0 '.validators[0].index')
  run_command 0 "suggest exit --all"
  log_has 0 'Specify the validators' || fail "an exit of unnamed validators was accepted"

  agree_on 2 "suggest exit --validators $index"
  wait_until 40 dashboard 3 '(.validators[0].status | test("exit|withdrawal")) and .validators[1].status == "active_ongoing"'
}

# The fields still ask for a suggestion, and another owner's for an approval.
restore_on_new_volumes() {
  for owner in 0 1; do
    stop $owner
    mv "$dir/$owner/volume" "$dir/$owner/lost"
    mkdir -p "$dir/$owner/volume/backups"
    cp "$dir/$owner/backup" "$dir/$owner/volume/backups/upload.tar.age"

    for _ in 1 2; do
      restart $owner
      wait_until 20 dashboard $owner .peers
      sleep 30
      ! log_has $owner 'Running: phalanx|You have approved|NOT RECORDED' || fail "the restore has replayed a field"
    done
  done
}

install -D "$program" "$dir/bin/phalanx"
"$program" rehearsal chain --address $chain --slot-ms "$slot_ms" >"$dir/chain.log" 2>&1 &
chain_pid=$!
trap clean_up EXIT
wait_until 0 curl -sf "http://$chain/eth/v1/beacon/genesis"
for owner in "${owners[@]}"; do install_package "$owner"; done

for step in create "back_up first" deposit list_builders reshare "back_up second" exit_one_validator restore_on_new_volumes; do
  $step
  echo "ok: $step"
done
