//! The kinds of inputs and outputs of an engine. Each list consists of the patterns of one `match`.

use duty::beacon_nodes::{Condition, Ranking};
use duty::{
    BeaconNodeId, BlockStatus, ClientQuery, ClientResponse, DoppelgangerEnd, DuplicateStatus, DutyFault,
    DutyKind, DutyReport, EngineEvent, Fetch, FetchInfo, Head, Input, Marker, Output, PeerMessage,
    Publication, SkipCause, Submission, To, TrustReason, WatermarkReply,
};
use qbft::{Kind, Missing};
use slashing::Rejection;

/// Names each pattern. The compiler refuses an incomplete `match`, and with it an incomplete list.
macro_rules! kinds {
    ($(#[$about:meta])* $name:ident of $of:ty { $($pattern:pat => $kind:ident),+ $(,)? }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name { $($kind),+ }

        impl $name {
            pub const ALL: &'static [$name] = &[$($name::$kind),+];
        }

        impl From<&$of> for $name {
            fn from(it: &$of) -> $name {
                match it { $($pattern => $name::$kind),+ }
            }
        }
    };
}

kinds! {
    InputKind of Input {
        Input::Tick => Tick,
        Input::Leave => Leave,
        Input::Joined(_) | Input::Revealed { .. } | Input::Prefer(_) | Input::Keeper(_) => Izar,
        Input::FeeRecipients(_) => FeeRecipients,
        Input::Builders(_) | Input::TakesBuilders(_) => Builders,
        Input::GathersProofs(_) => GathersProofs,
        Input::Brake(_) => Brake,
        Input::SharesContradicted(_) => SharesContradicted,
        Input::DoubtedPeers(_) => DoubtedPeers,
        Input::SharesConfirmed(_) => SharesConfirmed,
        Input::Slashed(_) => Slashed,
        Input::Resolved(_) => Resolved,
        Input::ResolveFailed(_) => ResolveFailed,
        Input::Head { head: Head { is_optimistic: false, .. }, .. } => Head,
        Input::Head { head: Head { is_optimistic: true, .. }, .. } => OptimisticHead,
        Input::SyncStatus { status: Some(_), .. } => SyncStatus,
        Input::SyncStatus { status: None, .. } => NoSyncStatus,
        Input::Clients { .. } => Clients,
        Input::CheckpointsPolled { data: Some(_), .. } => CheckpointsPolled,
        Input::CheckpointsPolled { data: None, .. } => CheckpointPollFailed,
        Input::Fetched { info: FetchInfo { is_optimistic: true, .. }, .. } => FetchedOptimistic,
        Input::Fetched { info: FetchInfo { source: BeaconNodeId(1..), .. }, .. } => FetchedFromAnother,
        Input::Fetched { .. } => Fetched,
        Input::Liveness { liveness: Some(_), .. } => Liveness,
        Input::Liveness { liveness: None, .. } => LivenessUnknown,
        Input::BlocksSearched(Some(_)) => BlocksSearched,
        Input::BlocksSearched(None) | Input::Balances(_) => SearchFailed,
        Input::Sighted(_) => Sighted,
        Input::SightingVerified { .. } => SightingVerified,
        Input::Priorities { .. } => Priorities,
        Input::WallTime { .. } => WallTime,
        Input::FetchFailed { .. } => FetchFailed,
        Input::HeadPayload { .. } => HeadPayload,
        Input::BlockChecked { status: BlockStatus::Unknown, .. } => BlockIsUnknown,
        Input::BlockChecked { status: BlockStatus::Known { .. }, .. } => BlockIsKnown,
        Input::BlockChecked { status: BlockStatus::Optimistic, .. } => BlockIsOptimistic,
        Input::Published { accepted: true, .. } => Published,
        Input::Published { accepted: false, .. } => NotPublished,
        Input::Consensus { .. } => Consensus,
        Input::Partials { .. } => Partials,
        Input::Message { .. } => Message,
        Input::Connected(_) => Connected,
        Input::Disconnected(_) => Disconnected,
        Input::PeerInfo { reads_plural_contributions: true, .. } => PeerReadsPlurals,
        Input::PeerInfo { reads_plural_contributions: false, .. } => PeerReadsNoPlurals,
        Input::PeerClock { .. } => PeerClock,
        Input::Query { query: ClientQuery::AttestationData { .. }, .. } => QueriesAttestationData,
        Input::Query { query: ClientQuery::Block { .. }, .. } => QueriesBlock,
        Input::Query { query: ClientQuery::Aggregate { .. }, .. } => QueriesAggregate,
        Input::Query { query: ClientQuery::Contribution { .. }, .. } => QueriesContribution,
        Input::Query { query: ClientQuery::CommitteeSelections(_), .. } => QueriesCommitteeSelections,
        Input::Query { query: ClientQuery::SyncSelections(_), .. } => QueriesSyncSelections,
        Input::Query { query: ClientQuery::Aggregators(_), .. } => QueriesAggregators,
        Input::Query { query: ClientQuery::Payload { .. }, .. } => QueriesPayload,
        Input::Query { query: ClientQuery::PayloadAttestationData { .. }, .. } => QueriesPayloadVote,
        Input::Query { query: ClientQuery::SyncHead { .. }, .. } => QueriesSyncHead,
        Input::Submit { submission: Submission::Attestations(_), .. } => SubmitsAttestations,
        Input::Submit { submission: Submission::Block(_), .. } => SubmitsBlock,
        Input::Submit { submission: Submission::Aggregates(_), .. } => SubmitsAggregates,
        Input::Submit { submission: Submission::SyncMessages(_), .. } => SubmitsSyncMessages,
        Input::Submit { submission: Submission::Contributions(_), .. } => SubmitsContributions,
        Input::Submit { submission: Submission::Exit(_), .. } => SubmitsExit,
        Input::Submit { submission: Submission::Payload(_), .. } => SubmitsPayload,
        Input::Submit { submission: Submission::PayloadAttestations(_), .. } => SubmitsPayloadVotes,
        Input::Submit { submission: Submission::ProposerPreferences(_), .. } => SubmitsPreferences,
        Input::Submit { submission: Submission::BuilderRequests(_), .. } => SubmitsBuilderRequests,
        Input::Consulted { .. } => Consulted,
        Input::Permitted { permit: Ok(_), .. } => Permitted,
        Input::Permitted { permit: Err(_), .. } => NotPermitted,
        Input::Verified { .. } => Verified,
        Input::Combined { .. } => Combined,
        Input::WatermarkQuery { .. } => WatermarkQuery,
        Input::WatermarkReply { reply: WatermarkReply { duplicate: None, .. }, .. } => WatermarkReply,
        Input::WatermarkReply { reply: WatermarkReply { duplicate: Some(_), .. }, .. } => WatermarkReplyWithDuplicate,
        Input::WatermarksUnsupported(_) => WatermarksUnsupported,
        Input::FastForwarded(Ok(_)) => FastForwarded,
        Input::FastForwarded(Err(_)) => NotFastForwarded,
    }
}

kinds! {
    OutputKind of Output {
        Output::Resolve(_) => Resolve,
        Output::Fetch { what: Fetch::Attestation(_), .. } => FetchAttestation,
        Output::Fetch { what: Fetch::Block { blind: false, .. }, .. } => FetchBlock,
        Output::Fetch { what: Fetch::Block { blind: true, .. }, .. } => FetchBlockToBlind,
        Output::Fetch { what: Fetch::Aggregates { .. }, .. } => FetchAggregates,
        Output::Fetch { what: Fetch::Contributions(_), .. } => FetchContributions,
        Output::Fetch { what: Fetch::PayloadAttestation(_), .. } => FetchPayloadVote,
        Output::PollCheckpoints { .. } => PollCheckpoints,
        Output::RankBeaconNodes(Ranking { needs_spares: false, .. }) => RankBeaconNodes,
        Output::RankBeaconNodes(Ranking { needs_spares: true, .. }) => CallSpares,
        Output::FollowHead { .. } => FollowHead,
        Output::CheckLiveness(_) => CheckLiveness,
        Output::SearchBlocks(_) => SearchBlocks,
        Output::VerifySighting { .. } => VerifySighting,
        Output::StoreUnchecked(_) => StoreUnchecked,
        Output::ExchangePriorities { .. } => ExchangePriorities,
        Output::MeasureClocks => MeasureClocks,
        Output::AnnounceHead(_) => AnnounceHead,
        Output::TakeUpWallTime { .. } => TakeUpWallTime,
        Output::Restart => Restart,
        Output::Reveal { .. } | Output::SignWithKeepers { .. } | Output::StoreWatched(_) | Output::SendMessage { message: PeerMessage::Keeper { .. }, .. } | Output::Publish { what: Publication::Xmss(_), .. } => Izar,
        Output::StoreBrake(_) => StoreBrake,
        Output::StoreSelections { .. } => StoreSelections,
        Output::DeleteMarker(Marker::Doppelganger) => DeleteDoppelgangerMarker,
        Output::DeleteMarker(Marker::AfterCharon) => DeleteCharonMarker,
        Output::Register(_) => Register,
        Output::Subscribe(_) => Subscribe,
        Output::CheckBlock { .. } => CheckBlock,
        Output::Publish { what: Publication::Attestations(_), .. } => PublishAttestations,
        Output::Publish { what: Publication::Block(_), .. } => PublishBlock,
        Output::Publish { what: Publication::Aggregates(_), .. } => PublishAggregates,
        Output::Publish { what: Publication::SyncMessages(_), .. } => PublishSyncMessages,
        Output::Publish { what: Publication::Contributions(_), .. } => PublishContributions,
        Output::Publish { what: Publication::Exit(_), .. } => PublishExit,
        Output::Publish { what: Publication::Payload(_), .. } => PublishPayload,
        Output::Publish { what: Publication::PayloadAttestations(_), .. } => PublishPayloadVotes,
        Output::Publish { what: Publication::ProposerPreferences(_), .. } => PublishPreferences,
        Output::Publish { what: Publication::BuilderRequests(_), .. } => PublishBuilderRequests,
        Output::Send { .. } => Send,
        Output::SendMessage { message: PeerMessage::Status(_), .. } => SendStatus,
        Output::SendMessage { message: PeerMessage::BeaconNodes(_), .. } => SendBeaconReport,
        Output::SendMessage { message: PeerMessage::Slashed(_), .. } => SendSlashings,
        Output::SendMessage { message: PeerMessage::Evidence(_), .. } => SendEvidence,
        Output::SendMessage { message: PeerMessage::Skip { .. }, .. } => SendSkip,
        Output::SendMessage { message: PeerMessage::ValueRequest { .. }, .. } => SendValueRequest,
        Output::SendMessage { message: PeerMessage::Value { .. }, .. } => SendValue,
        Output::SendMessage { message: PeerMessage::Payload(_), .. } => SendPayload,
        Output::SendMessage { message: PeerMessage::BlockRequest { .. }, .. } => SendBlockRequest,
        Output::SendMessage { message: PeerMessage::WholeBlock(_), .. } => SendWholeBlock,
        Output::SendMessage { message: PeerMessage::SyncHead { .. }, .. } => SendSyncHead,
        Output::SendPartials { to: To::All, .. } => SendPartials,
        Output::SendPartials { to: To::Peer(_), .. } => SendPartialsAgain,
        Output::WatermarkQuery { .. } => SendWatermarkQuery,
        Output::WatermarkReply { .. } => SendWatermarkReply,
        Output::FastForward(_) => FastForward,
        Output::StoreWatermarks(_) => StoreWatermarks,
        Output::Respond { response: ClientResponse::AttestationData(_), .. } => ResponseAttestationData,
        Output::Respond { response: ClientResponse::Block(_), .. } => ResponseBlock,
        Output::Respond { response: ClientResponse::Aggregate(_), .. } => ResponseAggregate,
        Output::Respond { response: ClientResponse::Contribution(_), .. } => ResponseContribution,
        Output::Respond { response: ClientResponse::CommitteeSelections(_), .. } => ResponseCommitteeSelections,
        Output::Respond { response: ClientResponse::SyncSelections(_), .. } => ResponseSyncSelections,
        Output::Respond { response: ClientResponse::Aggregators(_), .. } => ResponseAggregators,
        Output::Respond { response: ClientResponse::Payload(_), .. } => ResponsePayload,
        Output::Respond { response: ClientResponse::PayloadAttestationData(_), .. } => ResponsePayloadVote,
        Output::Respond { response: ClientResponse::SyncHead(_), .. } => ResponseSyncHead,
        Output::Respond { response: ClientResponse::Received(_), .. } => ResponseReceived,
        Output::Respond { response: ClientResponse::Refused(_), .. } => ResponseRefused,
        Output::Consult { .. } => Consult,
        Output::Permit { .. } => Permit,
        Output::Verify { .. } => Verify,
        Output::Combine { .. } => Combine,
        Output::Event(_) => Event,
    }
}

kinds! {
    EventKind of EngineEvent {
        EngineEvent::Started(_) => Started,
        EngineEvent::RoundTimeout { missing: Missing::Proposal, .. } => RoundLackedProposal,
        EngineEvent::RoundTimeout { missing: Missing::Verdict, .. } => RoundLackedVerdict,
        EngineEvent::RoundTimeout { missing: Missing::Prepares, .. } => RoundLackedPrepares,
        EngineEvent::RoundTimeout { missing: Missing::Commits, .. } => RoundLackedCommits,
        EngineEvent::SkipRequested { cause: SkipCause::LeaderAbsent, .. } => SkipsLeaderAbsent,
        EngineEvent::SkipRequested { cause: SkipCause::ViewsDiffer, .. } => SkipsViewsDiffer,
        EngineEvent::SkipRequested { cause: SkipCause::ValueRefused, .. } => SkipsValueRefused,
        EngineEvent::SkipRequested { cause: SkipCause::TimedOut, .. } => SkipsTimedOut,
        EngineEvent::Protocol(_) => Protocol,
        EngineEvent::ValidatorsChecked { .. } => ValidatorsChecked,
        EngineEvent::GapWait(_) => GapWait,
        EngineEvent::EvidenceFound(_) => EvidenceFound,
        EngineEvent::BeaconNodes(_) => BeaconNodes,
        EngineEvent::BeaconNode { condition: Condition::Healthy, .. } => BeaconNodeHealthy,
        EngineEvent::BeaconNode { condition: Condition::Idle, .. } => BeaconNodeIdle,
        EngineEvent::BeaconNode { condition: Condition::Syncing, .. } => BeaconNodeSyncing,
        EngineEvent::BeaconNode { condition: Condition::Behind, .. } => BeaconNodeBehind,
        EngineEvent::BeaconNode { condition: Condition::Unreliable, .. } => BeaconNodeUnreliable,
        EngineEvent::BeaconNode { condition: Condition::NoExecution, .. } => BeaconNodeNoExecution,
        EngineEvent::BeaconNode { condition: Condition::OtherFork, .. } => BeaconNodeOtherFork,
        EngineEvent::BeaconNode { condition: Condition::Down, .. } => BeaconNodeDown,
        EngineEvent::Split(_) => Split,
        EngineEvent::Exposure(_) => Exposure,
        EngineEvent::Decided { duration_ns: Some(_), .. } => Decided,
        EngineEvent::Decided { duration_ns: None, .. } => DecidedWithoutStart,
        EngineEvent::BlockChosen { .. } => BlockChosen,
        EngineEvent::BlockLed { .. } => BlockLed,
        EngineEvent::ValueMissing { .. } => ValueMissing,
        EngineEvent::BlockCopied { .. } => BlockCopied,
        EngineEvent::ValueRefused { .. } => ValueRefused,
        EngineEvent::BlockOptimistic { .. } => BlockOptimistic,
        EngineEvent::OwnValueOptimistic { .. } => OwnValueOptimistic,
        EngineEvent::SigningRefused { .. } => SigningRefused,
        EngineEvent::Fault { .. } => Fault,
        EngineEvent::PartialsStored { .. } => PartialsStored,
        EngineEvent::HeadsDiffered { .. } => HeadsDiffered,
        EngineEvent::Aggregated { .. } => Aggregated,
        EngineEvent::Expected { .. } => Expected,
        EngineEvent::Over(DutyReport { missed: None, .. }) => Done,
        EngineEvent::Over(DutyReport { missed: Some(_), .. }) => Missed,
        EngineEvent::Closed(_) => Closed,
        EngineEvent::Undecided(_) => Undecided,
        EngineEvent::ExitSigned(..) => ExitSigned,
        EngineEvent::PrioritiesAgreed { .. } => PrioritiesAgreed,
        EngineEvent::LedgerTrusted(TrustReason::BeforeGenesis) => TrustedBeforeGenesis,
        EngineEvent::LedgerTrusted(TrustReason::Alone) => TrustedAlone,
        EngineEvent::LedgerTrusted(TrustReason::Operator) => TrustedByOperator,
        EngineEvent::LedgerTrusted(TrustReason::Peers(_)) => TrustedByPeers,
        EngineEvent::LedgerTrusted(TrustReason::Waited) => TrustedAfterWaiting,
        EngineEvent::DoppelgangerFound { .. } => DoppelgangerFound,
        EngineEvent::DoppelgangerCheckEnded(DoppelgangerEnd::Quiet) => NoDoppelgangerSeen,
        EngineEvent::DoppelgangerCheckEnded(DoppelgangerEnd::PeersSign) => PeersSignAlready,
        EngineEvent::LedgerBehind { .. } => LedgerBehind,
        EngineEvent::FalseWatermarks(_) => FalseWatermarks,
        EngineEvent::RunsTwice { status: DuplicateStatus::Single, .. } => RunsOnce,
        EngineEvent::RunsTwice { status: DuplicateStatus::Unconfirmed, .. } => RunsTwiceUnconfirmed,
        EngineEvent::RunsTwice { status: DuplicateStatus::Older, .. } => RunsTwiceAndIsOlder,
        EngineEvent::RunsTwice { status: DuplicateStatus::Newer, .. } => RunsTwiceAndIsNewer,
        EngineEvent::PeerRunsTwice { .. } => PeerRunsTwice,
        EngineEvent::PeerRunsOnce(_) => PeerRunsOnce,
        EngineEvent::Brake(_) => Brake,
    }
}

/// A consensus message of an engine: its kind and receiver, and whether it is of a later round than the first, names a
/// prepared value, and follows other nodes into its round.
type MessageFacts = (Kind, To, bool, bool, bool);

kinds! {
    MessageKind of MessageFacts {
        (Kind::PrePrepare, To::All, false, _, _) => Proposes,
        (Kind::PrePrepare, To::All, true, false, _) => ProposesAfterRoundChanges,
        (Kind::PrePrepare, To::All, true, true, _) => ProposesWhatWasPrepared,
        (Kind::Prepare, To::All, false, _, _) => Prepares,
        (Kind::Prepare, To::All, true, _, _) => PreparesInLaterRound,
        (Kind::Commit, To::All, false, _, _) => Commits,
        (Kind::Commit, To::All, true, _, _) => CommitsInLaterRound,
        (Kind::RoundChange, To::All, _, false, false) => ChangesRound,
        (Kind::RoundChange, To::All, _, true, false) => ChangesRoundWhenPrepared,
        (Kind::RoundChange, To::All, _, false, true) => FollowsRoundChanges,
        (Kind::RoundChange, To::All, _, true, true) => FollowsRoundChangesWhenPrepared,
        (Kind::PrePrepare, To::Peer(_), ..) => ProposesAgain,
        (Kind::Prepare, To::Peer(_), ..) => PreparesAgain,
        (Kind::Commit, To::Peer(_), ..) => CommitsAgain,
        (Kind::RoundChange, To::Peer(_), ..) => ChangesRoundAgain,
        (Kind::Decided, _, false, ..) => ProvesDecision,
        (Kind::Decided, _, true, ..) => ProvesDecisionOfLaterRound,
    }
}

kinds! {
    FaultKind of DutyFault {
        DutyFault::Consensus(qbft::FaultKind::UnknownPeer) => UnknownPeer,
        DutyFault::Consensus(qbft::FaultKind::NoValue) => NoValue,
        DutyFault::Consensus(qbft::FaultKind::NotLeader) => NotLeader,
        DutyFault::Consensus(qbft::FaultKind::Equivocation(Kind::PrePrepare, _)) => ProposedTwice,
        DutyFault::Consensus(qbft::FaultKind::Equivocation(Kind::Prepare, _)) => PreparedTwice,
        DutyFault::Consensus(qbft::FaultKind::Equivocation(Kind::Commit, _)) => CommittedTwice,
        DutyFault::Consensus(qbft::FaultKind::Equivocation(Kind::RoundChange, _)) => ChangedRoundTwice,
        DutyFault::Consensus(qbft::FaultKind::Equivocation(Kind::Decided, _)) => DecidedTwice,
        DutyFault::Consensus(qbft::FaultKind::TooManyJustifications) => TooManyJustifications,
        DutyFault::Consensus(qbft::FaultKind::UnjustifiedPrePrepare) => UnjustifiedPrePrepare,
        DutyFault::Consensus(qbft::FaultKind::UnjustifiedRoundChange) => UnjustifiedRoundChange,
        DutyFault::Consensus(qbft::FaultKind::UnjustifiedDecided) => UnjustifiedDecided,
        DutyFault::Consensus(qbft::FaultKind::ConflictingDecision) => ConflictingDecision,
        DutyFault::TooManyValues => TooManyValues,
        DutyFault::TooLargeValues => TooLargeValues,
        DutyFault::ForeignValidator => ForeignValidator,
        DutyFault::ForeignShare => ForeignShare,
        DutyFault::OtherDuty => OtherDuty,
        DutyFault::ConflictingPartial => ConflictingPartial,
        DutyFault::TooManyExits => TooManyExits,
        DutyFault::WrongPartial => WrongPartial,
        DutyFault::TooManyValueRequests => TooManyValueRequests,
        DutyFault::WrongPayload => WrongPayload,
    }
}

kinds! {
    RejectionKind of Rejection {
        Rejection::UnknownValidator => UnknownValidator,
        Rejection::DutyMismatch => DutyMismatch,
        Rejection::NumberOutOfRange { .. } => NumberOutOfRange,
        Rejection::BeyondPresent { .. } => BeyondPresent,
        Rejection::SourceAfterTarget { .. } => SourceAfterTarget,
        Rejection::DoubleVote { .. } => DoubleVote,
        Rejection::Surrounding { .. } => Surrounding,
        Rejection::Surrounded { .. } => Surrounded,
        Rejection::SourceBelowFloor { .. } => SourceBelowFloor,
        Rejection::TargetBelowFloor { .. } => TargetBelowFloor,
        Rejection::ConflictingBlock { .. } => ConflictingBlock,
        Rejection::SlotBelowFloor { .. } => SlotBelowFloor,
        Rejection::SharesExpired { .. } => SharesExpired,
        Rejection::DoppelgangerCheck => DoppelgangerCheck,
        Rejection::SignedElsewhere => SignedElsewhere,
        Rejection::ValidatorSlashed => ValidatorSlashed,
        Rejection::StoreFailed { .. } => StoreFailed,
        Rejection::LedgerClosed => LedgerClosed,
    }
}

kinds! {
    ValueKind of duty::Content {
        duty::Content::Attester(_) => Attestation,
        duty::Content::Proposer { .. } => Block,
        duty::Content::Aggregator(_) => Aggregate,
        duty::Content::SyncContribution(_) => Contribution,
        duty::Content::Priorities(_) => Priorities,
        duty::Content::PayloadAttestation(_) => PayloadVote,
    }
}

impl ValueKind {
    /// The value of a kind of duty, if it has consensus.
    pub(super) fn on(kind: DutyKind) -> Option<ValueKind> {
        match kind {
            DutyKind::Attester => Some(ValueKind::Attestation),
            DutyKind::Proposer => Some(ValueKind::Block),
            DutyKind::Aggregator => Some(ValueKind::Aggregate),
            DutyKind::SyncContribution => Some(ValueKind::Contribution),
            DutyKind::InfoSync => Some(ValueKind::Priorities),
            DutyKind::PayloadAttestation => Some(ValueKind::PayloadVote),
            DutyKind::Signature
            | DutyKind::Exit
            | DutyKind::BuilderRegistration
            | DutyKind::Randao
            | DutyKind::PrepareAggregator
            | DutyKind::SyncMessage
            | DutyKind::PrepareSyncContribution
            | DutyKind::ProposerPreferences
            | DutyKind::Payload
            | DutyKind::BuilderRequests => None,
        }
    }
}
