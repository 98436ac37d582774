// Makes one fork's test vectors for crates/basics/eth with Lodestar's types: node vectors.js FORK SPECIFICATION_VECTORS DIRECTORY
// LODESTAR_PRESET selects the preset. The layout is that of ../ssz_vectors.py, whose containers and chain are used here too:
//
//   DIRECTORY/<preset>/<fork>/ssz_static/<container>/ssz_random/<case>/    random values with their SSZ, JSON and root
//   DIRECTORY/<preset>/<fork>/signed.json                                  signing roots
import {createHash} from "node:crypto";
import {mkdirSync, readdirSync, readFileSync, writeFileSync} from "node:fs";
import * as params from "@lodestar/params";
import {sszTypesFor} from "@lodestar/types";

const CASES = 8;
const MOST_ITEMS = 2;
const MOST_BYTES = 200;

const [forkName, ...directories] = process.argv.slice(2);
const [specification, output] = directories.map((directory) => `${directory}/${params.ACTIVE_PRESET}/${forkName}`);
const types = sszTypesFor(forkName);
const hex = (bytes) => `0x${Buffer.from(bytes).toString("hex")}`;
const fromHex = (text) => Buffer.from(text.slice(2), "hex");

let draws = 0;
const randomBytes = (outputLength) => createHash("shake256", {outputLength}).update(`${draws++}`).digest();
const below = (bound) => randomBytes(4).readUInt32LE() % bound;

function randomValue(type) {
  if (type.fields) return Object.fromEntries(Object.entries(type.fields).map(([name, field]) => [name, randomValue(field)]));
  const kind = type.constructor.name;
  // Lodestar keeps most numbers in a double.
  if (kind === "UintNumberType") return randomBytes(6).readUIntLE(0, Math.min(type.byteLength, 6));
  if (kind === "BooleanType") return below(2) === 1;
  if (kind === "ProgressiveBitListType") return type.deserialize(Uint8Array.of(...randomBytes(below(MOST_BYTES)), 1 + below(255)));
  if (kind === "BitVectorType") {
    const bits = type.defaultValue();
    for (let bit = 0; bit < type.lengthBits; bit++) bits.set(bit, below(2) === 1);
    return bits;
  }
  // A payload's transactions are kept as one buffer, which holds an offset for each and then their bytes.
  if (kind === "ProgressiveSerializedListType") {
    return type.deserialize(Uint8Array.of(8, 0, 0, 0, 11, 0, 0, 0, ...randomBytes(4 + below(MOST_BYTES))));
  }
  if (type.elementType) return Array.from({length: type.length ?? below(MOST_ITEMS + 1)}, () => randomValue(type.elementType));
  return type.deserialize(Uint8Array.from(randomBytes(type.fixedSize ?? 1 + below(Math.min(type.maxSize, MOST_BYTES)))));
}

// A Snappy block that holds one literal: the length as a varint, the tag for a literal with a four-byte length, and the data.
function asSnappy(bytes) {
  const varint = [];
  for (let left = bytes.length; left > 0; left >>= 7) varint.push((left & 0x7f) | (left > 0x7f ? 0x80 : 0));
  const tag = Buffer.of(0xfc, 0, 0, 0, 0);
  tag.writeUInt32LE(bytes.length - 1, 1);
  return Buffer.concat([Buffer.from(varint), tag, bytes]);
}

// The Beacon API's containers with blobs allow a proof for each field element, and Lodestar only one for each cell. The limit affects
// nothing but the root of such a container, which nobody signs.
function withLimitOfTheApi(type) {
  const {kzgProofs} = type.fields;
  if (!kzgProofs) return type;
  const limit = params.FIELD_ELEMENTS_PER_EXT_BLOB * params.MAX_BLOB_COMMITMENTS_PER_BLOCK;
  return new type.constructor({...type.fields, kzgProofs: new kzgProofs.constructor(kzgProofs.elementType, limit)}, type.opts);
}

function writeCases(name) {
  const type = withLimitOfTheApi(types[name]);
  for (let number = 0; number < CASES; number++) {
    const [directory, value] = [`${output}/ssz_static/${name}/ssz_random/case_${number}`, randomValue(type)];
    mkdirSync(directory, {recursive: true});
    writeFileSync(`${directory}/serialized.ssz_snappy`, asSnappy(type.serialize(value)));
    writeFileSync(`${directory}/roots.yaml`, `{root: '${hex(type.hashTreeRoot(value))}'}\n`);
    writeFileSync(`${directory}/value.yaml`, JSON.stringify(type.toJson(value)));
  }
}

const chain = JSON.parse(readFileSync(`${specification}/duties.json`));
const forkData = (version, genesisValidatorsRoot) => ({currentVersion: fromHex(version), genesisValidatorsRoot});
const atFork = forkData(chain.constants[`${forkName.toUpperCase()}_FORK_VERSION`], fromHex(chain.genesis_validators_root));
const atGenesis = forkData(chain.constants.GENESIS_FORK_VERSION, new Uint8Array(32));

// Random slots lie far beyond the fork. `given` turns the value into the one that the tests are given.
function signed(what, type, domainType, {fork = atFork, given = type.serialize.bind(type)} = {}) {
  const value = randomValue(type);
  const domain = Uint8Array.of(...domainType, ...types.ForkData.hashTreeRoot(fork).subarray(0, 28));
  return {what, ssz: hex(given(value)), signing_root: hex(types.SigningData.hashTreeRoot({objectRoot: type.hashTreeRoot(value), domain}))};
}

const header = (block) => types.BeaconBlockHeader.serialize({...block, bodyRoot: types.BeaconBlockBody.hashTreeRoot(block.body)});
const allSigned = () => [
  signed("attestation", types.AttestationData, params.DOMAIN_BEACON_ATTESTER),
  signed("aggregate", types.AggregateAndProof, params.DOMAIN_AGGREGATE_AND_PROOF),
  signed("block", types.BeaconBlock, params.DOMAIN_BEACON_PROPOSER, {given: header}),
  signed("envelope", types.ExecutionPayloadEnvelope, params.DOMAIN_BEACON_BUILDER),
  signed("payload_attestation", types.PayloadAttestationData, params.DOMAIN_PTC_ATTESTER),
  signed("preferences", types.ProposerPreferences, params.DOMAIN_PROPOSER_PREFERENCES),
  signed("builder_request", types.BuilderRequestAuth, params.DOMAIN_BUILDER_REQUEST_AUTH, {fork: atGenesis}),
];

const containers = readdirSync(`${specification}/ssz_static`);
containers.forEach(writeCases);
writeFileSync(`${output}/signed.json`, JSON.stringify(Array.from({length: CASES}, allSigned).flat()));
console.log(`${params.ACTIVE_PRESET} ${forkName}: ${containers.length * CASES} cases by Lodestar`);
