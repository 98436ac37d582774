//! An input on its way to the writer: copied fast, encoded later.

use bls::ShareIndex;
use duty::{ConsensusMessage, Duty, Input, PartialSet, Question, RequestId, Submission, Value};
use eth::SignatureBytes;
use net::wire::{Codec, encode_consensus};
use qbft::PeerIndex;

use super::line::duty_name;
use super::schema::{Bytes, Line};
use super::signature_mark::{MARK, mark, mark_own};

/// The share number that a recorded set has, whoever sent it.
const FIRST_SHARE: ShareIndex = ShareIndex::new(1).expect("1 is not 0");

/// A copy of an input.
pub(crate) enum InputCopy {
    /// Small enough to be written as it is.
    Line(Box<Line>),
    Consensus(ConsensusMessage),
    Partials {
        from: PeerIndex,
        set: PartialSet,
    },
    Fetched {
        duty: Duty,
        value: Value,
        payload_gwei: Option<u64>,
    },
    Ask {
        request: RequestId,
        question: Question,
    },
    Submit {
        request: RequestId,
        submission: Submission,
    },
}

impl InputCopy {
    pub(crate) fn of(input: &Input) -> InputCopy {
        match input {
            Input::Consensus(message) => InputCopy::Consensus(message.clone()),
            Input::Partials { from, set } => InputCopy::Partials { from: *from, set: set.clone() },
            Input::Fetched { duty, value, payload_gwei } => {
                InputCopy::Fetched { duty: *duty, value: value.clone(), payload_gwei: *payload_gwei }
            }
            Input::Ask { request, question } => {
                InputCopy::Ask { request: *request, question: question.clone() }
            }
            Input::Submit { request, submission } => {
                InputCopy::Submit { request: *request, submission: submission.clone() }
            }
            small => InputCopy::Line(Box::new(Line::of(small))),
        }
    }

    /// What is written.
    pub(super) fn line(self, codec: &Codec) -> Line {
        match self {
            InputCopy::Line(line) => *line,
            InputCopy::Consensus(message) => Line::Consensus(Bytes(encode_consensus(&message))),
            InputCopy::Partials { from, mut set } => {
                let mut marks = Vec::with_capacity(MARK * set.partials.len());
                for partial in set.partials.values_mut() {
                    marks.extend(mark(&partial.signature));
                    (partial.share, partial.signature) = (FIRST_SHARE, SignatureBytes::ZERO);
                }
                let set = Bytes(codec.encode_partials(&set));
                Line::Partials { from: from.0, set, marks: Some(Bytes(marks)) }
            }
            InputCopy::Fetched { duty, value, payload_gwei } => {
                Line::Fetched { duty: duty_name(duty), value: Bytes(value.bytes.to_vec()), payload_gwei }
            }
            InputCopy::Ask { request, question } => Line::Ask { request: request.0, question },
            InputCopy::Submit { request, mut submission } => {
                mark_own(&mut submission);
                Line::Submit { request: request.0, submission: Box::new(submission.into()) }
            }
        }
    }
}
