# shellcheck shell=bash disable=SC2034,SC2154
# The beacon nodes and the solo validators' client of chain.sh. Each client has a function `start_CLIENT SITE`.
solo_fees=0x00000000000000000000000000000000000000cc

# Sets `beacons` from BEACONS. By default there are three sites with Prysm, or else with Lighthouse. Lodestar then takes site 1, and Caplin
# site 2, if their variables are set.
choose_beacons() {
  local usual=lighthouse each
  : "${PRYSM_BEACON:=}" "${LIGHTHOUSE:=}" "${CAPLIN:=}"
  [ -z "$PRYSM_BEACON" ] || usual=prysm
  beacons=("$usual" "$usual" "$usual")
  [ -z "${LODESTAR:-}" ] || beacons[1]=lodestar
  [ -z "$CAPLIN" ] || beacons[2]=caplin
  [ -z "${BEACONS:-}" ] || read -ra beacons <<< "$BEACONS"
  for each in "${beacons[@]}"; do
    case $each in
      lighthouse) : "${LIGHTHOUSE:?set it to the program lighthouse, or PRYSM_BEACON to that of the Prysm beacon node}" ;;
      prysm) : "${PRYSM_BEACON:?set it to the program of the Prysm beacon node}" ;;
      lodestar) : "${LODESTAR:?set it to the command that runs the Lodestar CLI}" ;;
      caplin) : "${CAPLIN:?set it to the program caplin}" ;;
      *) echo "BEACONS: $each is none of: lighthouse prysm lodestar caplin" >&2; exit 2 ;;
    esac
  done
  [[ ${beacons[0]} =~ ^(lighthouse|prysm)$ && ${#beacons[@]} -ge 3 ]] ||
    { echo "BEACONS: name at least three clients, and lighthouse or prysm first" >&2; exit 2; }
}

others_than() { printf '%s\n' "${!site[@]}" | grep -vx "$1"; } # SITE
peer_ids() { local other; for other in $(others_than "$1"); do cat "$chain_dir/site$other/peer-id"; done; } # SITE
peer_addresses() { # SITE PORT
  local other
  for other in $(others_than "$1"); do echo "/ip4/${site[other]}/tcp/$2/p2p/$(cat "$chain_dir/site$other/peer-id")"; done
}
commas() { paste -sd,; }

# Under load the beacon nodes would ban each other, so each trusts its peers or does not score them.
start_lighthouse() { # SITE
  local archive=()
  # With all subnets it aggregates what comes by gossip only if it also imports all attestations.
  # The judge reads old states. The other sites keep the default, as an operator's beacon node does.
  [ "$1" != 0 ] || archive=(--archive)
  start_part beacon "$1" "$LIGHTHOUSE" beacon_node --testnet-dir ../hub --datadir lighthouse "${archive[@]}" \
    --execution-endpoint http://127.0.0.1:8551 --execution-jwt ../hub/jwt --http --http-address "${site[$1]}" --http-port 5052 \
    --listen-address "${site[$1]}" --port 9000 --disable-discovery --disable-upnp --disable-quic --disable-packet-filter \
    --boot-nodes "$(peer_addresses "$1" 9000 | commas)" --trusted-peers "$(peer_ids "$1" | commas)" \
    --subscribe-all-subnets --import-all-attestations --supernode --disable-light-client-server --suggested-fee-recipient $solo_fees
}

start_lodestar() { # SITE
  start_part beacon "$1" "${lodestar[@]}" beacon --preset minimal --network dev --paramsFile "$config" --dataDir lodestar \
    --genesisStateFile ../hub/genesis.ssz --execution.urls http://127.0.0.1:8551 --jwtSecret ../hub/jwt \
    --rest.address "${site[$1]}" --rest.port 5052 --rest.namespace all --rest.swaggerUI false \
    --listenAddress "${site[$1]}" --port 9000 --discv5 false --mdns false --persistNetworkIdentity \
    --subscribeAllSubnets --supernode --disablePeerScoring --disableLightClientServer --suggestedFeeRecipient $solo_fees
}

start_prysm() { # SITE
  local address direct=()
  # A direct peer gets all gossip, whatever its score after an outage. With only three sites, one that Prysm has scored down depends
  # on the third, and is alone when that fails. The port is closed on purpose: Prysm dials such a peer before it is ready for the
  # handshake, and then asks it for no block. `introduce` gives it the true address.
  for address in $(peer_addresses "$1" 1); do direct+=(--peer "$address"); done
  # Its discovery finds nobody, but without it Prysm reports no custody groups, and Lodestar cannot sync from it.
  start_part beacon "$1" "$PRYSM_BEACON" --accept-terms-of-use --disable-monitoring --datadir prysm --sync-from head \
    --chain-config-file "$config" --genesis-state ../hub/genesis.ssz --contract-deployment-block 0 \
    --execution-endpoint http://127.0.0.1:8551 --jwt-secret ../hub/jwt --http-host "${site[$1]}" --http-port 5052 \
    --bootstrap-node= --disable-quic --p2p-local-ip "${site[$1]}" --p2p-host-ip "${site[$1]}" --p2p-tcp-port 9000 \
    --p2p-priv-key p2p-key "${direct[@]}" "${prysm_flags[@]}" \
    --min-sync-peers 1 --minimum-peers-per-subnet 1 --subscribe-all-subnets --supernode --suggested-fee-recipient $solo_fees
}

start_caplin() { # SITE
  start_part beacon "$1" "$CAPLIN" --chain custom --datadir caplin --custom-config "$config" --custom-genesis-state ../hub/genesis.ssz \
    --engine.api --engine.api.host http://127.0.0.1 --engine.api.jwtsecret ../hub/jwt \
    --beacon.api beacon,builder,config,debug,events,node,validator --beacon.api.addr "${site[$1]}" --beacon.api.port 5052 \
    --discovery.addr "${site[$1]}" --sentinel.tcp.port 9000 --sentinel.quic.disable --local-discovery \
    --sentinel.staticpeers "$(peer_addresses "$1" 9000 | commas)" --caplin.subscribe-all-topics
}

start_solo_prysm() {
  start_part solo 0 "$PRYSM" --accept-terms-of-use --disable-monitoring --datadir solo --chain-config-file "$config" \
    --interop-num-validators "$solo" --suggested-fee-recipient $solo_fees
}

start_solo_lighthouse() {
  "$python" -B "$e2e/lib/real/interop.py" "$solo" "$dir/site0/solo-keys"
  python3 -B "$e2e/lib/keystores.py" "$dir/site0/solo-keys" "$dir/site0/solo"
  start_part solo 0 "$LIGHTHOUSE" validator_client --testnet-dir ../hub --validators-dir solo/keystores --secrets-dir solo/secrets \
    --init-slashing-protection --beacon-nodes "$judging" --suggested-fee-recipient $solo_fees
}
