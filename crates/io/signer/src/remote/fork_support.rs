//! Probes whether a remote signer supports the messages of a fork from Gloas on.
//!
//! The probe signs nothing. Its requests use a key that no signer holds, so a signer that understands a request responds that the key is
//! unknown. But a signer that looks up the key first gives that response even to a message that it does not understand. So its responses to
//! real signing requests are also taken into account.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::{GroupKey, Signed};
use custody::{Message, OrderedMessage};
use eth::containers::mainnet::{gloas, heze};
use eth::{
    AggregateAndProof, Attestation, AttestationData, BuilderRequestAuth, CommitteeIndex, Epoch, Fork,
    PayloadAttestationData, Proposal, ProposerPreferences, PublicKeyBytes, SignatureBytes, Spec,
    ValidatorIndex,
};
use tokio::time::timeout;

use super::connection::Reuse;
use super::request::Request;
use super::{RemoteSigner, SIGNATURE_MAX};

/// The public key in the requests that test a signer. It is the point at infinity, which is not a valid public key, so no
/// signer can sign for it.
const NOBODY: PublicKeyBytes = infinity_key();

const TIMEOUT: Duration = Duration::from_secs(5);

/// The bytes of padding added to a test request, to check that a remote signer accepts requests as large as one that carries a Gloas
/// execution payload. Such a request is large because it contains the full payload as JSON, which is twice the payload's binary size.
const PAYLOAD_REQUEST_BYTES: usize = 4 << 20;

/// How long to skip the request size test after a remote signer has passed it. The test sends a request that is padded to the size of a
/// real Gloas execution payload.
const SIZE_COUNTS: Duration = Duration::from_secs(3_600);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForkSupport {
    /// The signer understands every kind of message.
    Complete,
    /// The signer rejects these kinds of messages.
    Lacks(BTreeSet<&'static str>),
    /// The signer rejects requests as large as an execution payload.
    LimitsSize,
    /// The signer's response to the test requests, or the lack of one, does not show whether it supports the fork.
    Unknown {
        /// The HTTP status, if a response arrived in time.
        status: Option<u16>,
    },
}

/// The record of how a signer has responded to one fork's requests and probes. Signatures under one fork prove nothing about the next.
#[derive(Debug, Default)]
pub(super) struct Experience {
    /// For each kind of message, the outcome of the latest signing request for a duty. Test requests do not count.
    /// `RemoteSigner::take_fork_responses` returns the outcomes and empties this map.
    responses: BTreeMap<&'static str, ForkSupport>,
    /// When the signer last accepted a probe request that was padded to the size of a real execution payload.
    took_padding_at: Option<Instant>,
    /// The kinds of message that the signer has signed for a duty. A kind is removed if the signer later rejects it as unsupported or
    /// too large. Test requests do not count.
    signed: BTreeSet<&'static str>,
    /// Set when the signer passes the test requests. Cleared when it later rejects them.
    passes_probe: bool,
}

impl Experience {
    /// Records what the HTTP status of a signing request for a duty shows about the signer's support for the message type `kind`. An
    /// inconclusive status is ignored. Do not call this for test requests.
    pub(super) fn note(&mut self, kind: &'static str, status: u16) {
        let shown = match status {
            200 => ForkSupport::Complete,
            413 => {
                self.took_padding_at = None;
                ForkSupport::LimitsSize
            }
            400 | 422 | 501 => ForkSupport::Lacks([kind].into()),
            _ => return,
        };

        if shown == ForkSupport::Complete {
            self.signed.insert(kind);
        } else {
            self.signed.remove(kind);
        }
        self.responses.insert(kind, shown);
    }

    /// Returns the remote signer's support: the probe's result, `probed`, corrected by what the signer has really signed.
    ///
    /// The probe asks for signatures with a key that does not exist, and a signer that understands a request responds with 404. A signer
    /// might reject the probe and still sign real messages. So a kind of message that the signer has signed for a duty counts as
    /// supported, even if the probe was rejected. A passed probe needs no such evidence.
    ///
    /// If the signer rejects a probe after passing an earlier one, the signer has changed, so its earlier signatures no longer count.
    fn weigh(&mut self, probed: ForkSupport) -> ForkSupport {
        let is_rejected = matches!(
            probed,
            ForkSupport::Lacks(_) | ForkSupport::Unknown { status: Some(400..=403 | 422 | 500) }
        );
        if probed == ForkSupport::Complete {
            self.passes_probe = true;
        } else if is_rejected && std::mem::take(&mut self.passes_probe) {
            // The signer has changed, so its earlier signatures prove nothing.
            self.signed.clear();
        }

        match probed {
            ForkSupport::Lacks(kinds) if kinds.is_subset(&self.signed) => ForkSupport::Complete,
            ForkSupport::Lacks(kinds) => ForkSupport::Lacks(&kinds - &self.signed),
            ForkSupport::Unknown { .. } if is_rejected && !self.signed.is_empty() => ForkSupport::Complete,
            other => other,
        }
    }
}

impl RemoteSigner {
    /// Probes the signer with each kind of message that names its fork. `epoch` is the fork's first epoch.
    pub async fn test_fork(&self, spec: &Spec, epoch: Epoch) -> ForkSupport {
        let tested = self.send_samples(spec, epoch).await;
        self.forks.lock().entry(spec.fork_at(epoch)).or_default().weigh(tested)
    }

    /// Returns the latest outcome of a real signing request for each fork and kind of message: signed, rejected as unsupported, or rejected
    /// as too large. Other failures are ignored, as are the probes that `test_fork` sends.
    ///
    /// Covers only the requests since the previous call.
    pub fn take_fork_responses(&self) -> Vec<(Fork, &'static str, ForkSupport)> {
        let mut responses = Vec::new();
        for (fork, experience) in self.forks.lock().iter_mut() {
            let of_fork = std::mem::take(&mut experience.responses);
            responses.extend(of_fork.into_iter().map(|(kind, support)| (*fork, kind, support)));
        }
        responses
    }

    /// Tests the signer by sending it a dummy signing request for each kind of message. The requests go one at a time, so
    /// that a hanging signer ties up only one of the connections that duties need.
    async fn send_samples(&self, spec: &Spec, epoch: Epoch) -> ForkSupport {
        let messages =
            OrderedMessage::all(samples(spec, epoch).map(|message| (GroupKey(NOBODY), message)), spec);
        let mut lacking = BTreeSet::new();
        for message in &messages {
            let request = Request::new(message, Some(spec)).expect("each sample has a request");
            match (self.request_for_unknown_key(request.to_json()).await, request.fork_and_kind()) {
                (Some(404), _) => {}
                (Some(400 | 422 | 500 | 501), Some((_, kind))) => _ = lacking.insert(kind),
                (status, _) if lacking.is_empty() => return ForkSupport::Unknown { status },
                _ => break,
            }
        }
        if !lacking.is_empty() {
            return ForkSupport::Lacks(lacking);
        }

        let mut requests = messages
            .iter()
            .map(|message| Request::new(message, Some(spec)).expect("each sample has a request"));
        let payload = requests.find(Request::is_payload).expect("one sample is a payload");
        self.test_size(spec.fork_at(epoch), payload.to_json()).await
    }

    /// Tests the signer's request size limit by resending the test request `json`, padded to the size of a real payload. The padding is
    /// trailing whitespace, which is not part of the message and so is never hashed.
    async fn test_size(&self, fork: Fork, mut json: Vec<u8>) -> ForkSupport {
        let took_padding_at = self.forks.lock().entry(fork).or_default().took_padding_at;
        if took_padding_at.is_some_and(|time| time.elapsed() < SIZE_COUNTS) {
            return ForkSupport::Complete;
        }

        json.append(&mut vec![b' '; PAYLOAD_REQUEST_BYTES]);
        match self.request_for_unknown_key(json).await {
            Some(404) => {
                self.forks.lock().entry(fork).or_default().took_padding_at = Some(Instant::now());
                ForkSupport::Complete
            }
            // Only the size differs from a request that has passed.
            Some(400..=403 | 413 | 422) => ForkSupport::LimitsSize,
            status => ForkSupport::Unknown { status },
        }
    }

    /// Sends a test signing request for a key that no signer holds, so that nothing gets signed. A signer that understands the request
    /// responds with 404. Returns the HTTP status, or `None` if no response arrives in time.
    async fn request_for_unknown_key(&self, json: Vec<u8>) -> Option<u16> {
        let path = format!("sign/{NOBODY}");
        let response = timeout(TIMEOUT, self.connection.post(&path, json, SIGNATURE_MAX, Reuse::Kept));
        Some(response.await.ok()?.ok()?.status.as_u16())
    }
}

const fn infinity_key() -> PublicKeyBytes {
    let mut bytes = [0; 48];
    bytes[0] = 0xc0;
    PublicKeyBytes(bytes)
}

/// Returns the dummy messages that test whether a signer supports the fork of `epoch`.
///
/// The messages are sent with a public key that no signer can hold, so nothing gets signed. A signer that understands a message responds
/// with 404, "unknown key". Certain other errors count as a lack of support.
///
/// But the key is not a valid BLS key, and a signer may reject every request for that reason. So the first message is a RANDAO reveal,
/// which exists in every fork. If even that message gets no 404, the test is inconclusive.
fn samples(spec: &Spec, epoch: Epoch) -> [Message; 7] {
    let slot = spec.first_slot(epoch);
    let validator = ValidatorIndex(0);
    // A signer gets only a block's header and its payload, which are alike in all presets.
    let mut contents = gloas::BlockContents::default();
    contents.block.slot = slot;
    contents.execution_payload_envelope.payload.slot_number = slot.0;
    let block = match spec.fork_at(epoch) {
        Fork::Heze => Proposal::new::<heze::BlockContents>(Fork::Heze, &contents.upgrade()),
        _ => Proposal::new(Fork::Gloas, &contents),
    };
    let block = block.expect("these are the fork's containers");
    let payload = block.own_payload().expect("the block has its payload");

    let mut infinity = SignatureBytes::ZERO;
    infinity.0[0] = 0xc0;
    let mut vote = AttestationData { slot, ..AttestationData::default() };
    vote.target.epoch = epoch;
    let votes = Attestation::of_committee(spec.preset, CommitteeIndex(0), &[true], vote, infinity);
    let aggregate =
        AggregateAndProof::new(validator, votes.expect("every preset has this committee"), infinity);
    let builder = b"builder.example".to_vec().try_into().expect("the name is short");
    [
        Signed::Randao { epoch: Epoch(0) }.into(),
        Signed::Block(Arc::new(block)).into(),
        payload.into(),
        Signed::ProposerPreferences(ProposerPreferences { proposal_slot: slot, ..Default::default() }).into(),
        Signed::BuilderRequest(BuilderRequestAuth { data: builder, slot }).into(),
        Signed::PayloadAttestation { data: PayloadAttestationData { slot, ..Default::default() }, validator }
            .into(),
        Signed::Aggregate(Arc::new(aggregate)).into(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_response_of_each_kind_counts_unless_it_shows_nothing() {
        let mut experience = Experience::default();
        for (kind, status) in
            [("blocks", 400), ("blocks", 200), ("payloads", 413), ("votes", 400), ("votes", 503)]
        {
            experience.note(kind, status);
        }

        let expected = [ForkSupport::Complete, ForkSupport::LimitsSize, ForkSupport::Lacks(["votes"].into())];
        assert!(experience.responses.values().eq(&expected));
        assert_eq!(experience.weigh(ForkSupport::Unknown { status: Some(400) }), ForkSupport::Complete);
    }

    #[test]
    fn real_signatures_outweigh_a_rejected_probe_unless_the_signer_used_to_pass_it() {
        let lacks = |kinds: &[&'static str]| ForkSupport::Lacks(kinds.iter().copied().collect());
        let unknown = |status| ForkSupport::Unknown { status };
        let mut experience = Experience::default();
        assert_eq!(experience.weigh(unknown(Some(403))), unknown(Some(403)));

        experience.note("blocks", 200);
        for (probed, expected) in [
            (unknown(Some(403)), ForkSupport::Complete),
            (unknown(Some(503)), unknown(Some(503))),
            (unknown(None), unknown(None)),
            (lacks(&["blocks", "payloads"]), lacks(&["payloads"])),
            (lacks(&["blocks"]), ForkSupport::Complete),
            (ForkSupport::Complete, ForkSupport::Complete),
            (lacks(&["blocks"]), lacks(&["blocks"])),
        ] {
            assert_eq!(experience.weigh(probed.clone()), expected, "{probed:?}");
        }
    }
}
