//! Every container against the executable specification of the consensus layer: vectors in the layout of its
//! `ssz_static`, which `.ci/ssz-vectors` makes and `PHALANX_SSZ_STATIC` names. Those since Gloas are also checked against
//! Lodestar's released types, whose vectors `.ci/lodestar-vectors` makes.

use std::fmt::Debug;
use std::io::Write;
use std::path::{Path, PathBuf};

use eth::containers::{gloas, heze, mainnet, minimal, operations};
use eth::{Container, Fork, PayloadEnvelope, Preset, Proposal, PublishedPayload, Root};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The forks for which vectors exist.
pub(crate) const FORKS: &[Fork] = &[Fork::Electra, Fork::Fulu, Fork::Gloas, Fork::Heze];
/// The forks with the blocks of Electra.
const BLOCKS: &[Fork] = &[Fork::Electra, Fork::Fulu];
/// The forks with payloads separate from blocks.
pub(crate) const SINCE_GLOAS: &[Fork] = &[Fork::Gloas, Fork::Heze];
const BEFORE_HEZE: &[Fork] = &[Fork::Electra, Fork::Fulu, Fork::Gloas];
const GLOAS: &[Fork] = &[Fork::Gloas];
const HEZE: &[Fork] = &[Fork::Heze];

/// A container's name in the specifications, the forks that have it, and what must hold of each value.
type Kind = (&'static str, &'static [Fork], fn(&Case));

macro_rules! kinds {
    ($preset:ident) => {
        [
            ("Checkpoint", FORKS, agrees::<eth::Checkpoint> as fn(&Case)),
            ("AttestationData", FORKS, agrees::<eth::AttestationData>),
            ("SingleAttestation", FORKS, agrees::<eth::SingleAttestation>),
            ("BeaconBlockHeader", FORKS, agrees::<eth::BeaconBlockHeader>),
            ("SignedBeaconBlockHeader", FORKS, agrees::<eth::SignedBeaconBlockHeader>),
            ("VoluntaryExit", FORKS, agrees::<eth::VoluntaryExit>),
            ("SignedVoluntaryExit", FORKS, agrees::<eth::SignedVoluntaryExit>),
            ("DepositMessage", FORKS, agrees::<eth::DepositMessage>),
            ("DepositData", FORKS, agrees::<eth::DepositData>),
            ("ValidatorRegistrationV1", FORKS, agrees::<eth::ValidatorRegistration>),
            ("SignedValidatorRegistrationV1", FORKS, agrees::<eth::SignedValidatorRegistration>),
            ("SyncCommitteeMessage", FORKS, agrees::<eth::SyncCommitteeMessage>),
            ("SyncAggregatorSelectionData", FORKS, agrees::<eth::SyncAggregatorSelectionData>),
            ("Eth1Data", BEFORE_HEZE, agrees::<operations::Eth1Data>),
            ("ProposerSlashing", FORKS, agrees::<operations::ProposerSlashing>),
            ("Deposit", BEFORE_HEZE, agrees::<operations::Deposit>),
            ("BLSToExecutionChange", FORKS, agrees::<operations::BlsToExecutionChange>),
            ("SignedBLSToExecutionChange", FORKS, agrees::<operations::SignedBlsToExecutionChange>),
            ("Withdrawal", FORKS, agrees::<operations::Withdrawal>),
            ("DepositRequest", FORKS, agrees::<operations::DepositRequest>),
            ("WithdrawalRequest", FORKS, agrees::<operations::WithdrawalRequest>),
            ("ConsolidationRequest", FORKS, agrees::<operations::ConsolidationRequest>),
            ("ExecutionRequests", BLOCKS, agrees::<operations::ExecutionRequests>),
            ("SyncAggregate", FORKS, agrees::<$preset::sync::SyncAggregate>),
            ("SyncCommitteeContribution", FORKS, agrees::<$preset::sync::SyncCommitteeContribution>),
            ("ContributionAndProof", FORKS, agrees::<$preset::sync::ContributionAndProof>),
            ("SignedContributionAndProof", FORKS, agrees::<$preset::sync::SignedContributionAndProof>),
            ("Attestation", FORKS, agrees_without_preset!(eth::Attestation)),
            ("AggregateAndProof", FORKS, agrees_without_preset!(eth::AggregateAndProof)),
            ("SignedAggregateAndProof", FORKS, agrees_without_preset!(eth::SignedAggregateAndProof)),
            ("IndexedAttestation", BLOCKS, agrees::<$preset::attestation::IndexedAttestation>),
            ("AttesterSlashing", BLOCKS, agrees::<$preset::attestation::AttesterSlashing>),
            ("ExecutionPayload", BLOCKS, agrees::<$preset::payload::ExecutionPayload>),
            ("ExecutionPayloadHeader", BLOCKS, agrees::<$preset::payload::ExecutionPayloadHeader>),
            ("BeaconBlockBody", BLOCKS, agrees::<$preset::electra::BeaconBlockBody>),
            ("BeaconBlock", BLOCKS, agrees::<$preset::electra::BeaconBlock>),
            ("SignedBeaconBlock", BLOCKS, agrees::<$preset::electra::SignedBeaconBlock>),
            ("BlindedBeaconBlock", BLOCKS, |case| {
                agrees::<$preset::electra::BlindedBeaconBlock>(case);
                assert_eq!(case.proposal(true).block_root(), case.root, "{case:?}");
            }),
            ("SignedBlindedBeaconBlock", BLOCKS, agrees::<$preset::electra::SignedBlindedBeaconBlock>),
            ("BlockContents", BLOCKS, |case| {
                match case.fork {
                    Fork::Electra => agrees::<$preset::electra::BlockContents>(case),
                    _ => agrees::<$preset::fulu::BlockContents>(case),
                }
                case.proposal(false);
            }),
            ("SignedBlockContents", BLOCKS, |case| match case.fork {
                Fork::Electra => agrees::<$preset::electra::SignedBlockContents>(case),
                _ => agrees::<$preset::fulu::SignedBlockContents>(case),
            }),
            ("Attestation", SINCE_GLOAS, agrees::<$preset::gloas::Attestation>),
            ("IndexedAttestation", SINCE_GLOAS, agrees::<gloas::IndexedAttestation>),
            ("AttesterSlashing", SINCE_GLOAS, agrees::<gloas::AttesterSlashing>),
            ("BuilderDepositRequest", SINCE_GLOAS, agrees::<gloas::BuilderDepositRequest>),
            ("BuilderExitRequest", SINCE_GLOAS, agrees::<gloas::BuilderExitRequest>),
            ("ExecutionPayloadBid", SINCE_GLOAS, agrees::<gloas::ExecutionPayloadBid>),
            ("SignedExecutionPayloadBid", SINCE_GLOAS, agrees::<gloas::SignedExecutionPayloadBid>),
            ("ExecutionPayload", SINCE_GLOAS, agrees::<gloas::ExecutionPayload>),
            ("PayloadAttestationData", SINCE_GLOAS, agrees::<eth::PayloadAttestationData>),
            ("PayloadAttestationMessage", SINCE_GLOAS, agrees::<eth::PayloadAttestationMessage>),
            ("PayloadAttestation", SINCE_GLOAS, agrees::<$preset::gloas::PayloadAttestation>),
            ("ProposerPreferences", SINCE_GLOAS, agrees::<eth::ProposerPreferences>),
            ("SignedProposerPreferences", SINCE_GLOAS, agrees::<eth::SignedProposerPreferences>),
            ("BuilderRequestAuth", SINCE_GLOAS, agrees::<eth::BuilderRequestAuth>),
            ("SignedBuilderRequestAuth", SINCE_GLOAS, agrees::<eth::SignedBuilderRequestAuth>),
            ("ExecutionRequests", GLOAS, agrees::<gloas::ExecutionRequests>),
            ("ExecutionPayloadEnvelope", GLOAS, agrees::<gloas::ExecutionPayloadEnvelope>),
            ("SignedExecutionPayloadEnvelope", GLOAS, agrees::<gloas::SignedExecutionPayloadEnvelope>),
            (
                "SignedExecutionPayloadEnvelopeContents",
                GLOAS,
                agrees::<gloas::SignedExecutionPayloadEnvelopeContents>,
            ),
            ("BeaconBlockBody", GLOAS, agrees::<$preset::gloas::BeaconBlockBody>),
            ("BeaconBlock", GLOAS, agrees::<$preset::gloas::BeaconBlock>),
            ("SignedBeaconBlock", GLOAS, agrees::<$preset::gloas::SignedBeaconBlock>),
            ("BlockContents", GLOAS, agrees::<$preset::gloas::BlockContents>),
            ("ExecutionRequests", HEZE, agrees::<heze::ExecutionRequests>),
            ("ExecutionPayloadEnvelope", HEZE, agrees::<heze::ExecutionPayloadEnvelope>),
            ("SignedExecutionPayloadEnvelope", HEZE, agrees::<heze::SignedExecutionPayloadEnvelope>),
            (
                "SignedExecutionPayloadEnvelopeContents",
                HEZE,
                agrees::<heze::SignedExecutionPayloadEnvelopeContents>,
            ),
            ("BeaconBlockBody", HEZE, agrees::<$preset::heze::BeaconBlockBody>),
            ("BeaconBlock", HEZE, agrees::<$preset::heze::BeaconBlock>),
            ("SignedBeaconBlock", HEZE, agrees::<$preset::heze::SignedBeaconBlock>),
            ("BlockContents", HEZE, agrees::<$preset::heze::BlockContents>),
            ("ValidatorPQRegistrationRequest", HEZE, agrees::<heze::ValidatorPqRegistrationRequest>),
            ("BuilderPQRegistrationRequest", HEZE, agrees::<heze::BuilderPqRegistrationRequest>),
            ("BeaconBlock", SINCE_GLOAS, |case| {
                assert_eq!(case.proposal(true).block_root(), case.root, "{case:?}");
            }),
            ("BlockContents", SINCE_GLOAS, |case| _ = case.proposal(false)),
            ("ExecutionPayloadEnvelope", SINCE_GLOAS, envelope_agrees),
            ("SignedExecutionPayloadEnvelope", SINCE_GLOAS, |case| {
                assert_eq!(case.published(false).signed().to_ssz(), case.ssz, "{case:?}");
            }),
            ("SignedExecutionPayloadEnvelopeContents", SINCE_GLOAS, |case| _ = case.published(true)),
        ]
    };
}

/// Like the above, for a type that hides the preset and whose root depends on the fork.
macro_rules! agrees_without_preset {
    ($type:ty) => {
        |case| {
            let value = <$type>::from_ssz(case.preset, &case.ssz).expect("the vector is sound");
            assert_eq!(<$type>::from_json(case.preset, &case.json).as_ref(), Ok(&value), "{case:?}");
            assert_eq!(<$type>::from_json(case.preset, &value.to_json()).as_ref(), Ok(&value), "{case:?}");
            assert_eq!(value.to_ssz(), case.ssz, "{case:?}");
            assert_eq!(value.root_in(case.fork), Ok(case.root), "{case:?}");
            assert_eq!(value.root() == case.root, case.fork < Fork::Gloas, "{case:?}");
        }
    };
}

#[test]
#[ignore = "needs the vectors of the executable specification"]
fn mainnet_containers_agree_with_the_executable_specification() {
    agree(&directory(), FORKS, Preset::Mainnet, &kinds!(mainnet));
}

#[test]
#[ignore = "needs the vectors of the executable specification"]
fn minimal_containers_agree_with_the_executable_specification() {
    agree(&directory(), FORKS, Preset::Minimal, &kinds!(minimal));
}

#[test]
#[ignore = "needs Lodestar's vectors"]
fn containers_since_gloas_agree_with_lodestar() {
    agree(&lodestar_directory(), SINCE_GLOAS, Preset::Mainnet, &kinds!(mainnet));
    agree(&lodestar_directory(), SINCE_GLOAS, Preset::Minimal, &kinds!(minimal));
}

pub(crate) fn lodestar_directory() -> PathBuf {
    test_inputs::find(test_inputs::Input::LodestarVectors)
}

pub(crate) fn directory() -> PathBuf {
    test_inputs::find(test_inputs::Input::SpecificationVectors)
}

/// Writes to the terminal directly, because the test harness hides the output of passing tests.
fn report(message: &str) {
    let _ = writeln!(std::io::stderr(), "{message}");
}

fn agree(directory: &Path, forks: &[Fork], preset: Preset, kinds: &[Kind]) {
    for fork in forks {
        let mut counts = Vec::new();
        for (name, _, agrees) in kinds.iter().filter(|(_, forks, _)| forks.contains(fork)) {
            let cases = Case::all(directory, preset, *fork, name);
            assert!(!cases.is_empty(), "no case of {name} in {fork}, {preset}");
            cases.iter().for_each(agrees);
            counts.push(format!("{name} {}", cases.len()));
        }
        report(&format!("cases of {fork}, {preset}: {}", counts.join(", ")));
    }
}

fn agrees<T: Container + Serialize + DeserializeOwned + PartialEq + Debug>(case: &Case) {
    let value = T::from_ssz(&case.ssz).expect("the vector is sound");
    assert_eq!(value.to_ssz(), case.ssz, "{case:?}");
    assert_eq!(value.root(), case.root, "{case:?}");
    let json: T = serde_json::from_slice(&case.json).expect("the vector is sound");
    assert_eq!(json, value, "{case:?}");
    let written = serde_json::to_vec(&value).expect("containers are writable");
    assert_eq!(serde_json::from_slice::<T>(&written).expect("we write what we read"), value, "{case:?}");
}

fn envelope_agrees(case: &Case) {
    let envelope = PayloadEnvelope::from_ssz(case.fork, &case.ssz).expect("the vector is sound");
    assert_eq!((envelope.fork(), envelope.root()), (case.fork, case.root), "{case:?}");
    assert_eq!(envelope.to_ssz(), case.ssz, "{case:?}");
    assert_eq!(PayloadEnvelope::from_json(case.fork, &case.json), Ok(envelope), "{case:?}");
}

/// A value in the three forms that must agree.
struct Case {
    directory: PathBuf,
    preset: Preset,
    fork: Fork,
    ssz: Vec<u8>,
    root: Root,
    json: Vec<u8>,
}

impl Case {
    fn all(directory: &Path, preset: Preset, fork: Fork, name: &str) -> Vec<Case> {
        let suites = directory.join(format!("{preset}/{fork}/ssz_static/{name}"));
        let cases = entries(&suites).into_iter().flat_map(|suite| entries(&suite));
        cases.map(|case| Case::read(case, preset, fork)).collect()
    }

    fn read(directory: PathBuf, preset: Preset, fork: Fork) -> Case {
        let file = |name: &str| {
            let file = directory.join(name);
            std::fs::read(&file).unwrap_or_else(|why| panic!("{}: {why}", file.display()))
        };
        let ssz = snap::raw::Decoder::new().decompress_vec(&file("serialized.ssz_snappy"));
        let roots = String::from_utf8(file("roots.yaml")).expect("roots.yaml is text");
        let root = roots.split('\'').find_map(|text| text.parse().ok()).expect("a root between quotes");
        let json = file("value.yaml");
        Case { ssz: ssz.expect("snappy"), root, json, directory, preset, fork }
    }

    /// Checks this value as the body of a request that publishes a payload.
    fn published(&self, with_blobs: bool) -> PublishedPayload {
        let published =
            PublishedPayload::from_ssz(self.fork, with_blobs, &self.ssz).expect("the vector is sound");
        let written = serde_json::to_vec(&published).expect("containers are writable");
        for json in [&self.json, &written] {
            assert_eq!(
                PublishedPayload::from_json(self.fork, with_blobs, json).as_ref(),
                Ok(&published),
                "{self:?}"
            );
        }
        published
    }

    /// Checks this value as a proposal, with all checks of [`agrees`].
    fn proposal(&self, blinded: bool) -> Proposal {
        let Case { preset, fork, .. } = *self;
        let proposal = Proposal::from_ssz(preset, fork, blinded, &self.ssz).expect("the vector is sound");
        assert_eq!(proposal.to_ssz(), self.ssz, "{self:?}");
        let from_json = Proposal::from_json(preset, fork, blinded, &self.json);
        assert_eq!(from_json.as_ref(), Ok(&proposal), "{self:?}");
        proposal
    }
}

/// Prints the directory only; the content would fill screens.
impl Debug for Case {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.directory.fmt(f)
    }
}

/// A directory's entries in order; empty if the directory is absent.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("a readable directory").path()).collect();
    paths.sort();
    paths
}
