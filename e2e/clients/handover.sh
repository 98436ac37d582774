#!/usr/bin/env bash
# A node whose directory changes hands, for charon.sh. Charon runs in it first, Phalanx after the first restart, Charon again
# after the second, and so on. Both get the variables of Charon's compose file, and Phalanx one flag.
#   handover.sh CHARON PHALANX DIR BEACON-NODE VALIDATOR-API MONITORING P2P RELAY
set -euo pipefail
charon=$1 phalanx=$2 node=$3
export CHARON_BEACON_NODE_ENDPOINTS=$4 CHARON_VALIDATOR_API_ADDRESS=$5 CHARON_MONITORING_ADDRESS=$6 \
  CHARON_P2P_TCP_ADDRESS=$7 CHARON_P2P_RELAYS=$8 CHARON_BEACON_NODE_TIMEOUT=3s CHARON_BEACON_NODE_SUBMIT_TIMEOUT=4s \
  CHARON_BEACON_NODE_HEADERS='' CHARON_FALLBACK_BEACON_NODE_ENDPOINTS='' CHARON_LOG_LEVEL=info CHARON_LOG_FORMAT=console \
  CHARON_P2P_EXTERNAL_HOSTNAME='' CHARON_BUILDER_API=false CHARON_FEATURE_SET_ENABLE='' CHARON_LOKI_ADDRESSES='' \
  CHARON_LOKI_SERVICE=charon CHARON_NICKNAME='' CHARON_EXECUTION_CLIENT_RPC_ENDPOINT=''
unset PHALANX_CONFIG_FILE

home=$node/home
if [ ! -e "$home" ]; then
  mkdir "$home"
  ln -s "$node" "$home/.charon"
  # Charon's directories have no such file.
  rm -f "$node/signing-history.json"
fi
cd "$home"
echo started >> starts
if [ $(($(wc -l < starts) % 2)) = 1 ]; then
  exec "$charon" run
fi
exec "$phalanx" run --after-charon
