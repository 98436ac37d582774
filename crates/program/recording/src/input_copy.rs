//! Makes cheap copies of the duty engine's inputs for the duty trace. A background thread later encodes the copies and writes them to disk.

use bls::ShareIndex;
use cluster::GroupKey;
use duty::{
    ClientQuery, ConsensusMessage, Duty, DutyKind, FetchInfo, Input, PartialSet, PeerMessage, RequestId,
    Signed, Submission, Value,
};
use eth::SignatureBytes;
use qbft::PeerIndex;
use slashing::Watermark;
use wire::charon::{Codec, can_encode, encode_consensus};
use wire::phalanx::{encode_message, encode_vote};

use super::duty_name::duty_name;
use super::schema::{Bytes, Line};
use super::signature_mark::{MARK, mark, mark_own};
use super::whole_block;

/// The placeholder that replaces the share index of each partial signature when a peer's message is recorded for `phalanx replay`.
/// Different peers' messages for the same duty then encode to the same bytes, which compress well. The reader derives the real index from
/// the sender.
const FIRST_SHARE: ShareIndex = ShareIndex::new(1).expect("1 is not 0");

/// The estimated memory in bytes that any queued copy of a duty engine input uses. Variable-size contents, such as lists of signatures, are
/// counted on top.
pub(super) const INPUT_BYTES: usize = 1 << 10;

/// The estimated size in bytes of one list item, such as a signature with its message. Used to limit the memory for inputs, such as peers'
/// messages, that are waiting to be recorded for `phalanx replay`.
const ITEM_BYTES: usize = 512;

/// The estimated size in bytes of an aggregate attestation that covers all of a slot's committees.
const AGGREGATE_BYTES: usize = 17 << 10;

/// Estimates how many bytes of memory the `InputCopy` of this duty engine input keeps alive while it waits to be written to disk.
pub(super) fn size_of_copy(input: &Input) -> usize {
    let items = |count: usize| count * ITEM_BYTES;
    let listed = match input {
        Input::Consensus { message: ConsensusMessage { message, values, .. }, .. } => {
            let signed = message.justification.iter().chain([message]).map(|one| ITEM_BYTES + one.wire.len());
            signed.chain(values.iter().map(|value| value.bytes.len())).sum()
        }
        Input::Partials { set, .. } => {
            let sizes = set.partials.values().map(|partial| match &partial.signed {
                Signed::Block(block) => block.to_ssz().len(),
                Signed::Aggregate(aggregate) => aggregate.size() / 8,
                Signed::BuilderRequest(_) => eth::BUILDER_DATA_MAX,
                _ => 0,
            });
            items(set.partials.len()) + sizes.sum::<usize>()
        }
        Input::Fetched { value, info, .. } => {
            value.bytes.len() + info.whole_block.as_ref().map_or(0, |block| whole_block::cut(block).0.len())
        }
        Input::Priorities { value, .. }
        | Input::Message { message: PeerMessage::Value { value, .. }, .. } => value.bytes.len(),
        Input::Message { message: PeerMessage::Payload(block) | PeerMessage::WholeBlock(block), .. } => {
            block.to_ssz().len()
        }
        Input::Message { message: PeerMessage::BeaconNodes(report), .. } => {
            size_of_val(&report.endpoints[..])
        }
        Input::Liveness { liveness: Some(liveness), .. } => {
            (liveness.live.len() + liveness.inactive.len()) * size_of::<GroupKey>()
        }
        Input::Keeper(reports) => items(reports.len()),
        Input::BlocksSearched(Some(result)) => items(result.attestations.len()),
        Input::Balances(balances) => balances.len() * size_of::<(GroupKey, u64)>(),
        Input::Resolved(duties) => duties.validators.len() * ITEM_BYTES / 2,
        Input::WatermarkReply { reply, .. } => {
            reply.seen.as_ref().map_or(0, |seen| seen.len() * size_of::<(GroupKey, Watermark)>())
        }
        Input::Query { query, .. } => match query {
            ClientQuery::CommitteeSelections(list) => items(list.len()),
            ClientQuery::SyncSelections(list) => items(list.len()),
            ClientQuery::Aggregators(list) => items(list.len()),
            _ => 0,
        },
        Input::Submit { submission, .. } => match submission {
            Submission::Block(block) => block.proposal().to_ssz().len(),
            Submission::Aggregates(list) => list.len() * AGGREGATE_BYTES,
            Submission::BuilderRequests(list) => list.len() * (ITEM_BYTES + eth::BUILDER_DATA_MAX),
            Submission::Attestations(list) => items(list.len()),
            Submission::SyncMessages(list) => items(list.len()),
            Submission::Contributions(list) => items(list.len()),
            Submission::PayloadAttestations(list) => items(list.len()),
            Submission::ProposerPreferences(list) => items(list.len()),
            Submission::Exit(_) | Submission::Payload(_) => 0,
        },
        _ => 0,
    };
    INPUT_BYTES + listed
}

/// A copy of an engine input that is waiting to be encoded and written to the recording.
pub(crate) enum InputCopy {
    /// An input that is small enough to convert immediately to a line of the duty trace. The other variants are converted later, on the
    /// writer thread.
    Line(Box<Line>),
    Consensus {
        from: PeerIndex,
        message: ConsensusMessage,
    },
    Message {
        from: PeerIndex,
        message: PeerMessage,
    },
    Partials {
        from: PeerIndex,
        set: PartialSet,
    },
    Fetched {
        duty: Duty,
        value: Value,
        info: FetchInfo,
    },
    Query {
        request: RequestId,
        query: ClientQuery,
    },
    Submit {
        request: RequestId,
        submission: Submission,
    },
}

impl InputCopy {
    pub(crate) fn of(input: &Input) -> InputCopy {
        match input {
            Input::Consensus { from, message } => {
                InputCopy::Consensus { from: *from, message: message.clone() }
            }
            Input::Message { from, message } => InputCopy::Message { from: *from, message: message.clone() },
            Input::Priorities { slot, value } => InputCopy::Fetched {
                duty: Duty::new(*slot, DutyKind::InfoSync),
                value: value.clone(),
                info: FetchInfo::default(),
            },
            Input::Partials { from, set } => InputCopy::Partials { from: *from, set: set.clone() },
            Input::Fetched { duty, value, info } => {
                InputCopy::Fetched { duty: *duty, value: value.clone(), info: info.clone() }
            }
            Input::Query { request, query } => InputCopy::Query { request: *request, query: query.clone() },
            Input::Submit { request, submission } => {
                InputCopy::Submit { request: *request, submission: submission.clone() }
            }
            small => InputCopy::Line(Box::new(Line::of(small))),
        }
    }

    /// Encodes this duty engine input as a line of the duty trace, the file that `phalanx replay` reads.
    pub(super) fn line(self, codec: &Codec) -> Line {
        match self {
            InputCopy::Line(line) => *line,
            InputCopy::Consensus { from, message } => {
                let line = match can_encode(&message) {
                    true => Line::Consensus(Bytes(encode_consensus(&message))),
                    false => Line::Vote {
                        vote: Bytes(encode_vote(&message, false)),
                        values: message.values.iter().map(|value| Bytes(value.bytes.to_vec())).collect(),
                    },
                };
                if from == message.message.source {
                    line
                } else {
                    Line::From { source: from.0, input: Box::new(line) }
                }
            }
            InputCopy::Message { from, message } => match (&message, Bytes(encode_message(&message))) {
                (PeerMessage::Status(_), status) => Line::Status(from.0, status),
                (PeerMessage::BeaconNodes(_), report) => Line::BeaconReport(from.0, report),
                (_, message) => Line::Message { from: from.0, message },
            },
            InputCopy::Partials { from, mut set } => {
                let mut marks = Vec::with_capacity(MARK * set.partials.len());
                for partial in set.partials.values_mut() {
                    marks.extend(mark(&partial.signature));
                    partial.share = FIRST_SHARE;
                    partial.signature = SignatureBytes::ZERO;
                }
                let set = Bytes(codec.encode_partials(&set));
                Line::Partials { from: from.0, set, marks: Some(Bytes(marks)) }
            }
            InputCopy::Fetched { duty, value, info } => {
                let FetchInfo {
                    source,
                    payload_gwei,
                    consensus_gwei,
                    is_optimistic,
                    whole_block,
                    committed_by_parent,
                } = info;
                Line::Fetched {
                    duty: duty_name(duty),
                    value: Bytes(value.bytes.to_vec()),
                    payload_gwei,
                    consensus_gwei,
                    optimistic: is_optimistic,
                    committed_by_parent,
                    whole_block: whole_block
                        .as_deref()
                        .map(whole_block::cut)
                        .map(|(ssz, blob_bytes)| (Bytes(ssz.to_vec()), blob_bytes)),
                }
                .of_beacon_node(source)
            }
            InputCopy::Query { request, query } => Line::Query { request: request.0, query },
            InputCopy::Submit { request, mut submission } => {
                mark_own(&mut submission);
                Line::Submit { request: request.0, submission: Box::new(submission.into()) }
            }
        }
    }
}
