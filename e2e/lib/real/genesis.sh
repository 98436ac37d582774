# shellcheck shell=bash disable=SC2034,SC2154
# The genesis of a chain of real clients that begins at Fulu, for chain.sh and cluster.sh. It uses their `slot` and `genesis`.
# GLOAS is the epoch of that fork, if the chain has it. The validators of the deposit file `first_deposits` are active from the start.
python=$(dirname "$e2e")/target/wallet/bin/python
# A fork's version is its number and this ending. Prysm refuses those of a public network under another name.
if [ "${preset:=minimal}" = minimal ]; then epoch_slots=8 ending=000001; else epoch_slots=32 ending=0000aa; fi
# The flags that name the chain for Phalanx.
network=(--testnet-name real --testnet-fork-version "0x00$ending" --testnet-capella-hard-fork "0x03$ending" --testnet-chain-id 1337)

install_wallet() {
  "$e2e/../.ci/venv" "${python%/bin/python}" eth-account ckzg py-ecc eth-consensus-specs
}

# Short waits and a high churn let a life fit into an hour. Mainnet's blob limit holds from the start: each raise has its own gossip
# topics, and Lighthouse ignores a peer that subscribes to those of three at once.
chain_config() { # EPOCHS_BEFORE_AN_EXIT
  local fork number=0
  printf '%s\n' "PRESET_BASE: '$preset'" "CONFIG_NAME: '${preset/mainnet/real}'" 'DEPOSIT_CHAIN_ID: 1337' 'DEPOSIT_NETWORK_ID: 1337' \
    'TERMINAL_TOTAL_DIFFICULTY: 0' "SECONDS_PER_SLOT: $slot" "SLOT_DURATION_MS: $((slot * 1000))" \
    "SHARD_COMMITTEE_PERIOD: $1" 'MIN_VALIDATOR_WITHDRAWABILITY_DELAY: 2' \
    'MIN_PER_EPOCH_CHURN_LIMIT_ELECTRA: 2560000000000' 'MAX_PER_EPOCH_ACTIVATION_EXIT_CHURN_LIMIT: 2048000000000'
  # Lighthouse has no defaults for these, or takes those of mainnet where the other clients take the preset's.
  printf '%s\n' 'DEPOSIT_CONTRACT_ADDRESS: 0x00000000219ab540356cBB839Cbe05303d7705Fa' 'MIN_GENESIS_ACTIVE_VALIDATOR_COUNT: 1' \
    "MIN_GENESIS_TIME: $genesis" 'GENESIS_DELAY: 0' 'SECONDS_PER_ETH1_BLOCK: 14' 'ETH1_FOLLOW_DISTANCE: 16' 'INACTIVITY_SCORE_BIAS: 4' \
    'INACTIVITY_SCORE_RECOVERY_RATE: 16' 'EJECTION_BALANCE: 16000000000' 'MIN_PER_EPOCH_CHURN_LIMIT: 2' 'CHURN_LIMIT_QUOTIENT: 32' \
    'PROPOSER_SCORE_BOOST: 40'
  [ -z "${GLOAS:-}" ] || printf '%s\n' "GLOAS_FORK_EPOCH: $GLOAS" 'CHURN_LIMIT_QUOTIENT_GLOAS: 16' 'CONSOLIDATION_CHURN_LIMIT_QUOTIENT: 4' \
    'MAX_PER_EPOCH_ACTIVATION_CHURN_LIMIT_GLOAS: 2048000000000' 'MIN_BUILDER_WITHDRAWABILITY_DELAY: 2'
  for fork in GENESIS ALTAIR BELLATRIX CAPELLA DENEB ELECTRA FULU GLOAS; do echo "${fork}_FORK_VERSION: 0x0$((number++))$ending"; done
  printf '%s_FORK_EPOCH: 0\n' ALTAIR BELLATRIX CAPELLA DENEB ELECTRA FULU
  printf '%s\n' BLOB_SCHEDULE: '  - EPOCH: 0' '    MAX_BLOBS_PER_BLOCK: 21'
}

# Writes genesis.ssz, genesis.json and jwt beside the directory's config.yaml, and prepares the directories of geth.
make_genesis() ( # DIRECTORY VALIDATORS GETH_DIRECTORY…
  cd "$1" || exit
  "$GETH" --dev dumpgenesis >developer.json
  "$GETH" --hoodi dumpgenesis >hoodi.json
  "$python" -B "$e2e/lib/real/genesis.py" execution developer.json hoodi.json "$genesis" \
    ${GLOAS:+$((genesis + GLOAS * epoch_slots * slot))} >genesis.json
  for each in "${@:3}"; do "$GETH" init --datadir "$each" --state.scheme hash genesis.json; done
  "$GETH" export --datadir "$3" --state.scheme hash --cache 128 block.rlp 0 0
  "$python" -B "$e2e/lib/real/genesis.py" consensus block.rlp "$preset" "$ending" "$2" ${first_deposits:+"$first_deposits"} >genesis.ssz
  od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >jwt
)

# As an archive geth writes each state at once, and so has little to do again after a kill.
geth_flags=(--networkid 1337 --syncmode full --state.scheme hash --gcmode archive --cache 128 --nodiscover --ipcdisable --http)
