#!/bin/bash
# Turns eth-docker's builder settings into Phalanx's, which Compose cannot do. phalanx.yml mounts this script ahead of the binary on the
# container's PATH, so the node and commands such as `phalanx check` see the same settings. A setting in .env.phalanx takes precedence.
set -eu

readonly binary=/usr/bin/phalanx mainnet_gloas_time=1800974423

# eth-docker's other networks have forked already.
is_before_gloas() { [[ $PHALANX_NETWORK == mainnet && $(date +%s) -lt $mainnet_gloas_time ]]; }

# Exports a setting if the binary accepts it. An invalid value is ignored, because it must not stop the node.
try_setting() { # VARIABLE=VALUE ORIGIN
  local said
  if said=$(env -i -C / PHALANX_BEACON_NODE_ENDPOINTS=http://127.0.0.1 "$1" "$binary" config check 2>&1 >/dev/null); then
    export "${1?}"
  else
    said=${said#*configuration: }
    echo "warning: ignoring $2 in .env: ${said%%$'\n'*}" >&2
  fi
}

use_builder_urls() {
  local urls position
  # The value may span several lines.
  IFS=, read -ra urls <<<"${EPBS_BUILDER_URLS//[[:space:]]/}"
  for position in "${!urls[@]}"; do
    [[ -n ${urls[position]} ]] || continue
    try_setting "PHALANX_BUILDER_URLS=${PHALANX_BUILDER_URLS:+$PHALANX_BUILDER_URLS,}${urls[position]}" \
      "entry $((position + 1)) of EPBS_BUILDER_URLS"
  done
}

use_build_factor() {
  local percent=$EPBS_BUILD_FACTOR
  case $percent in
    local) percent=0 ;;
    maxprofit) percent=100 ;;
    always) percent=18446744073709551615 ;;
  esac
  try_setting "PHALANX_BUILDER_BOOST_FACTOR=$percent" EPBS_BUILD_FACTOR
}

# Any value but `true` means off. PHALANX_BUILDER_API arrives with the value of EPBS_BUILDERS.
[[ $MEV_BOOST == true ]] || MEV_BOOST=false
if [[ $MEV_BOOST == true || $PHALANX_BUILDER_API == true ]]; then
  # The node only uses these two from the fork on.
  [[ -z $EPBS_MIN_BID || -n ${PHALANX_BUILDER_MIN_BID:-} ]] || try_setting "PHALANX_BUILDER_MIN_BID=${EPBS_MIN_BID}ETH" EPBS_MIN_BID
  [[ -n ${PHALANX_BUILDER_URLS:-} ]] || use_builder_urls

  if is_before_gloas; then
    # EPBS_BUILDERS is true by default, also for operators who have declined MEV-boost.
    PHALANX_BUILDER_API=$MEV_BOOST
  else
    PHALANX_BUILDER_API=true
    [[ -z $EPBS_BUILD_FACTOR || -n ${PHALANX_BUILDER_BOOST_FACTOR:-} ]] || use_build_factor
  fi
else
  PHALANX_BUILDER_API=false
fi

exec "$binary" "$@"
