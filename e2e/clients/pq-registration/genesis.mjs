// Writes Lodestar's development genesis with one withdrawal address for all validators: genesis.mjs CONFIG TIME VALIDATORS ADDRESS OUT
//
// Lodestar's own genesis has BLS withdrawal credentials, and the chain ignores registrations for those.

import { readFileSync, writeFileSync } from "node:fs";
import { nodeUtils } from "@lodestar/beacon-node";
import { chainConfigFromJson, createChainForkConfig } from "@lodestar/config";
import { ssz } from "@lodestar/types";
import { FAILSAFE_SCHEMA, load as parseYaml } from "js-yaml";

const [configFile, time, validators, address, out] = process.argv.slice(2);

const config = createChainForkConfig(chainConfigFromJson(parseYaml(readFileSync(configFile, "utf8"), { schema: FAILSAFE_SCHEMA })));
const state = nodeUtils.initDevState(config, Number(validators), { genesisTime: Number(time) });

const credentials = ssz.Bytes32.fromJson(`0x01${"00".repeat(11)}${address.slice(2)}`);
for (let index = 0; index < state.validators.length; index++) {
  state.validators.get(index).withdrawalCredentials = credentials;
}
state.genesisValidatorsRoot = state.validators.hashTreeRoot();

writeFileSync(out, state.serialize());
