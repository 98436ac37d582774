// Checks the Izar blocks of a running chain with Lodestar's libraries: their roots, and the signatures of blocks, attestations and payloads.
// Node.js looks for packages beside the script, so copy it next to the node_modules of install.sh.
//
//   LODESTAR_PRESET=minimal node izar-messages.mjs BEACON_NODE_URL
import { xmssMessage, xmssVerify } from "@lodestar/native/xmss";
import { DOMAIN_BEACON_ATTESTER, DOMAIN_BEACON_BUILDER, DOMAIN_BEACON_PROPOSER, SLOTS_PER_EPOCH } from "@lodestar/params";
import { ssz } from "@lodestar/types";

const [url] = process.argv.slice(2);
const bytes = (hex) => Buffer.from(hex.slice(2), "hex");
const json = async (path) => (await (await fetch(new URL(path, url))).json()).data;

async function decoded(type, path) {
  const response = await fetch(new URL(path, url), { headers: { accept: "application/octet-stream" } });
  if (!response.ok) return null;

  const isJson = response.headers.get("content-type").includes("json");
  return isJson ? type.fromJson((await response.json()).data) : type.deserialize(new Uint8Array(await response.arrayBuffer()));
}

const spec = await json("/eth/v1/config/spec");
const genesis = await json("/eth/v1/beacon/genesis");
const validators = await json("/eth/v1/beacon/states/head/validators");
const keys = new Map(validators.map(({ index, validator }) => [Number(index), bytes(validator.pubkey)]));

const forkData = { currentVersion: bytes(spec.IZAR_FORK_VERSION), genesisValidatorsRoot: bytes(genesis.genesis_validators_root) };
const forkRoot = ssz.phase0.ForkData.hashTreeRoot(forkData).subarray(0, 28);

function hasSigned(key, domainType, objectRoot, signature) {
  const signingRoot = ssz.phase0.SigningData.hashTreeRoot({ objectRoot, domain: Buffer.concat([domainType, forkRoot]) });
  return xmssVerify(key, xmssMessage(signingRoot), signature);
}

const counts = { blocks: 0, attestations: 0, payloads: 0 };
function count(kind, slot, isValid) {
  if (!isValid) throw new Error(`Lodestar rejects one of the ${kind} of slot ${slot}`);
  counts[kind] += 1;
}

const head = Number((await json("/eth/v1/beacon/headers/head")).header.message.slot);
for (let slot = Number(spec.IZAR_FORK_EPOCH) * SLOTS_PER_EPOCH; slot <= head; slot += 1) {
  const block = await decoded(ssz.izar.SignedBeaconBlock, `/eth/v2/beacon/blocks/${slot}`);
  if (!block) continue;

  const proposer = keys.get(block.message.proposerIndex);
  const root = ssz.izar.BeaconBlock.hashTreeRoot(block.message);
  const isOurRoot = bytes((await json(`/eth/v1/beacon/headers/${slot}`)).root).equals(root);
  count("blocks", slot, isOurRoot && hasSigned(proposer, DOMAIN_BEACON_PROPOSER, root, block.signature));

  for (const { data, signature: signatures } of block.message.body.attestations) {
    const dataRoot = ssz.phase0.AttestationData.hashTreeRoot(data);
    for (const signature of signatures) {
      count("attestations", slot, [...keys.values()].some((key) => hasSigned(key, DOMAIN_BEACON_ATTESTER, dataRoot, signature)));
    }
  }

  const payload = await decoded(ssz.izar.SignedExecutionPayloadEnvelope, `/eth/v1/beacon/execution_payload_envelopes/${slot}`);
  if (payload) {
    const payloadRoot = ssz.izar.ExecutionPayloadEnvelope.hashTreeRoot(payload.message);
    count("payloads", slot, hasSigned(proposer, DOMAIN_BEACON_BUILDER, payloadRoot, payload.signature));
  }
}

console.log(counts);
if (counts.blocks === 0 || counts.attestations === 0) throw new Error("the chain has no signatures of Izar yet");
