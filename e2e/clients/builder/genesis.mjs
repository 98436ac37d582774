// Writes Lodestar's development genesis with a builder's deposit in the queue, and prints the builder's key:
// genesis.mjs CONFIG TIME VALIDATORS OUT
//
// The Gloas fork turns that deposit into a builder, as on the public networks. Its key is the interop key after the validators'.

import { readFileSync, writeFileSync } from "node:fs";
import { nodeUtils } from "@lodestar/beacon-node";
import { chainConfigFromJson, createChainForkConfig } from "@lodestar/config";
import { BUILDER_WITHDRAWAL_PREFIX, DOMAIN_DEPOSIT } from "@lodestar/params";
import { ZERO_HASH, computeDomain, computeSigningRoot, interopSecretKey } from "@lodestar/state-transition";
import { ssz } from "@lodestar/types";
import { FAILSAFE_SCHEMA, load as parseYaml } from "js-yaml";

const STAKE_GWEI = 100e9;
const [configFile, time, validators, out] = process.argv.slice(2);

const config = createChainForkConfig(chainConfigFromJson(parseYaml(readFileSync(configFile, "utf8"), { schema: FAILSAFE_SCHEMA })));
const state = nodeUtils.initDevState(config, Number(validators), { genesisTime: Number(time) });

const key = interopSecretKey(Number(validators));
const withdrawalCredentials = new Uint8Array(32).fill(0xee, 12).fill(BUILDER_WITHDRAWAL_PREFIX, 0, 1);
const message = { pubkey: key.toPublicKey().toBytes(), withdrawalCredentials, amount: STAKE_GWEI };
const root = computeSigningRoot(ssz.phase0.DepositMessage, message, computeDomain(DOMAIN_DEPOSIT, config.GENESIS_FORK_VERSION, ZERO_HASH));
// A deposit stays in the queue until its slot is finalized, so the fork has to come before the first finalization.
state.pendingDeposits.push(ssz.electra.PendingDeposit.toViewDU({ ...message, signature: key.sign(root).toBytes(), slot: 1 }));

writeFileSync(out, state.serialize());
console.log(key.toPublicKey().toHex());
