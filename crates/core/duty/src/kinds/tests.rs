//! Single steps of the kinds, taken by a node that knows only the duties that each test gives it.

use eth::{
    Attestation, AttestationData, CommitteeIndex, Container, Epoch, Genesis, PayloadAttestationData, Preset,
    ProposerPreferences, PublicKeyBytes, SyncAggregatorSelectionData, SyncCommitteeContribution,
    ValidatorIndex, Version, VoluntaryExit,
};

use super::*;
use crate::{AttesterDatum, Combination, EpochDuties, Partial, ValidatorConfig};

const SLOT: Slot = Slot(17);

struct Node {
    config: Config,
    window: Window,
    schedule: Schedule,
    duties: Duties,
    plural_readers: BTreeMap<PeerIndex, bool>,
    common: Option<CommonPriorities>,
    presence: Presence,
}

impl Node {
    /// One of four nodes with the validators 1 and 2, in slot 17.
    fn new() -> Node {
        Node::of(Preset::Minimal)
    }

    fn of(preset: Preset) -> Node {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        let spec = Spec::local(preset, genesis, 12_000, Fork::Fulu);
        let validator = ValidatorConfig::paying(eth::Address([0; 20]));
        let config = Config {
            spec: spec.clone(),
            me: PeerIndex(0),
            peers: 4,
            threshold: 3,
            rules: crate::ConsensusRules::CHARON,
            beacon_nodes: crate::beacon_nodes::BeaconRules::default(),
            validators: [key(1), key(2)].into_iter().map(|key| (key, validator.clone())).collect(),
            takes_builders: false,
            min_bid_gwei: 0,
            builders: Default::default(),
            nonce: [0; 16],
        };
        Node {
            config,
            window: Window::new(spec),
            schedule: Schedule::default(),
            duties: Duties::default(),
            plural_readers: BTreeMap::new(),
            common: None,
            presence: Presence::new(4, 12_000_000_000),
        }
    }

    fn now(&self) -> Time {
        self.window.slot_start(SLOT)
    }

    fn view(&self) -> View<'_> {
        View {
            config: &self.config,
            window: &self.window,
            schedule: &self.schedule,
            duties: &self.duties,
            plural_readers: &self.plural_readers,
            common: self.common.as_ref(),
            presence: &self.presence,
            now: self.now(),
        }
    }

    /// The beacon node reports that these validators attest in slot 17.
    fn resolve(&mut self, attesters: &[u8]) {
        self.resolve_both(attesters, &[]);
    }

    /// The beacon node also reports that these validators sit in these subcommittees.
    fn resolve_both(&mut self, attesters: &[u8], members: &[(u8, &[u64])]) {
        let member = |(number, subcommittees): &(u8, &[u64])| SyncMember {
            key: key(*number),
            validator: ValidatorIndex((*number).into()),
            subcommittees: subcommittees.iter().copied().map(SubcommitteeIndex).collect(),
        };
        let attester = |number: &u8| AttesterDuty {
            pubkey: key(*number).0,
            slot: SLOT,
            validator_index: ValidatorIndex((*number).into()),
            ..AttesterDuty::default()
        };
        let duties = EpochDuties {
            epoch: self.window.spec().epoch_of(SLOT),
            attester_dependent_root: Root::ZERO,
            attesters: attesters.iter().map(attester).collect(),
            proposer_dependent_root: Root::ZERO,
            proposers: vec![],
            sync_members: members.iter().map(member).collect(),
            payload_committee: vec![],
            validators: [1, 2]
                .into_iter()
                .map(|number| (ValidatorIndex(number), key(number as u8)))
                .collect(),
            unknown: BTreeSet::new(),
        };
        self.schedule.resolve(&self.window, self.now(), duties);
    }

    /// That is the validator's complete selection proof for the subcommittee.
    fn prove(&mut self, number: u8, subcommittee: u64, proof: SignatureBytes) {
        let subcommittee_index = SubcommitteeIndex(subcommittee);
        let data = SyncAggregatorSelectionData { slot: SLOT, subcommittee_index };
        let signed = Signed::SyncSelection { data, validator: ValidatorIndex(number.into()) };
        let duty = Duty::new(SLOT, DutyKind::PrepareSyncContribution);
        let signatures = &mut self.duties.state(duty).signatures;
        for share in (1..=3).filter_map(ShareIndex::new) {
            let partial = Partial { share, signed: signed.clone(), signature: SignatureBytes::ZERO };
            signatures.add(key(number), Root::ZERO, partial);
        }
        assert_eq!(signatures.ready(3).len(), 1);
        let combination = Combination { signature: Some(proof), culprits: vec![] };
        assert!(signatures.combined(signed.assignment(key(number)), combination).is_some());
    }
}

fn key(number: u8) -> GroupKey {
    GroupKey(PublicKeyBytes([number; 48]))
}

#[test]
fn nobody_attests_only_where_the_beacon_node_said_so() {
    let mut node = Node::new();
    let attester = steps(DutyKind::Attester);
    assert!(!attester.has_no_validator(node.view(), SLOT), "it is not known yet");
    node.resolve(&[1]);
    assert_eq!(attester.assignments(node.view(), SLOT), [Assignment::from(key(1))]);
    assert!(!attester.has_no_validator(node.view(), SLOT));
    assert!(attester.has_no_validator(node.view(), Slot(18)));
}

#[test]
fn attestation_data_is_shown_if_the_ledger_permits_it_to_any_validator() {
    let datum = AttesterDatum { data: AttestationData::default(), duty: AttesterDuty::default() };
    let decision = Content::Attester([1, 2].into_iter().map(|number| (key(number), datum.clone())).collect());
    let query = ClientQuery::AttestationData { slot: SLOT, committee: CommitteeIndex(0) };
    let response = |permitted: &[u8]| {
        let permitted = permitted.iter().map(|number| (key(*number), Root::ZERO)).collect();
        steps(DutyKind::Attester).response(&decision, &permitted, &query)
    };
    assert!(matches!(response(&[2]), Ok(ClientResponse::AttestationData(data)) if data == datum.data));
    assert!(matches!(response(&[3]), Err(Reason::LedgerRefused)));
}

#[test]
fn an_aggregate_is_returned_to_its_own_committee() {
    let (data, signature) = (AttestationData::default(), SignatureBytes::ZERO);
    let aggregate = |committee| {
        Attestation::of_committee(Preset::Minimal, CommitteeIndex(committee), &[true], data, signature)
            .expect("the preset has that committee")
    };
    let decision = Content::Aggregator(std::sync::Arc::new(BTreeMap::from([
        (key(1), aggregate(0)),
        (key(2), aggregate(1)),
    ])));
    let response = |committee| {
        let committee = CommitteeIndex(committee);
        let query = ClientQuery::Aggregate { slot: SLOT, data_root: data.root(), committee };
        steps(DutyKind::Aggregator).response(&decision, &BTreeMap::new(), &query)
    };
    assert!(matches!(response(1), Ok(ClientResponse::Aggregate(responded)) if *responded == aggregate(1)));
    assert!(matches!(response(2), Err(Reason::NotTheDecidedValue)));
}

fn contribution(block: u8, subcommittee: u64) -> SyncCommitteeContribution {
    let (block, subcommittee) = (Root([block; 32]), SubcommitteeIndex(subcommittee));
    SyncCommitteeContribution::new(Preset::Minimal, SLOT, block, subcommittee, &[0], SignatureBytes::ZERO)
        .expect("a subcommittee has places")
}

#[test]
fn a_contribution_is_returned_to_its_own_subcommittee_and_block() {
    let decision = Content::SyncContribution(std::sync::Arc::new(BTreeMap::from([
        (key(1), vec![contribution(1, 0), contribution(1, 1)]),
        (key(2), vec![contribution(2, 1)]),
    ])));
    let response = |block, subcommittee| {
        let (block, subcommittee) = (Root([block; 32]), SubcommitteeIndex(subcommittee));
        let query = ClientQuery::Contribution { slot: SLOT, subcommittee, block };
        match steps(DutyKind::SyncContribution).response(&decision, &BTreeMap::new(), &query) {
            Ok(ClientResponse::Contribution(responded)) => Some(*responded),
            _ => None,
        }
    };
    assert_eq!(response(1, 0), Some(contribution(1, 0)));
    assert_eq!(response(1, 1), Some(contribution(1, 1)));
    assert_eq!(response(2, 1), Some(contribution(2, 1)));
    assert_eq!(response(3, 1), Some(contribution(1, 1)), "of another block there is none");
    assert_eq!(response(1, 2), None);
}

#[test]
fn a_member_proves_its_selection_for_each_of_its_subcommittees() {
    let mut node = Node::new();
    node.resolve_both(&[], &[(1, &[0]), (2, &[1, 3])]);
    let assignment = |(number, subcommittee)| Assignment {
        key: key(number),
        subcommittee: SubcommitteeIndex(subcommittee),
    };
    let assignments = steps(DutyKind::PrepareSyncContribution).assignments(node.view(), SLOT);
    assert_eq!(assignments, [(1, 0), (2, 1), (2, 3)].map(assignment));
}

/// On the main network one member in eight is selected.
#[test]
fn a_contribution_cannot_come_once_all_members_have_proved_that_they_are_not_selected() {
    let mut node = Node::of(Preset::Mainnet);
    node.resolve_both(&[], &[(1, &[0, 1]), (2, &[1])]);
    let proof = |is_selected| {
        let mut proofs = (0..=u8::MAX).map(|byte| SignatureBytes([byte; 96]));
        let found =
            proofs.find(|proof| eth::is_sync_committee_aggregator(Preset::Mainnet, proof) == is_selected);
        found.expect("one of so many")
    };
    let why = |node: &Node, subcommittee| {
        let (subcommittee, block) = (SubcommitteeIndex(subcommittee), Root::ZERO);
        let query = ClientQuery::Contribution { slot: SLOT, subcommittee, block };
        steps(DutyKind::SyncContribution).why_it_cannot_come(node.view(), SLOT, &query)
    };
    assert_eq!(why(&node, 1), None, "nobody has proved anything");
    node.prove(1, 1, proof(false));
    assert_eq!(why(&node, 1), None, "the other may be selected");
    node.prove(2, 1, proof(false));
    assert_eq!(why(&node, 1), Some(Reason::NotAnAggregator));
    node.prove(1, 0, proof(true));
    assert_eq!((why(&node, 0), why(&node, 2)), (None, None));
}

#[test]
fn a_share_signs_exits_of_a_validator_for_ten_epochs_at_most() {
    let mut node = Node::new();
    let share = |number| ShareIndex::new(number).expect("not zero");
    for epoch in 0..10 {
        let exit = VoluntaryExit { epoch: Epoch(epoch), validator_index: ValidatorIndex(1) };
        let partial =
            Partial { share: share(2), signed: Signed::Exit(exit), signature: SignatureBytes::ZERO };
        let duty = Duty::new(node.window.spec().first_slot(Epoch(epoch)), DutyKind::Exit);
        node.duties.state(duty).signatures.add(key(1), Root::ZERO, partial);
    }
    let used_up = |epoch, number| {
        let slot = node.window.spec().first_slot(Epoch(epoch));
        steps(DutyKind::Exit).used_up(node.view(), slot, share(number))
    };
    assert_eq!(used_up(10, 2), BTreeSet::from([key(1)]));
    assert!(used_up(9, 2).is_empty(), "that epoch is one of the ten");
    assert!(used_up(10, 3).is_empty(), "another share has signed none");
}

#[test]
fn a_kind_without_steps_of_its_own_signs_nothing() {
    let node = Node::new();
    let signed = Signed::Randao { epoch: Epoch(2) };
    for kind in [DutyKind::Signature, DutyKind::BuilderRegistration, DutyKind::InfoSync] {
        assert!(!steps(kind).is_signed(node.view(), SLOT, &key(1), &signed), "{kind}");
        assert!(steps(kind).fetch(node.view(), SLOT).is_none(), "{kind}");
        assert!(!steps(kind).has_no_validator(node.view(), SLOT), "{kind}: it is not known");
    }
    assert!(steps(DutyKind::Randao).is_signed(node.view(), SLOT, &key(1), &signed));
}

#[test]
fn what_is_signed_since_gloas_belongs_to_its_slot() {
    let node = Node::new();
    let of_slot = |kind, slot| match kind {
        DutyKind::PayloadAttestation => {
            let data = PayloadAttestationData { slot, ..PayloadAttestationData::default() };
            Signed::PayloadAttestation { data, validator: ValidatorIndex(1) }
        }
        DutyKind::Payload => Signed::Payload { slot, root: Root::ZERO },
        _ => Signed::ProposerPreferences(ProposerPreferences {
            proposal_slot: slot,
            ..ProposerPreferences::default()
        }),
    };
    for kind in [DutyKind::PayloadAttestation, DutyKind::Payload, DutyKind::ProposerPreferences] {
        let is_signed = |signed| steps(kind).is_signed(node.view(), SLOT, &key(1), &signed);
        assert!(is_signed(of_slot(kind, SLOT)), "{kind}");
        assert!(!is_signed(of_slot(kind, Slot(18))), "{kind}: of another slot");
        assert!(!is_signed(Signed::Randao { epoch: Epoch(2) }), "{kind}: of another kind");
    }
}

/// A client that requests such a duty is rejected immediately.
#[test]
fn nobody_has_a_duty_only_where_the_beacon_node_said_so() {
    let kinds = [
        DutyKind::Attester,
        DutyKind::Aggregator,
        DutyKind::SyncContribution,
        DutyKind::Proposer,
        DutyKind::PayloadAttestation,
    ];
    let has_nobody = |node: &Node| kinds.map(|kind| steps(kind).has_no_validator(node.view(), SLOT));
    let mut node = Node::new();
    assert_eq!(has_nobody(&node), [false; 5], "it is not known yet");
    node.resolve_both(&[1], &[(1, &[0])]);
    assert_eq!(has_nobody(&node), [false, false, false, true, true]);
    node.resolve(&[]);
    assert_eq!(has_nobody(&node), [true; 5]);
}
