"""The mock network's configuration and clock. The network is Hoodi at Fulu, because mainnet rejects weak test keystores."""

import time

GENESIS_TIME = 1742213400
GENESIS_ROOT = "0x212f13fc4df078b6cb7db228f1c8307566dcecf900867401a92023d7ba99cb5f"
SLOT_SECONDS = 12
EPOCH_SLOTS = 32

# A million validators make 64 committees of 490 in each slot.
COMMITTEES = 64
COMMITTEE_SIZE = 490
AGGREGATORS_PER_COMMITTEE = 16

GWEI_PER_ETH = 10**9
WITHDRAWAL_ADDRESS = "0x" + "11" * 20

FORK_EPOCHS = {"GENESIS": 0, "ALTAIR": 0, "BELLATRIX": 0, "CAPELLA": 0, "DENEB": 0, "ELECTRA": 2048, "FULU": 50688}
FORK_VERSIONS = {fork: f"0x{number}0000910" for number, fork in enumerate(FORK_EPOCHS, 1)}

# A domain's position is its type.
DOMAINS = [
    "BEACON_PROPOSER",
    "BEACON_ATTESTER",
    "RANDAO",
    "DEPOSIT",
    "VOLUNTARY_EXIT",
    "SELECTION_PROOF",
    "AGGREGATE_AND_PROOF",
    "SYNC_COMMITTEE",
    "SYNC_COMMITTEE_SELECTION_PROOF",
    "CONTRIBUTION_AND_PROOF",
    "BLS_TO_EXECUTION_CHANGE",
]

SPEC: dict[str, int | str] = {
    "PRESET_BASE": "mainnet",
    "CONFIG_NAME": "hoodi",
    "SLOTS_PER_EPOCH": EPOCH_SLOTS,
    "SECONDS_PER_SLOT": SLOT_SECONDS,
    "SLOT_DURATION_MS": SLOT_SECONDS * 1000,
    "DEPOSIT_CHAIN_ID": 560048,
    "SHARD_COMMITTEE_PERIOD": 256,
    "EPOCHS_PER_SYNC_COMMITTEE_PERIOD": 256,
    "SYNC_COMMITTEE_SIZE": 512,
    "SYNC_COMMITTEE_SUBNET_COUNT": 4,
    "MAX_COMMITTEES_PER_SLOT": COMMITTEES,
    "MAX_VALIDATORS_PER_COMMITTEE": 2048,
    "MAX_WITHDRAWALS_PER_PAYLOAD": 16,
    "TARGET_AGGREGATORS_PER_COMMITTEE": AGGREGATORS_PER_COMMITTEE,
    "TARGET_AGGREGATORS_PER_SYNC_SUBCOMMITTEE": 16,
    "MIN_PER_EPOCH_CHURN_LIMIT_ELECTRA": 128 * GWEI_PER_ETH,
    "CHURN_LIMIT_QUOTIENT": 65536,
    "MAX_PER_EPOCH_ACTIVATION_EXIT_CHURN_LIMIT": 256 * GWEI_PER_ETH,
    "MAX_PENDING_DEPOSITS_PER_EPOCH": 16,
    "MAX_SEED_LOOKAHEAD": 4,
    "MIN_VALIDATOR_WITHDRAWABILITY_DELAY": 256,
    "MIN_ACTIVATION_BALANCE": 32 * GWEI_PER_ETH,
    "MAX_VALIDATORS_PER_WITHDRAWALS_SWEEP": 16384,
    "EFFECTIVE_BALANCE_INCREMENT": GWEI_PER_ETH,
    "DOMAIN_APPLICATION_BUILDER": "0x00000001",
    **{f"DOMAIN_{name}": f"0x{number:02x}000000" for number, name in enumerate(DOMAINS)},
    **{f"{fork}_FORK_VERSION": version for fork, version in FORK_VERSIONS.items()},
    **{f"{fork}_FORK_EPOCH": epoch for fork, epoch in FORK_EPOCHS.items() if fork != "GENESIS"},
    # Padding: a real response has 7.5 kB.
    **{f"SOME_FURTHER_CONSTANT_{number:03}": 10**9 for number in range(140)},
}


def now() -> float:
    """The time since genesis, in slots."""
    return (time.time() - GENESIS_TIME) / SLOT_SECONDS


def seconds_until(slot: float) -> float:
    return max(0, (slot - now()) * SLOT_SECONDS)
