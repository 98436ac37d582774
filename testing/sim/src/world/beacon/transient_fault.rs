//! The requests that an engine makes of a beacon node, and the ways in which a single one can fail.

use duty::{Fetch, Output, Publication};

/// The time after which the beacon node client retries a request that got no response. For a block, it waits twice as long.
const OVERDUE_MS: i64 = 2_000;

/// The extra delay of a late response. It still arrives before its request is retried.
const LATE_MS: i64 = 1_500;

/// Declares each request with the outputs that make it. The `match` is exhaustive, so a new output has to be named here.
macro_rules! requests {
    ($($request:ident = $pattern:pat,)+ ; $others:pat) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum BeaconRequest { $($request),+ }

        impl BeaconRequest {
            pub const ALL: &[BeaconRequest] = &[$(BeaconRequest::$request),+];

            pub(in crate::world) fn of(output: &Output) -> Option<BeaconRequest> {
                match output {
                    $($pattern => Some(BeaconRequest::$request),)+
                    $others => None,
                }
            }
        }
    };
}

requests! {
    Duties = Output::Resolve(_),
    AttestationData = Output::Fetch { what: Fetch::Attestation(_), .. },
    Block = Output::Fetch { what: Fetch::Block { .. }, .. },
    Aggregate = Output::Fetch { what: Fetch::Aggregates { .. }, .. },
    Contribution = Output::Fetch { what: Fetch::Contributions(_), .. },
    PayloadAttestationData = Output::Fetch { what: Fetch::PayloadAttestation(_), .. },
    Checkpoints = Output::PollCheckpoints { .. },
    Header = Output::CheckBlock { .. },
    Liveness = Output::CheckLiveness(_),
    BlockSearch = Output::SearchBlocks(_),
    Register = Output::Register(_),
    Subscribe = Output::Subscribe(_),
    PublishAttestations = Output::Publish { what: Publication::Attestations(_), .. },
    PublishBlock = Output::Publish { what: Publication::Block(_), .. },
    PublishAggregates = Output::Publish { what: Publication::Aggregates(_), .. },
    PublishSyncMessages = Output::Publish { what: Publication::SyncMessages(_), .. },
    PublishContributions = Output::Publish { what: Publication::Contributions(_), .. },
    PublishExit = Output::Publish { what: Publication::Exit(_), .. },
    PublishPayload = Output::Publish { what: Publication::Payload(_), .. },
    PublishPayloadAttestations = Output::Publish { what: Publication::PayloadAttestations(_), .. },
    PublishPreferences = Output::Publish { what: Publication::ProposerPreferences(_), .. },
    PublishBuilderRequests = Output::Publish { what: Publication::BuilderRequests(_), .. },
    ;
    Output::RankBeaconNodes(_)
        | Output::FollowHead { .. }
        | Output::ExchangePriorities { .. }
        | Output::AnnounceHead(_)
        | Output::MeasureClocks
        | Output::TakeUpWallTime { .. }
        | Output::Restart
    | Output::Reveal { .. }
    | Output::SignWithKeepers { .. }
    | Output::StoreWatched(_)
    | Output::Publish { what: Publication::Xmss(_), .. }
        | Output::DeleteMarker(_)
        | Output::StoreSelections { .. }
        | Output::StoreBrake(_)
        | Output::StoreUnchecked(_)
        | Output::VerifySighting { .. }
        | Output::StoreWatermarks(_)
        | Output::Send { .. }
        | Output::SendMessage { .. }
        | Output::SendPartials { .. }
        | Output::Respond { .. }
        | Output::Consult { .. }
        | Output::Permit { .. }
        | Output::Verify { .. }
        | Output::Combine { .. }
        | Output::WatermarkQuery { .. }
        | Output::WatermarkReply { .. }
        | Output::FastForward(_)
        | Output::Event(_)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransientFault {
    /// The request is lost, but its retry gets a response.
    NoResponse,
    Late,
    Refused,
    /// The connection breaks after a while.
    CutOff,
    /// The response is a success with an empty body. A query fails, and a publication seems accepted although it reaches nobody.
    Empty,
    /// The beacon node responds as it would have before its latest block. It rejects a publication, which may refer to that block.
    OneSlotOld,
}

impl TransientFault {
    pub(in crate::world) fn delay_ms(self, request: BeaconRequest) -> i64 {
        match self {
            TransientFault::NoResponse if request == BeaconRequest::Block => 2 * OVERDUE_MS,
            TransientFault::NoResponse => OVERDUE_MS,
            TransientFault::Late => LATE_MS,
            TransientFault::CutOff => LATE_MS / 3,
            TransientFault::Refused | TransientFault::Empty | TransientFault::OneSlotOld => 0,
        }
    }
}
