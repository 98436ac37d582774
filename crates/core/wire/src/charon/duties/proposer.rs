//! Encodings for block proposals: the RANDAO reveal, the block that the cluster agrees on, and the signed block. Also covers what proposers
//! sign for builders since Gloas: proposer preferences and request authorizations.

use std::sync::Arc;

use duty::Signed;
use eth::{
    Address, BuilderRequestAuth, Container, EnvelopeSummary, Epoch, Fork, Preset, Proposal,
    ProposerPreferences, Root, SignatureBytes, SignedBuilderRequestAuth, SignedProposal,
    SignedProposerPreferences, Slot,
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::charon::json;
use crate::charon::versioned::{self, BAD_BLOCK_HEADER, BlockForm, BlockHeader};
use crate::reject::Reject;

#[derive(Serialize, Deserialize)]
struct JsonRandao {
    epoch: Epoch,
    signature: SignatureBytes,
}

/// Encodes a RANDAO reveal. The format is always JSON.
pub(crate) fn encode_randao(epoch: Epoch, signature: SignatureBytes) -> Vec<u8> {
    json::write(&JsonRandao { epoch, signature })
}

pub(crate) fn decode_randao(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let json = json::text(bytes).ok_or(Reject::Malformed("randao reveal"))?;
    let JsonRandao { epoch, signature } = json::read(json)?;
    Ok((Signed::Randao { epoch }, signature))
}

#[derive(Deserialize)]
struct JsonBlock<'a> {
    version: u64,
    #[serde(borrow)]
    block: &'a RawValue,
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    blinded: bool,
}

/// Encodes an unsigned block as SSZ, after a header that gives its fork and its `BlockForm`, such as full or blinded.
///
/// A Gloas block whose payload was built by a beacon node is encoded without its blobs. The cluster node that fetched the block keeps the
/// blobs and publishes them.
///
/// That cluster node may also hold back the execution payload during consensus (`BlockForm::Held`). In that form, a summary of the payload
/// comes between the header and the block. The summary has the envelope's root, the fee recipient, and a byte that says whether the payload
/// is empty.
///
/// From Izar on, every form has only the roots of the attestations and attester slashings.
pub(crate) fn encode_value(proposal: &Proposal) -> Vec<u8> {
    if !proposal.is_payload_held() {
        return [&plain_header(proposal)[..], proposal.without_blobs().without_attestations().to_ssz()]
            .concat();
    }
    let mut out = BlockHeader { fork: proposal.fork(), form: BlockForm::Held }.encode();
    if let Some(EnvelopeSummary { root, fee_recipient, is_empty }) = proposal.envelope_summary() {
        out.extend([&root.0[..], &fee_recipient.0, &[u8::from(is_empty)]].concat());
    }
    out.extend_from_slice(proposal.to_ssz());
    out
}

fn plain_header(proposal: &Proposal) -> Vec<u8> {
    let form = if proposal.blinded() { BlockForm::Blinded } else { BlockForm::Full };
    BlockHeader { fork: proposal.fork(), form }.encode()
}

pub(crate) fn decode_value(preset: Preset, bytes: &[u8]) -> Result<Proposal, Reject> {
    if let Some(json) = json::text(bytes) {
        let JsonBlock { version, block, blinded } = json::read(json)?;
        let fork = versioned::fork_of_block(version)?;
        return Ok(Proposal::from_json(preset, fork, blinded, block.get().as_bytes())?.without_attestations());
    }
    let (BlockHeader { fork, form }, rest) = BlockHeader::decode(bytes)?;
    Ok(match form {
        BlockForm::Held if fork >= Fork::Gloas => {
            let (summary, ssz) = summary(rest).ok_or(Reject::Malformed("summary of a payload envelope"))?;
            Proposal::from_held_ssz(preset, fork, ssz, Some(summary))?
        }
        BlockForm::Held => Proposal::from_held_ssz(preset, fork, rest, None)?,
        plain => Proposal::from_slim_ssz(preset, fork, plain == BlockForm::Blinded, rest)?,
    })
}

/// Decodes the summary of a Gloas payload envelope at the start of `bytes`: its root, its fee recipient, and whether it has no
/// transactions. Returns it with the remaining bytes.
fn summary(bytes: &[u8]) -> Option<(EnvelopeSummary, &[u8])> {
    let (root, rest) = bytes.split_first_chunk()?;
    let (fee_recipient, rest) = rest.split_first_chunk()?;
    let (is_empty, rest) = rest.split_first().filter(|(flag, _)| **flag <= 1)?;
    let root = Root(*root);
    let fee_recipient = Address(*fee_recipient);
    Some((EnvelopeSummary { root, fee_recipient, is_empty: *is_empty == 1 }, rest))
}

/// The prefix of an encoded signed block in which the block is replaced by its root. It cannot be confused with the encoding of a whole
/// signed block, which starts with a fork number or with JSON.
const ROOT_MARK: &[u8] = b"root";

/// Encodes a block signature for which only the block's root is available. Writes the marker bytes `ROOT_MARK`, then the slot, the root and
/// the signature.
///
/// This format is used only in the files that the node records for `phalanx replay`. It is never sent to peers: Charon's protocol needs the
/// whole block, and Phalanx's own peer protocol has a different encoding.
pub(crate) fn encode_root(slot: Slot, root: Root, signature: SignatureBytes) -> Vec<u8> {
    [ROOT_MARK, &slot.0.to_le_bytes(), &root.0, signature.as_bytes()].concat()
}

pub(crate) fn decode_root(bytes: &[u8]) -> Option<(Signed, SignatureBytes)> {
    let (slot, rest) = bytes.strip_prefix(ROOT_MARK)?.split_first_chunk()?;
    let (root, signature) = rest.split_first_chunk()?;
    let signed = Signed::BlockRoot { slot: Slot(u64::from_le_bytes(*slot)), root: Root(*root) };
    Some((signed, SignatureBytes(signature.try_into().ok()?)))
}

/// Encodes a signed block as SSZ, after a header that gives the fork and says whether the block is full or blinded.
pub(crate) fn encode_signed(proposal: &Proposal, signature: SignatureBytes) -> Vec<u8> {
    [plain_header(proposal), proposal.clone().sign(signature).to_ssz()].concat()
}

pub(crate) fn decode_signed(preset: Preset, bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let signed = if let Some(json) = json::text(bytes) {
        let JsonBlock { version, block, blinded } = json::read(json)?;
        SignedProposal::from_json(
            preset,
            versioned::fork_of_block(version)?,
            blinded,
            block.get().as_bytes(),
        )?
    } else {
        let (BlockHeader { fork, form }, ssz) = BlockHeader::decode(bytes)?;
        if form == BlockForm::Held {
            return Err(BAD_BLOCK_HEADER);
        }
        SignedProposal::from_ssz(preset, fork, form == BlockForm::Blinded, ssz)?
    };
    Ok((Signed::Block(Arc::new(signed.proposal().clone())), signed.signature()))
}

/// Encodes signed proposer preferences as 172 bytes of SSZ. The decoder also accepts JSON.
pub(crate) fn encode_proposer_preferences(
    message: ProposerPreferences,
    signature: SignatureBytes,
) -> Vec<u8> {
    SignedProposerPreferences { message, signature }.to_ssz()
}

pub(crate) fn decode_proposer_preferences(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let signed = json::ssz_or_json(SignedProposerPreferences::from_ssz(bytes), bytes, json::read)?;
    Ok((Signed::ProposerPreferences(signed.message), signed.signature))
}

/// Encodes, as SSZ, the signed authorization for a proposer's request to a builder. The decoder also accepts JSON.
pub(crate) fn encode_builder_request(message: &BuilderRequestAuth, signature: SignatureBytes) -> Vec<u8> {
    SignedBuilderRequestAuth { message: message.clone(), signature }.to_ssz()
}

pub(crate) fn decode_builder_request(bytes: &[u8]) -> Result<(Signed, SignatureBytes), Reject> {
    let signed = json::ssz_or_json(SignedBuilderRequestAuth::from_ssz(bytes), bytes, json::read)?;
    Ok((Signed::BuilderRequest(signed.message), signed.signature))
}
