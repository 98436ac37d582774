"""Makes the two halves of a genesis at Fulu, and prints them.

genesis.py execution DEVELOPER_GENESIS HOODI_GENESIS TIME [GLOAS_TIME]
    geth's genesis, with the system contracts of the first file, the deposit contract of the second, and the wallets' money
genesis.py consensus BLOCK_RLP PRESET VERSION_ENDING VALIDATORS [DEPOSIT_FILE]
    the beacon state on that block, with interop validators and then those of the file, by the executable specification
"""

import hashlib
import json
import sys
from importlib import import_module
from pathlib import Path
from typing import Any

import rlp
from eth_utils import keccak
from interop import public_key
from wallet import WALLETS, address_of, from_hex


def execution(developer: Any, hoodi: Any, time: int, gloas_time: int | None) -> Any:
    config = {name: value for name, value in hoodi["config"].items() if not name.endswith("Time")}
    config |= {"chainId": 1337} | {
        f"{fork}Time": 0 for fork in ("shanghai", "cancun", "prague", "osaka", "bpo1", "bpo2")
    }
    if gloas_time is not None:
        config["amsterdamTime"] = gloas_time
    deposit_contract = config["depositContractAddress"].removeprefix("0x")
    accounts = {address: account for address, account in developer["alloc"].items() if "code" in account}
    accounts[deposit_contract] = hoodi["alloc"][deposit_contract]
    accounts |= {address_of(number): {"balance": hex(10**24)} for number in range(WALLETS)}
    numbers = {"timestamp": time, "gasLimit": 60_000_000, "difficulty": 0, "baseFeePerGas": 10**9}
    return {"config": config, "alloc": accounts} | {name: hex(number) for name, number in numbers.items()}


def payload_header(spec: Any, header: list[bytes]) -> Any:
    """The fields of an execution block's header are in the order of the Yellow Paper."""
    return spec.ExecutionPayloadHeader(
        block_hash=keccak(rlp.encode(header)),
        state_root=header[3],
        receipts_root=header[5],
        gas_limit=int.from_bytes(header[9]),
        timestamp=int.from_bytes(header[11]),
        base_fee_per_gas=int.from_bytes(header[15]),
        transactions_root=spec.hash_tree_root(spec.ExecutionPayload().transactions),
        withdrawals_root=spec.hash_tree_root(spec.ExecutionPayload().withdrawals),
    )


def empty_deposit_root(depth: int) -> bytes:
    """The last round mixes in the number of deposits."""
    root = bytes(32)
    for _ in range(depth):
        root = hashlib.sha256(root + root).digest()
    return hashlib.sha256(root + bytes(32)).digest()


def consensus(header: list[bytes], preset: str, ending: str, count: int, deposits: list[Any]) -> bytes:
    spec = import_module(f"eth_consensus_specs.fulu.{preset}")
    payload, stake = payload_header(spec, header), spec.MIN_ACTIVATION_BALANCE
    stakers = [(key, b"\0" + hashlib.sha256(key).digest()[1:]) for key in map(public_key, range(count))]
    stakers += [(from_hex(each["pubkey"]), from_hex(each["withdrawal_credentials"])) for each in deposits]
    validators = [
        spec.Validator(
            pubkey=key,
            withdrawal_credentials=credentials,
            effective_balance=stake,
            exit_epoch=spec.FAR_FUTURE_EPOCH,
            withdrawable_epoch=spec.FAR_FUTURE_EPOCH,
        )
        for key, credentials in stakers
    ]
    state = spec.BeaconState(
        genesis_time=payload.timestamp,
        validators=spec.Validators(data=validators),
        balances=spec.Balances(data=[stake] * len(validators)),
        fork=spec.Fork(previous_version=bytes.fromhex(f"05{ending}"), current_version=bytes.fromhex(f"06{ending}")),
        eth1_data=spec.Eth1Data(
            deposit_root=empty_deposit_root(spec.DEPOSIT_CONTRACT_TREE_DEPTH), block_hash=payload.block_hash
        ),
        latest_block_header=spec.BeaconBlockHeader(body_root=spec.hash_tree_root(spec.BeaconBlockBody())),
        randao_mixes=spec.RandaoMixes(data=[bytes(payload.block_hash)] * spec.EPOCHS_PER_HISTORICAL_VECTOR),
        latest_execution_payload_header=payload,
    )
    for _ in validators:
        state.previous_epoch_participation.append(spec.ParticipationFlags(0))
        state.current_epoch_participation.append(spec.ParticipationFlags(0))
        state.inactivity_scores.append(spec.Uint64(0))
    state.genesis_validators_root = spec.hash_tree_root(state.validators)
    state.current_sync_committee = spec.get_next_sync_committee(state)
    state.next_sync_committee = state.current_sync_committee
    proposers = [index for epoch in (0, 1) for index in spec.get_beacon_proposer_indices(state, spec.Epoch(epoch))]
    state.proposer_lookahead = type(state.proposer_lookahead)(data=proposers)
    return bytes(import_module("eth_consensus_specs.utils.ssz.ssz_impl").serialize(state))


match sys.argv[1:]:
    case ["execution", developer, hoodi, time, *gloas]:
        developer_genesis, hoodi_genesis = (json.loads(Path(file).read_text()) for file in (developer, hoodi))
        print(json.dumps(execution(developer_genesis, hoodi_genesis, int(time), int(gloas[0]) if gloas else None)))
    case ["consensus", block, preset, ending, count, *files]:
        deposits = [each for file in files for each in json.loads(Path(file).read_text())]
        header = rlp.decode(Path(block).read_bytes())[0]
        sys.stdout.buffer.write(consensus(header, preset, ending, int(count), deposits))
    case _:
        sys.exit(__doc__)
