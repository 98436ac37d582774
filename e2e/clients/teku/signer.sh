# shellcheck shell=bash disable=SC2154
# The plan `signer` of teku.sh. Node 2 has Web3Signer, and the others sign by themselves.
: "${web3signer:?set WEB3SIGNER to the program web3signer}"
migrations=$(dirname "$(realpath "$web3signer")")/../migrations/postgresql
postgres=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)
signer=http://$(at 52)

sql() { psql --host 127.0.0.1 --port $((port + 53)) --username postgres --no-psqlrc --quiet --tuples-only --no-align --set ON_ERROR_STOP=1 "$@"; }
start_database() {
  local as_owner=() file
  mkdir "$dir/database"
  # PostgreSQL refuses to run as root.
  if [ "$(id -u)" = 0 ]; then
    as_owner=(setpriv --reuid postgres --regid postgres --clear-groups)
    chown postgres "$dir/database"
    if [ -z "${DIR:-}" ]; then chmod o+x "$dir/.."; fi
  fi
  "${as_owner[@]}" "$postgres/initdb" --pgdata "$dir/database" --username postgres --auth trust --no-sync > "$dir/logs/database.log" 2>&1
  start database "${as_owner[@]}" "$postgres/postgres" -D "$dir/database" -h 127.0.0.1 -p $((port + 53)) -k ''
  "$postgres/pg_isready" --quiet --host 127.0.0.1 --port $((port + 53)) || sleep 5
  for file in "$migrations"/V*.sql; do sql --file "$file" >> "$dir/logs/database.log" 2>&1; done
}
start_signer() {
  start signer "$web3signer" --http-listen-host 127.0.0.1 --http-listen-port $((port + 52)) --http-host-allowlist=127.0.0.1 \
    --key-store-path "$dir/signer" eth2 --network "$config" --key-manager-api-enabled=true \
    --keystores-path "$dir/keystores" --keystores-passwords-path "$dir/keystores" \
    --slashing-protection-db-url "jdbc:postgresql://$(at 53)/postgres" --slashing-protection-db-username postgres
  signer_process=$!
}

node_flags() { # NODE
  if [ "$1" = 2 ]; then
    # The node imports the keystores that the signer lacks.
    printf '%s\n' --validator-keys-dir= --web3signer-url "$signer" --switch-keymanager-address "$signer"
  else
    printf '%s\n' --validator-keys-dir "$(directory_of "$1")/validator_keys"
  fi
}
prepare_client() { # NODE
  local keystores keystore
  if [ "$1" != 2 ]; then return; fi
  mkdir "$dir/signer" "$dir/keystores"
  # An imported keystore is strongly encrypted, and costs the signer most of a second at each start. So only eight are left to import.
  keystores=("$(directory_of 2)"/validator_keys/keystore-*.json)
  for keystore in "${keystores[@]:8}"; do cp "$keystore" "${keystore%.json}.txt" "$dir/keystores"; done
  start_database
  start_signer
  wait_for "$signer/upcheck"
}
start_client() { :; }

course() {
  at_slot 8 "the signer is killed"
  kill -9 "$signer_process"
  wait "$signer_process" 2>/dev/null || true
  at_slot 10 "the signer starts again"
  start_signer

  at_slot 13 "the database stalls for two slots"
  sql --command "BEGIN; LOCK TABLE signed_attestations, signed_blocks; SELECT pg_sleep($((2 * slot))); COMMIT" > /dev/null

  at_slot 17 "node 3 is killed, so every duty needs the signer"
  kill_node 3
  at_slot 20 "the signer reloads its keys"
  curl --silent --show-error --fail --request POST "$signer/reload" >> "$dir/logs/commands.log"

  until_slot 34
  type_in 2 check > "$dir/logs/check-2.log" 2>&1 || true
  type_in 2 status > "$dir/logs/status-2.log" 2>&1 || true
  echo "the database has $(sql --command 'SELECT count(*) FROM validators') keys," \
    "$(sql --command 'SELECT count(*) FROM signed_attestations') attestations and $(sql --command 'SELECT count(*) FROM signed_blocks') blocks"
  judge 3
}
