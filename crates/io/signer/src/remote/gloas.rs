//! Finds out whether a remote signer will sign the messages of Gloas.
//!
//! Nothing is signed for this test. Its requests name a key that no signer has, and a signer that understands a request answers that it
//! lacks the key. A signer may look for the key first, so its answers to real requests count too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::{GroupKey, Signed};
use custody::{Message, OrderedMessage};
use eth::containers::mainnet::gloas::BlockContents;
use eth::{
    AggregateAndProof, Attestation, AttestationData, BuilderRequestAuth, CommitteeIndex, Epoch, Fork,
    PayloadAttestationData, Proposal, ProposerPreferences, PublicKeyBytes, SignatureBytes, Spec,
    ValidatorIndex,
};
use tokio::time::timeout;

use super::connection::Reuse;
use super::request::Request;
use super::{RemoteSigner, SIGNATURE_MAX};

/// The point at infinity, which is no valid public key. No signer can sign for it.
const NOBODY: PublicKeyBytes = infinity_key();

/// Longest wait for the answer to one request of the test.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The size of the test's request for a payload. A real payload goes to the signer whole, and its JSON takes twice its bytes.
const PAYLOAD_REQUEST_BYTES: usize = 4 << 20;

/// After a request of that size has come through, the tests do without the padding for so long.
const SIZE_COUNTS: Duration = Duration::from_secs(3_600);

/// What is known of a signer's support for Gloas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GloasSupport {
    /// It understands every kind of message.
    Complete,
    /// It refuses the kinds of messages with these names.
    Lacks(BTreeSet<&'static str>),
    /// It refuses a request of a payload's size.
    LimitsSize,
    /// Its answer shows nothing.
    Unknown {
        /// The HTTP status, if an answer has come in time.
        status: Option<u16>,
    },
}

/// What a signer has done with earlier messages of Gloas.
#[derive(Debug, Default)]
pub(super) struct Experience {
    /// What the latest real request of each kind has shown, until the node takes that.
    responses: BTreeMap<&'static str, GloasSupport>,
    /// When a padded request has last come through.
    took_padding_at: Option<Instant>,
    /// The kinds whose latest real request was signed.
    signed: BTreeSet<&'static str>,
    /// Whether the signer has passed the probe, and has not rejected it since.
    passes_probe: bool,
}

impl Experience {
    /// Takes the status of the answer to a real request.
    pub(super) fn note(&mut self, kind: &'static str, status: u16) {
        let shown = match status {
            200 => GloasSupport::Complete,
            413 => {
                self.took_padding_at = None;
                GloasSupport::LimitsSize
            }
            400 | 422 | 501 => GloasSupport::Lacks([kind].into()),
            _ => return,
        };

        if shown == GloasSupport::Complete {
            self.signed.insert(kind);
        } else {
            self.signed.remove(kind);
        }
        self.responses.insert(kind, shown);
    }

    /// Corrects a probe's result: real signatures prove a signer that rejects the probe's key or its made-up messages.
    fn weigh(&mut self, probed: GloasSupport) -> GloasSupport {
        let is_rejected = matches!(
            probed,
            GloasSupport::Lacks(_) | GloasSupport::Unknown { status: Some(400..=403 | 422 | 500) }
        );
        if probed == GloasSupport::Complete {
            self.passes_probe = true;
        } else if is_rejected && std::mem::take(&mut self.passes_probe) {
            // The signer has changed, so its earlier signatures prove nothing.
            self.signed.clear();
        }

        match probed {
            GloasSupport::Lacks(kinds) if kinds.is_subset(&self.signed) => GloasSupport::Complete,
            GloasSupport::Lacks(kinds) => GloasSupport::Lacks(&kinds - &self.signed),
            GloasSupport::Unknown { .. } if is_rejected && !self.signed.is_empty() => GloasSupport::Complete,
            other => other,
        }
    }
}

impl RemoteSigner {
    /// Tests the signer with each kind of message that Gloas brings or changes. `epoch` is the first one of that fork.
    pub async fn test_gloas(&self, spec: &Spec, epoch: Epoch) -> GloasSupport {
        let tested = self.send_samples(spec, epoch).await;
        self.gloas.lock().weigh(tested)
    }

    /// What the latest real message of each kind has shown since the last call.
    pub fn take_gloas_responses(&self) -> BTreeMap<&'static str, GloasSupport> {
        std::mem::take(&mut self.gloas.lock().responses)
    }

    /// Sends one request at a time, so that a signer that hangs holds only one of the duties' connections.
    async fn send_samples(&self, spec: &Spec, epoch: Epoch) -> GloasSupport {
        let messages =
            OrderedMessage::all(samples(spec, epoch).map(|message| (GroupKey(NOBODY), message)), spec);
        let mut lacking = BTreeSet::new();
        for message in &messages {
            let request = Request::new(message, Some(spec)).expect("each sample has a request");
            match (self.request_for_unknown_key(request.to_json()).await, request.gloas_kind()) {
                (Some(404), _) => {}
                (Some(400 | 422 | 500 | 501), Some(kind)) => _ = lacking.insert(kind),
                (status, _) if lacking.is_empty() => return GloasSupport::Unknown { status },
                _ => break,
            }
        }
        if !lacking.is_empty() {
            return GloasSupport::Lacks(lacking);
        }

        let mut requests = messages
            .iter()
            .map(|message| Request::new(message, Some(spec)).expect("each sample has a request"));
        let payload = requests.find(Request::is_payload).expect("one sample is a payload");
        self.test_size(payload.to_json()).await
    }

    /// Sends a sample again, with the size of a real request. The padding is white space, which costs neither side any hashing.
    async fn test_size(&self, mut json: Vec<u8>) -> GloasSupport {
        if self.gloas.lock().took_padding_at.is_some_and(|time| time.elapsed() < SIZE_COUNTS) {
            return GloasSupport::Complete;
        }

        json.append(&mut vec![b' '; PAYLOAD_REQUEST_BYTES]);
        match self.request_for_unknown_key(json).await {
            Some(404) => {
                self.gloas.lock().took_padding_at = Some(Instant::now());
                GloasSupport::Complete
            }
            // Only the size differs from a request that has passed.
            Some(400..=403 | 413 | 422) => GloasSupport::LimitsSize,
            status => GloasSupport::Unknown { status },
        }
    }

    /// Returns the status of the answer, if one comes in time.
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

/// The first message is one of every fork. A signer that refuses it objects to the key, and not to Gloas.
fn samples(spec: &Spec, epoch: Epoch) -> [Message; 7] {
    let slot = spec.first_slot(epoch);
    let validator = ValidatorIndex(0);
    // A signer gets only a block's header and its payload, which are alike in all presets.
    let mut contents = BlockContents::default();
    contents.block.slot = slot;
    contents.execution_payload_envelope.payload.slot_number = slot.0;
    let block = Proposal::new(Fork::Gloas, &contents).expect("Gloas is built in");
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

        let expected =
            [GloasSupport::Complete, GloasSupport::LimitsSize, GloasSupport::Lacks(["votes"].into())];
        assert!(experience.responses.values().eq(&expected));
        assert_eq!(experience.weigh(GloasSupport::Unknown { status: Some(400) }), GloasSupport::Complete);
    }

    #[test]
    fn real_signatures_outweigh_a_rejected_probe_unless_the_signer_used_to_pass_it() {
        let lacks = |kinds: &[&'static str]| GloasSupport::Lacks(kinds.iter().copied().collect());
        let unknown = |status| GloasSupport::Unknown { status };
        let mut experience = Experience::default();
        assert_eq!(experience.weigh(unknown(Some(403))), unknown(Some(403)));

        experience.note("blocks", 200);
        for (probed, expected) in [
            (unknown(Some(403)), GloasSupport::Complete),
            (unknown(Some(503)), unknown(Some(503))),
            (unknown(None), unknown(None)),
            (lacks(&["blocks", "payloads"]), lacks(&["payloads"])),
            (lacks(&["blocks"]), GloasSupport::Complete),
            (GloasSupport::Complete, GloasSupport::Complete),
            (lacks(&["blocks"]), lacks(&["blocks"])),
        ] {
            assert_eq!(experience.weigh(probed.clone()), expected, "{probed:?}");
        }
    }
}
