//! Works out why a duty was missed, from how far it got and what delayed it.

use slashing::Rejection;

use crate::agreement::Agreement;
use crate::permit::PermitStatus;
use crate::state::{DutyState, Phase};
use crate::{Assignment, Content, Duty, DutyKind, Reason};

/// How far one validator's duty progressed. Used to explain a miss.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Progress {
    /// The local validator client has submitted its partial signature for this duty.
    pub(crate) own_partial: bool,
    pub(crate) complete: bool,
    /// No block could be requested, because the nodes' partial RANDAO reveals have not been combined into the validator's reveal.
    pub(crate) randao_incomplete: bool,
    pub(crate) duties_known: bool,
    /// Whether a missed duty may be blamed on wrong duty assignments (`Reason::DutiesUnknown`), because they came from a beacon node that
    /// was missing blocks.
    ///
    /// Leave this false when working out an error for the validator client. The client gets `DutiesUnknown` as a server error. The node
    /// would then look broken even in harmless cases, such as having no aggregate to return.
    pub(crate) duties_from_lagging_node: bool,
    /// How many different signing roots appear in the partial signatures for this validator. More than one means that the nodes signed
    /// different messages.
    pub(crate) roots: usize,
    /// How many key shares have provided a partial signature, whether or not they signed the same message.
    pub(crate) shares: usize,
    /// The number of partial signatures needed for a group signature.
    pub(crate) threshold: usize,
    /// Set if this duty is still waiting for the output of an earlier duty. The reason says what is missing, such as the selection proofs,
    /// the attestation data that the cluster agreed on, or a sync committee message.
    pub(crate) prerequisite: Option<Reason>,
    pub(crate) delays: Delays,
}

/// What delayed a duty. A missed duty is blamed on the step that was slow, not on the later step that ran out of time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Delays {
    pub(crate) block_late: bool,
    /// The cluster reached consensus so close to the duty's deadline that too little time was left to sign.
    pub(crate) decided_late: bool,
    /// The slashing DB, which must record a message on disk before it may be signed, was so slow that too little time was left to sign.
    pub(crate) permit_late: bool,
    /// The slot's head block was optimistic (not verified by the execution client), which keeps the validator client from signing. Set only
    /// for sync committee messages and their selection proofs.
    pub(crate) head_optimistic: bool,
    /// True if this node's beacon nodes are failing or behind, which can explain why the duty appears to be missed.
    ///
    /// Set if none of them is healthy. For a block proposal, also set if the published block has reached the peers' beacon nodes but not
    /// this node's.
    pub(crate) beacon_nodes_ail: bool,
    /// True if the missed attestation or proposal may not have been this validator's duty at all. There are two signs of that:
    ///
    /// - The beacon nodes no longer list the validator for the slot.
    /// - For an attestation, all of this node's beacon nodes were unhealthy when consensus decided. A beacon node that is missing blocks
    ///   can compute the wrong duties.
    pub(crate) duties_in_doubt: bool,
    /// The number of peers whose partial signature arrived only after the deadline.
    pub(crate) late_shares: usize,
    /// Why this node refused to give the validator client the data to sign, if it did. For an aggregation duty, a refusal of the slot's
    /// attestation data counts, because clients aggregate only what they have attested to.
    pub(crate) turned_away: Option<MissCause<'static>>,
}

/// Why a duty was not done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MissCause<'a> {
    /// The reason to report, which identifies the step at which the duty stopped.
    pub(crate) reason: Reason,
    /// The slashing DB's error, if the duty failed because the slashing DB did not allow signing.
    pub(crate) rejection: Option<&'a Rejection>,
}

impl From<Reason> for MissCause<'_> {
    fn from(reason: Reason) -> Self {
        MissCause { reason, rejection: None }
    }
}

/// Returns why the duty was missed. If `assignment` is given, returns the cause for that validator (and subcommittee).
pub(crate) fn miss_cause<'a>(
    duty: Duty,
    assignment: Option<&Assignment>,
    state: Option<&'a DutyState>,
    progress: Progress,
) -> MissCause<'a> {
    let stop = stopped_at(duty, assignment, state, progress);
    let Delays {
        block_late,
        decided_late,
        permit_late,
        head_optimistic,
        beacon_nodes_ail,
        duties_in_doubt,
        late_shares,
        turned_away,
    } = progress.delays;
    let is_unsigned = matches!(stop.reason, Reason::ValidatorClientSilent | Reason::PartialsMissing);
    let are_enough = late_shares > 0 && progress.shares + late_shares >= progress.threshold;
    match stop.reason {
        Reason::ValidatorClientSilent if let Some(cause) = turned_away => cause,
        Reason::OmitsValidators if duties_in_doubt => Reason::DutiesUnknown.into(),
        // A validator client does not sign a block for a proposer that its beacon node has not named.
        Reason::ValidatorClientSilent if duties_in_doubt && duty.kind == DutyKind::Proposer => {
            Reason::DutiesUnknown.into()
        }
        reason if progress.duties_from_lagging_node && follows_from_wrong_duties(duty, reason) => {
            Reason::DutiesUnknown.into()
        }
        Reason::Undecided if block_late => Reason::BlockLate.into(),
        _ if is_unsigned && decided_late && block_late => Reason::BlockLate.into(),
        _ if is_unsigned && decided_late => Reason::DecidedLate.into(),
        Reason::ValidatorClientSilent if permit_late => Reason::LedgerUnavailable.into(),
        Reason::ValidatorClientSilent if head_optimistic => Reason::HeadOptimistic.into(),
        // Only its beacon nodes show a node that the leader has published a block, and its client the duties and the head.
        Reason::LeaderDidNotPublish if beacon_nodes_ail && duty.kind == DutyKind::Proposer => {
            Reason::PublicationUnseen.into()
        }
        Reason::ValidatorClientSilent if beacon_nodes_ail && !duty.kind.has_consensus() => {
            Reason::BeaconNodeSilent.into()
        }
        Reason::PartialsMissing if are_enough => Reason::PartialsLate.into(),
        _ => stop,
    }
}

/// Whether a wrong duty assignment from the local beacon node could explain why `duty` failed with `reason`.
///
/// If the beacon node names the wrong validator, this node attempts a duty that its peers do not have. The attempt then fails for lack of
/// consensus or of partial signatures.
fn follows_from_wrong_duties(duty: Duty, reason: Reason) -> bool {
    match reason {
        Reason::OmitsValidators
        | Reason::RandaoIncomplete
        | Reason::SelectionsMissing
        | Reason::AttestationUndecided
        | Reason::Undecided => true,
        // After a decision for the validator the duty is the right one.
        Reason::PartialsMissing => !duty.kind.has_consensus(),
        _ => false,
    }
}

/// Returns the step at which the duty stopped. Ignores whether a delay in an earlier step was the underlying cause.
fn stopped_at<'a>(
    duty: Duty,
    assignment: Option<&Assignment>,
    state: Option<&'a DutyState>,
    progress: Progress,
) -> MissCause<'a> {
    if progress.prerequisite == Some(Reason::LeaderDidNotPublish)
        && (progress.complete || duty.kind == DutyKind::Payload)
    {
        return Reason::LeaderDidNotPublish.into();
    }
    if progress.complete {
        return Reason::PublicationFailed.into();
    }
    if !duty.kind.has_consensus() {
        return unsigned(duty, progress).into();
    }
    let started = state.and_then(|state| {
        let agreement = state.agreement.as_deref()?;
        agreement.started.map(|_| (state, agreement))
    });
    let Some((state, agreement)) = started else {
        let missing = progress.prerequisite.unwrap_or(Reason::Undecided);
        return if progress.duties_known { missing.into() } else { Reason::DutiesUnknown.into() };
    };
    match &state.phase {
        Phase::Idle
        | Phase::AwaitingSelection
        | Phase::AwaitingBlock
        | Phase::WithoutBlock
        | Phase::Agreeing => undecided(duty, agreement, progress),
        Phase::DecidedWithoutValue { .. } => Reason::Undecided.into(),
        Phase::Decided(PermitStatus::Refused(reason) | PermitStatus::Withheld(reason)) => (*reason).into(),
        Phase::Decided(PermitStatus::NotRequested) => decided(duty, assignment, agreement, progress).into(),
        // A permit that was withheld until the last moment has left the ledger no time.
        Phase::Decided(PermitStatus::Requested) => {
            state.withheld_too_long.unwrap_or(Reason::LedgerUnavailable).into()
        }
        Phase::Decided(PermitStatus::Unavailable { rejection, .. }) => {
            MissCause { reason: Reason::LedgerUnavailable, rejection: Some(rejection) }
        }
        Phase::Decided(PermitStatus::Denied(refused)) => {
            match assignment.map(|assignment| refused.get(&assignment.key)) {
                Some(None) => Reason::OmitsValidators.into(),
                rejection => MissCause { reason: Reason::LedgerRefused, rejection: rejection.flatten() },
            }
        }
        Phase::Decided(PermitStatus::Granted { roots, refused }) => match assignment {
            Some(assignment) if !roots.contains_key(&assignment.key) => match refused.get(&assignment.key) {
                Some(rejection) => MissCause { reason: Reason::LedgerRefused, rejection: rejection.as_ref() },
                None => Reason::OmitsValidators.into(),
            },
            _ => unsigned(duty, progress).into(),
        },
    }
}

fn undecided(duty: Duty, agreement: &Agreement, progress: Progress) -> MissCause<'_> {
    if let Some((reason, rejection)) = &agreement.refused {
        return MissCause { reason: *reason, rejection: Some(rejection) };
    }
    let reason = match duty.kind {
        _ if agreement.role == qbft::Role::Observer => Reason::StartedLate,
        DutyKind::Proposer if progress.randao_incomplete => Reason::RandaoIncomplete,
        _ if progress.prerequisite.is_some() => progress.prerequisite.unwrap_or(Reason::Undecided),
        _ if agreement.own.value.is_none() => agreement.own.refused.unwrap_or(Reason::BeaconNodeSilent),
        _ => Reason::Undecided,
    };
    reason.into()
}

/// Returns why a non-slashable duty, such as an aggregation, was missed even though consensus had decided on its data. Either the decided
/// data leaves out the validator, or signing or publishing did not finish.
fn decided(duty: Duty, assignment: Option<&Assignment>, agreement: &Agreement, progress: Progress) -> Reason {
    let holds = |assignment: &Assignment| match agreement.decision() {
        Some(Content::Aggregator(set)) => set.contains_key(&assignment.key),
        // All aggregators of a subcommittee sign the same contribution, whichever of them it is listed under.
        Some(Content::SyncContribution(set)) => set
            .values()
            .flatten()
            .any(|contribution| contribution.subcommittee_index() == assignment.subcommittee),
        Some(Content::PayloadAttestation(votes)) => votes.contains_key(&assignment.key),
        _ => false,
    };
    if assignment.is_some_and(|assignment| !holds(assignment)) {
        Reason::OmitsValidators
    } else {
        unsigned(duty, progress)
    }
}

/// Returns the reason for a duty that failed at the signing step: this node knew what to sign, but got no combined signature. Either its
/// own validator client did not sign, or the nodes signed different heads, or too few partial signatures arrived.
fn unsigned(duty: Duty, progress: Progress) -> Reason {
    let signs_a_head = duty.kind == DutyKind::SyncMessage;
    if !progress.own_partial {
        Reason::ValidatorClientSilent
    } else if signs_a_head && progress.roots > 1 && progress.shares >= progress.threshold {
        Reason::HeadsDiffer
    } else {
        Reason::PartialsMissing
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use cluster::GroupKey;
    use eth::{
        Attestation, AttestationData, CommitteeIndex, Epoch, Fork, Genesis, Preset, PublicKeyBytes, Root,
        SignatureBytes, Slot, Spec, SubcommitteeIndex, SyncCommitteeContribution, Version,
    };
    use qbft::{Hash, PeerIndex, Role, Time};

    use super::*;
    use crate::Value;
    use crate::window::Window;

    const SLOT: Slot = Slot(10);

    /// A node that knows the duties and whose client has signed; of three signatures none is missing.
    const SIGNED: Progress = Progress {
        own_partial: true,
        complete: false,
        randao_incomplete: false,
        duties_known: true,
        duties_from_lagging_node: false,
        roots: 1,
        shares: 3,
        threshold: 3,
        prerequisite: None,
        delays: Delays {
            block_late: false,
            decided_late: false,
            permit_late: false,
            head_optimistic: false,
            beacon_nodes_ail: false,
            duties_in_doubt: false,
            late_shares: 0,
            turned_away: None,
        },
    };

    fn key(number: u8) -> GroupKey {
        GroupKey(PublicKeyBytes([number; 48]))
    }

    fn value(content: Content) -> Value {
        Value { hash: Hash([1; 32]), content, bytes: Arc::from([]) }
    }

    fn aggregates() -> Content {
        let (data, committee) = (AttestationData::default(), CommitteeIndex(0));
        let aggregate =
            Attestation::of_committee(Preset::Minimal, committee, &[true], data, SignatureBytes::ZERO)
                .expect("every preset has a committee 0");
        Content::Aggregator(Arc::new(BTreeMap::from([(key(1), aggregate)])))
    }

    fn contributions() -> Content {
        let (subcommittee, signature) = (SubcommitteeIndex(2), SignatureBytes::ZERO);
        let one =
            SyncCommitteeContribution::new(Preset::Minimal, SLOT, Root::ZERO, subcommittee, &[0], signature)
                .expect("a subcommittee has places");
        Content::SyncContribution(Arc::new(BTreeMap::from([(key(1), vec![one])])))
    }

    /// A duty that has begun, as far as the node has come with it.
    fn begun(kind: DutyKind, phase: Phase, change: impl FnOnce(&mut Agreement)) -> (Duty, DutyState) {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        let window = Window::new(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu));
        let duty = Duty::new(SLOT, kind);
        let config = crate::ConsensusRules::CHARON.instance(duty, 4, Role::Voter, &window);
        let mut agreement = Agreement::new(duty, PeerIndex(0), config, crate::Protocol::Charon, 0, &window);
        agreement.started = Some(Time(0));
        change(&mut agreement);
        let mut state = DutyState::new(duty);
        (state.phase, state.agreement) = (phase, Some(Box::new(agreement)));
        (duty, state)
    }

    /// Why the first validator missed the duty.
    fn missed((duty, state): &(Duty, DutyState), progress: Progress) -> Reason {
        let why = miss_cause(*duty, Some(&key(1).into()), Some(state), progress);
        assert_eq!(why.rejection, None);
        why.reason
    }

    #[test]
    fn a_node_without_a_healthy_beacon_node_blames_neither_the_leader_nor_its_client() {
        let unpublished =
            Progress { complete: true, prerequisite: Some(Reason::LeaderDidNotPublish), ..SIGNED };
        let unsigned = Progress { own_partial: false, ..SIGNED };
        for (kind, progress, reasons) in [
            (DutyKind::Proposer, unpublished, [Reason::LeaderDidNotPublish, Reason::PublicationUnseen]),
            (DutyKind::SyncMessage, unsigned, [Reason::ValidatorClientSilent, Reason::BeaconNodeSilent]),
        ] {
            let why = |beacon_nodes_ail| {
                let progress =
                    Progress { delays: Delays { beacon_nodes_ail, ..Delays::default() }, ..progress };
                miss_cause(Duty::new(SLOT, kind), None, None, progress).reason
            };
            assert_eq!([false, true].map(why), reasons);
        }
    }

    #[test]
    fn peers_are_not_expected_to_join_a_duty_that_a_lagging_beacon_node_has_named() {
        let lagging = Progress { duties_from_lagging_node: true, ..SIGNED };
        let proposing = begun(DutyKind::Proposer, Phase::Agreeing, |_| {});
        let reason = missed(&proposing, Progress { randao_incomplete: true, ..lagging });
        assert_eq!((reason, reason.peers_could_sign()), (Reason::DutiesUnknown, false));
        let roots = BTreeMap::from([(key(1), Root::ZERO)]);
        let permitted = Phase::Decided(PermitStatus::Granted { roots, refused: BTreeMap::new() });
        let decided = begun(DutyKind::Attester, permitted, |_| {});
        assert_eq!(missed(&decided, lagging), Reason::PartialsMissing, "the decision confirms the duty");
    }

    #[test]
    fn a_client_is_not_blamed_for_the_block_of_a_proposer_that_its_beacon_node_has_not_named() {
        let roots = BTreeMap::from([(key(1), Root::ZERO)]);
        let permitted = Phase::Decided(PermitStatus::Granted { roots, refused: BTreeMap::new() });
        let decided = begun(DutyKind::Proposer, permitted, |_| {});
        let why = |duties_in_doubt| {
            let delays = Delays { duties_in_doubt, ..Delays::default() };
            missed(&decided, Progress { own_partial: false, delays, ..SIGNED })
        };
        assert_eq!([false, true].map(why), [Reason::ValidatorClientSilent, Reason::DutiesUnknown]);
    }

    #[test]
    fn what_is_complete_was_not_taken_and_what_is_not_lacks_a_client_a_head_or_peers() {
        let why = |kind, progress| miss_cause(Duty::new(SLOT, kind), None, None, progress).reason;
        let (signing, proving) = (DutyKind::SyncMessage, DutyKind::PrepareAggregator);
        assert_eq!(why(signing, Progress { complete: true, ..SIGNED }), Reason::PublicationFailed);
        assert_eq!(why(signing, Progress { own_partial: false, ..SIGNED }), Reason::ValidatorClientSilent);
        assert_eq!(why(signing, SIGNED), Reason::PartialsMissing);
        assert_eq!(why(signing, Progress { roots: 2, ..SIGNED }), Reason::HeadsDiffer);
        assert_eq!(why(signing, Progress { roots: 2, shares: 2, ..SIGNED }), Reason::PartialsMissing);
        assert_eq!(
            why(proving, Progress { roots: 2, ..SIGNED }),
            Reason::PartialsMissing,
            "it signs no head"
        );
    }

    #[test]
    fn what_has_not_begun_lacks_what_it_builds_on() {
        let why = |progress| miss_cause(Duty::new(SLOT, DutyKind::Aggregator), None, None, progress).reason;
        let prerequisite = Some(Reason::SelectionsMissing);
        assert_eq!(why(SIGNED), Reason::Undecided);
        assert_eq!(why(Progress { prerequisite, ..SIGNED }), Reason::SelectionsMissing);
        assert_eq!(why(Progress { prerequisite, duties_known: false, ..SIGNED }), Reason::DutiesUnknown);
    }

    #[test]
    fn what_is_undecided_lacks_the_first_thing_that_is_missing() {
        let begun = |kind, change: fn(&mut Agreement)| begun(kind, Phase::Agreeing, change);
        let has_value = |agreement: &mut Agreement| agreement.own.value = Some(value(aggregates()));
        let (voting, proposing) = (begun(DutyKind::Attester, |_| {}), begun(DutyKind::Proposer, |_| {}));
        let without_reveal = Progress { randao_incomplete: true, ..SIGNED };
        assert_eq!(missed(&voting, without_reveal), Reason::BeaconNodeSilent, "a vote needs no reveal");
        assert_eq!(missed(&proposing, without_reveal), Reason::RandaoIncomplete);
        assert_eq!(missed(&proposing, SIGNED), Reason::BeaconNodeSilent);
        let without_vote = Progress { prerequisite: Some(Reason::AttestationUndecided), ..SIGNED };
        assert_eq!(missed(&voting, without_vote), Reason::AttestationUndecided);
        assert_eq!(missed(&begun(DutyKind::Attester, has_value), SIGNED), Reason::Undecided);
        let late = begun(DutyKind::Attester, |agreement| agreement.role = Role::Observer);
        assert_eq!(missed(&late, SIGNED), Reason::StartedLate);
        let refused = begun(DutyKind::Attester, |agreement| {
            agreement.refused =
                Some((Reason::LedgerRefusesValue, Rejection::DoubleVote { target_epoch: Epoch(1) }));
        });
        let double = Rejection::DoubleVote { target_epoch: Epoch(1) };
        let expected = MissCause { reason: Reason::LedgerRefusesValue, rejection: Some(&double) };
        assert_eq!(miss_cause(refused.0, None, Some(&refused.1), SIGNED), expected);
    }

    #[test]
    fn what_was_decided_stops_at_the_ledger_or_at_the_client() {
        let decided = |permit| begun(DutyKind::Attester, Phase::Decided(permit), |_| {});
        assert_eq!(missed(&decided(PermitStatus::Refused(Reason::WrongSlot)), SIGNED), Reason::WrongSlot);
        assert_eq!(missed(&decided(PermitStatus::Withheld(Reason::RunTwice)), SIGNED), Reason::RunTwice);
        assert_eq!(missed(&decided(PermitStatus::Requested), SIGNED), Reason::LedgerUnavailable);
        let closed = Rejection::LedgerClosed;
        let (duty, state) = decided(PermitStatus::Unavailable { retry_at: None, rejection: closed.clone() });
        let expected = MissCause { reason: Reason::LedgerUnavailable, rejection: Some(&closed) };
        assert_eq!(miss_cause(duty, None, Some(&state), SIGNED), expected);

        // The ledger permits the first validator to sign, refuses the second, and has taken its word back for the third.
        let (duty, state) = decided(PermitStatus::Granted {
            roots: BTreeMap::from([(key(1), Root::ZERO)]),
            refused: BTreeMap::from([(key(2), Some(closed.clone())), (key(3), None)]),
        });
        let why = |number| miss_cause(duty, Some(&key(number).into()), Some(&state), SIGNED);
        assert_eq!(why(1), Reason::PartialsMissing.into());
        assert_eq!(why(2), MissCause { reason: Reason::LedgerRefused, rejection: Some(&closed) });
        assert_eq!(why(3), Reason::LedgerRefused.into());
        assert_eq!(why(4), Reason::OmitsValidators.into(), "the decision is not about it");
    }

    #[test]
    fn who_is_not_in_the_decision_was_left_out() {
        for (kind, content, subcommittee) in
            [(DutyKind::Aggregator, aggregates(), 0), (DutyKind::SyncContribution, contributions(), 2)]
        {
            let (duty, state) = begun(kind, Phase::Decided(PermitStatus::NotRequested), |agreement| {
                agreement.values.hold(value(content));
                agreement.decide(Hash([1; 32]));
            });
            let assignment = |number, subcommittee| Assignment {
                key: key(number),
                subcommittee: SubcommitteeIndex(subcommittee),
            };
            let why =
                |assignment: Option<&Assignment>| miss_cause(duty, assignment, Some(&state), SIGNED).reason;
            assert_eq!(why(None), Reason::PartialsMissing, "{kind}");
            assert_eq!(why(Some(&assignment(1, subcommittee))), Reason::PartialsMissing, "{kind}");
            if kind == DutyKind::SyncContribution {
                assert_eq!(why(Some(&assignment(2, subcommittee))), Reason::PartialsMissing);
                assert_eq!(why(Some(&assignment(1, 1))), Reason::OmitsValidators);
            } else {
                assert_eq!(why(Some(&assignment(2, subcommittee))), Reason::OmitsValidators);
            }
        }
    }
}
