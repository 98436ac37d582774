//! Converts between the duty engine's inputs and the JSON lines of a duty trace, the recording that `phalanx replay` reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use bls::ShareIndex;
use cluster::GroupKey;
use duty::beacon_nodes::{ClientCode, Clients, SyncStatus};
use duty::{
    Assignment, BeaconNodeId, BlockPosition, BlockStatus, BrakeRecord, ClockSample, Combination, Content,
    Duty, DutyKind, EpochDuties, FetchInfo, HeadPayload, Input, JobId, Liveness, PayloadMember, ProposerSlot,
    RequestId, Sighting, Submission, SyncMember, ValidatorConfig, Value, WatermarkQueryId,
};
use eth::{
    DecodeError, Epoch, Fork, PayloadSignature, Preset, Proposal, PublicKeyBytes, Root, SignatureBytes,
    SignedAggregateAndProof, SignedContributionAndProof, SignedProposal,
};
use qbft::{Hash, PeerIndex};
use slashing::{AttestationEpochs, Behind, Rejection, Watermark};
use wire::charon::Codec;
use wire::phalanx::{
    decode_watermark_query, decode_watermark_reply, encode_watermark_query, encode_watermark_reply,
};

use super::duty_name::{duty, duty_name};
use super::keeper::Report;
use super::schema::{Bytes, Duties, Granted, Line, Mark, SubmissionLine};
use super::signature_mark::marked;
use super::whole_block;

impl Line {
    /// Tags this line of the duty trace with the beacon node that supplied its data. Lines for the first beacon node are left untagged.
    pub(super) fn of_beacon_node(self, BeaconNodeId(source): BeaconNodeId) -> Line {
        if source == 0 { self } else { Line::From { source, input: Box::new(self) } }
    }

    /// Converts an input of the duty engine (the state machine that performs validator duties) to a line of the file that `phalanx replay`
    /// reads.
    ///
    /// Inputs that can be large, such as peer messages and fetched duty data, must be encoded with `InputCopy::line` instead. For those,
    /// this function returns only a dummy value, `Line::Tick`.
    pub(super) fn of(input: &Input) -> Line {
        match input {
            Input::Resolved(duties) => Line::Resolved(Box::new(duties.into())),
            Input::ResolveFailed(epoch) => Line::ResolveFailed(*epoch),
            Input::Head { source, head } => Line::Head(*head).of_beacon_node(*source),
            Input::Liveness { epoch, liveness } => {
                let (live, inactive) =
                    liveness.clone().map(|Liveness { live, inactive }| (live, inactive)).unzip();
                Line::Liveness { epoch: *epoch, live, inactive: inactive.unwrap_or_default() }
            }
            Input::BlocksSearched(result) => Line::BlocksSearched(result.clone().map(Into::into)),
            Input::Balances(balances) => Line::Balances(balances.clone().into_iter().collect()),
            Input::Sighted(Sighting::Attestation(found)) => Line::AttestationSighted(found.clone().into()),
            &Input::Sighted(Sighting::Block { slot, root }) => Line::BlockSighted(slot, root),
            &Input::SightingVerified { evidence, is_valid } => Line::SightingVerified(evidence, is_valid),
            Input::WallTime { ahead_ns } => Line::WallTime(*ahead_ns),
            Input::FetchFailed { duty, source } => match (Line::FetchFailed(duty_name(*duty)), source) {
                (line, None) => line,
                (line, Some(source)) => Line::From { source: source.0, input: Box::new(line) },
            },
            Input::Brake(stored) => {
                let BrakeRecord { slashed, acknowledged, evidence, acknowledged_until, bars_released_in } =
                    stored.clone();
                Line::Brake { slashed, acknowledged, evidence, acknowledged_until, bars_released_in }
            }
            Input::SharesContradicted(are_contradicted) => Line::SharesContradicted(*are_contradicted),
            Input::SharesConfirmed(are_confirmed) => Line::SharesConfirmed(*are_confirmed),
            Input::DoubtedPeers(peers) => Line::DoubtedPeers(peers.iter().map(|peer| peer.0).collect()),
            Input::Leave => Line::Leave,
            Input::Joined(joined) => {
                Line::Joined(joined.iter().map(|(key, one)| (key.0, one.fee_recipient)).collect())
            }
            &Input::Revealed { slot, key, root } => Line::Revealed(slot, key, root),
            Input::Prefer(preferences) => Line::Prefer(*preferences),
            Input::Keeper(reports) => Line::Keeper(reports.iter().map(Report::of).collect()),
            Input::Builders(builders) => Line::Builders(builders.clone()),
            Input::GathersProofs(gathers_proofs) => Line::GathersProofs(*gathers_proofs),
            Input::TakesBuilders(takes_builders) => Line::TakesBuilders(*takes_builders),
            Input::Slashed(slashed) => Line::Slashed(slashed.clone()),
            Input::FeeRecipients(changed) => {
                let changed = changed
                    .iter()
                    .map(|(key, one)| (key.0, one.fee_recipient, one.previous_recipients.clone()));
                Line::FeeRecipients(changed.collect())
            }
            Input::SyncStatus { source, status } => match *status {
                None => Line::SyncStatusFailed,
                Some(SyncStatus { head_slot, is_syncing: false, lacks_execution: false }) => {
                    Line::HeadSlot(head_slot)
                }
                Some(SyncStatus { head_slot, is_syncing, lacks_execution }) => {
                    Line::SyncStatus { head_slot, syncing: is_syncing, no_execution: lacks_execution }
                }
            }
            .of_beacon_node(*source),
            Input::Clients { source, clients } => {
                let letters = |client: ClientCode| client.letters().map(char::from).into_iter().collect();
                Line::Clients(clients.consensus.map(letters), clients.execution.map(letters))
                    .of_beacon_node(*source)
            }
            &Input::CheckpointsPolled { source, slot, data } => {
                Line::CheckpointsPolled { slot, data }.of_beacon_node(source)
            }
            &Input::PeerClock { peer, sample: ClockSample { ahead_ns, wall_ahead_ns, doubt_ns } } => {
                Line::PeerClock { peer: peer.0, ahead_ns, doubt_ns, wall_ahead_ns }
            }
            &Input::HeadPayload { duty, payload: HeadPayload { block, hash, is_present } } => {
                Line::HeadPayload { duty: duty_name(duty), block, hash, present: is_present }
            }
            Input::BlockChecked { duty, block, source, status, position } => Line::BlockChecked {
                duty: duty_name(*duty),
                block: *block,
                known: matches!(status, BlockStatus::Known { .. }),
                optimistic: *status == BlockStatus::Optimistic,
                of_slot: *status == BlockStatus::Known { is_of_slot: true },
                later_blocks: position.later_blocks,
                checkpoint: position.checkpoint,
            }
            .of_beacon_node(source.unwrap_or_default()),
            Input::Published { duty, assignments, accepted } => Line::Published {
                duty: duty_name(*duty),
                assignments: assignments
                    .iter()
                    .map(|assignment| (assignment.key.0, assignment.subcommittee))
                    .collect(),
                accepted: *accepted,
            },
            Input::Connected(peer) => Line::Connected(peer.0),
            Input::Disconnected(peer) => Line::Disconnected(peer.0),
            Input::PeerInfo { peer, reads_plural_contributions } => {
                Line::PeerReported { peer: peer.0, plural: *reads_plural_contributions }
            }
            Input::Consulted { duty, value, refused } => Line::Consulted {
                duty: duty_name(*duty),
                value: Root(value.0),
                refused: refused
                    .iter()
                    .map(|(key, rejection)| (key.0, rejection.code().to_owned()))
                    .collect(),
            },
            Input::Permitted { duty, permit } => Line::Permitted {
                duty: duty_name(*duty),
                permit: match permit {
                    Ok(permit) => Ok(Granted(permit.granted().iter().map(|item| item.key.0).collect())),
                    Err(rejection) => Err(rejection.code().to_owned()),
                },
            },
            Input::Verified { job, good } => Line::Verified { job: job.0, good: good.clone() },
            Input::Combined { job, outcomes } => {
                let outcome = |outcome: &Combination| {
                    (outcome.signature, outcome.culprits.iter().map(|share| share.number()).collect())
                };
                Line::Combined { job: job.0, outcomes: outcomes.iter().map(outcome).collect() }
            }
            Input::WatermarkQuery { from, id, query } => {
                Line::WatermarkQuery { from: from.0, id: id.0, query: Bytes(encode_watermark_query(query)) }
            }
            Input::WatermarkReply { from, reply } => {
                Line::WatermarkReply { from: from.0, reply: Bytes(encode_watermark_reply(reply)) }
            }
            Input::WatermarksUnsupported(peer) => Line::WatermarksUnsupported(peer.0),
            Input::FastForwarded(behind) => Line::FastForwarded(match behind {
                Ok(behind) => {
                    Ok(behind.iter().map(|one| (one.key.0, mark(one.ledger), mark(one.seen))).collect())
                }
                Err(rejection) => Err(rejection.code().to_owned()),
            }),
            Input::Tick
            | Input::Consensus { .. }
            | Input::Message { .. }
            | Input::Priorities { .. }
            | Input::Partials { .. }
            | Input::Fetched { .. }
            | Input::Query { .. }
            | Input::Submit { .. } => Line::Tick,
        }
    }

    /// Decodes this line of a duty trace into the duty engine input that it records.
    ///
    /// A permission to sign cannot be recreated, because only the slashing protection database can issue one. For such a line, the result
    /// lists the validators that were permitted to sign instead.
    pub(super) fn input(self, preset: Preset, codec: &Codec) -> Result<Recorded, String> {
        let (named, line) = match self {
            Line::From { source, input } => (Some(source), *input),
            line => (None, line),
        };
        let source = BeaconNodeId(named.unwrap_or(0));
        let input = match line {
            Line::From { .. } => return Err("more than one source given".to_owned()),
            Line::Liveness { epoch, live, inactive } => {
                Input::Liveness { epoch, liveness: live.map(|live| Liveness { live, inactive }) }
            }
            Line::BlocksSearched(result) => Input::BlocksSearched(result.map(Into::into)),
            Line::Balances(balances) => Input::Balances(balances.into_iter().collect()),
            Line::AttestationSighted(found) => Input::Sighted(Sighting::Attestation(found.into())),
            Line::BlockSighted(slot, root) => Input::Sighted(Sighting::Block { slot, root }),
            Line::SightingVerified(evidence, is_valid) => Input::SightingVerified { evidence, is_valid },
            Line::WallTime(ahead_ns) => Input::WallTime { ahead_ns },
            Line::Tick => Input::Tick,
            Line::Leave => Input::Leave,
            Line::Joined(joined) => Input::Joined(
                joined.into_iter().map(|(key, to)| (GroupKey(key), ValidatorConfig::paying(to))).collect(),
            ),
            Line::Revealed(slot, key, root) => Input::Revealed { slot, key, root },
            Line::Prefer(preferences) => Input::Prefer(preferences),
            Line::Keeper(reports) => {
                Input::Keeper(reports.into_iter().map(Report::restore).collect::<Result<_, _>>()?)
            }
            Line::SharesContradicted(are_contradicted) => Input::SharesContradicted(are_contradicted),
            Line::SharesConfirmed(are_confirmed) => Input::SharesConfirmed(are_confirmed),
            Line::DoubtedPeers(peers) => Input::DoubtedPeers(peers.into_iter().map(PeerIndex).collect()),
            Line::Builders(builders) => Input::Builders(builders),
            Line::GathersProofs(gathers_proofs) => Input::GathersProofs(gathers_proofs),
            Line::TakesBuilders(takes_builders) => Input::TakesBuilders(takes_builders),
            Line::Resolved(duties) => Input::Resolved((*duties).into()),
            Line::ResolveFailed(epoch) => Input::ResolveFailed(epoch),
            Line::Head(head) => Input::Head { source, head },
            Line::Fetched {
                duty: name,
                value,
                payload_gwei,
                consensus_gwei,
                optimistic,
                whole_block,
                committed_by_parent,
            } => {
                let duty = duty(name)?;
                let value = codec.value(duty.kind, &value.0).map_err(text)?;
                let whole_block = whole_block.map(|recorded| whole_block_of(&value, recorded)).transpose()?;
                match duty.kind {
                    DutyKind::InfoSync => Input::Priorities { slot: duty.slot, value },
                    _ => Input::Fetched {
                        duty,
                        value,
                        info: FetchInfo {
                            source,
                            payload_gwei,
                            consensus_gwei,
                            is_optimistic: optimistic,
                            whole_block,
                            committed_by_parent,
                        },
                    },
                }
            }
            Line::FetchFailed(name) => {
                Input::FetchFailed { duty: duty(name)?, source: named.map(BeaconNodeId) }
            }
            Line::Brake { slashed, acknowledged, evidence, acknowledged_until, bars_released_in } => {
                Input::Brake(BrakeRecord {
                    slashed,
                    acknowledged,
                    evidence,
                    acknowledged_until,
                    bars_released_in,
                })
            }
            Line::Slashed(slashed) => Input::Slashed(slashed),
            Line::FeeRecipients(changed) => {
                let validator = |(key, fee_recipient, previous_recipients)| {
                    (GroupKey(key), ValidatorConfig { fee_recipient, previous_recipients })
                };
                Input::FeeRecipients(changed.into_iter().map(validator).collect())
            }
            Line::HeadSlot(head_slot) => {
                Input::SyncStatus { source, status: Some(SyncStatus { head_slot, ..SyncStatus::default() }) }
            }
            Line::SyncStatus { head_slot, syncing, no_execution } => Input::SyncStatus {
                source,
                status: Some(SyncStatus { head_slot, is_syncing: syncing, lacks_execution: no_execution }),
            },
            Line::SyncStatusFailed => Input::SyncStatus { source, status: None },
            Line::Clients(consensus, execution) => Input::Clients {
                source,
                clients: Clients { consensus: client(consensus)?, execution: client(execution)? },
            },
            Line::CheckpointsPolled { slot, data } => Input::CheckpointsPolled { source, slot, data },
            Line::PeerClock { peer, ahead_ns, doubt_ns, wall_ahead_ns } => Input::PeerClock {
                peer: PeerIndex(peer),
                sample: ClockSample { ahead_ns, wall_ahead_ns, doubt_ns },
            },
            Line::BlockChecked {
                duty: name,
                block,
                known,
                optimistic,
                of_slot,
                later_blocks,
                checkpoint,
            } => {
                let status = match known {
                    true => BlockStatus::Known { is_of_slot: of_slot },
                    false if optimistic => BlockStatus::Optimistic,
                    false => BlockStatus::Unknown,
                };
                Input::BlockChecked {
                    duty: duty(name)?,
                    block,
                    source: (known || optimistic).then_some(source),
                    status,
                    position: BlockPosition { later_blocks, checkpoint },
                }
            }
            Line::HeadPayload { duty: name, block, hash, present } => Input::HeadPayload {
                duty: duty(name)?,
                payload: HeadPayload { block, hash, is_present: present },
            },
            Line::Published { duty: name, assignments, accepted } => {
                let assignment = |(key, subcommittee)| Assignment { key: GroupKey(key), subcommittee };
                Input::Published {
                    duty: duty(name)?,
                    assignments: assignments.into_iter().map(assignment).collect(),
                    accepted,
                }
            }
            Line::Consensus(bytes) => {
                let message = codec.consensus_message(&bytes.0).map_err(text)?;
                Input::Consensus { from: named.map_or(message.message.source, PeerIndex), message }
            }
            Line::Vote { vote, values } => {
                let mut message = codec.vote(&vote.0).map_err(text)?;
                let values = values.iter().map(|value| codec.value(message.duty.kind, &value.0));
                message.values = values.collect::<Result<_, _>>().map_err(text)?;
                Input::Consensus { from: named.map_or(message.message.source, PeerIndex), message }
            }
            Line::Status(from, message)
            | Line::BeaconReport(from, message)
            | Line::Message { from, message } => Input::Message {
                from: PeerIndex(from),
                message: codec.peer_message(&message.0).map_err(text)?,
            },
            Line::Partials { from, set, marks: None } => {
                let from = PeerIndex(from);
                Input::Partials { from, set: codec.partial_set(&set.0, from).map_err(text)?.set }
            }
            Line::Partials { from, set, marks: Some(marks) } => {
                let mut set = codec.partial_set(&set.0, PeerIndex(0)).map_err(text)?.set;
                let (marks, rest) = marks.0.as_chunks();
                if marks.len() != set.partials.len() || !rest.is_empty() {
                    return Err(format!("{} marks for {} signatures", marks.len(), set.partials.len()));
                }
                let share = from.checked_add(1).and_then(ShareIndex::new).ok_or("unknown peer")?;
                for (partial, mark) in set.partials.values_mut().zip(marks) {
                    partial.share = share;
                    partial.signature = marked(*mark);
                }
                Input::Partials { from: PeerIndex(from), set }
            }
            Line::Connected(peer) => Input::Connected(PeerIndex(peer)),
            Line::Disconnected(peer) => Input::Disconnected(PeerIndex(peer)),
            Line::PeerReported { peer, plural } => {
                Input::PeerInfo { peer: PeerIndex(peer), reads_plural_contributions: plural }
            }
            Line::Query { request, query: client_query } => {
                Input::Query { request: RequestId(request), query: client_query }
            }
            Line::Submit { request, submission } => {
                let submission = submission.submission(preset).map_err(text)?;
                Input::Submit { request: RequestId(request), submission }
            }
            Line::Consulted { duty: name, value, refused } => {
                let refused = refused.into_iter().map(|(key, code)| (GroupKey(key), rejection(&code)));
                Input::Consulted { duty: duty(name)?, value: Hash(value.0), refused: refused.collect() }
            }
            Line::Permitted { duty: name, permit } => {
                let duty = duty(name)?;
                return Ok(match permit {
                    Ok(granted) => Recorded::Permit(duty, granted.0.into_iter().map(GroupKey).collect()),
                    Err(code) => Recorded::Input(Input::Permitted { duty, permit: Err(rejection(&code)) }),
                });
            }
            Line::Verified { job, good } => Input::Verified { job: JobId(job), good },
            Line::Combined { job, outcomes } => {
                let outcomes: Result<Vec<Combination>, String> =
                    outcomes.into_iter().map(combination).collect();
                Input::Combined { job: JobId(job), outcomes: outcomes? }
            }
            Line::WatermarkQuery { from, id, query } => {
                let query = decode_watermark_query(&query.0).map_err(text)?;
                Input::WatermarkQuery { from: PeerIndex(from), id: WatermarkQueryId(id), query }
            }
            Line::WatermarkReply { from, reply } => {
                let reply = decode_watermark_reply(&reply.0).map_err(text)?;
                Input::WatermarkReply { from: PeerIndex(from), reply }
            }
            Line::WatermarksUnsupported(peer) => Input::WatermarksUnsupported(PeerIndex(peer)),
            Line::FastForwarded(behind) => Input::FastForwarded(match behind {
                Ok(behind) => Ok(behind.into_iter().map(one_behind).collect()),
                Err(code) => Err(rejection(&code)),
            }),
        };
        Ok(Recorded::Input(input))
    }
}

pub(super) enum Recorded {
    Input(Input),
    /// The slashing protection database allowed these validators to sign for this duty.
    Permit(Duty, Vec<GroupKey>),
}

/// Decodes a recorded full block from `ssz`. `value` is the consensus value with the same block in blinded form, and supplies the fork and
/// preset.
///
/// A recording omits the blobs and blob proofs. In the result, `blob_bytes` zero bytes take their place.
fn whole_block_of(value: &Value, (ssz, blob_bytes): (Bytes, usize)) -> Result<Arc<Proposal>, String> {
    let Content::Proposer { proposal, .. } = &value.content else {
        return Err("a block is attached to a value that is not a block".to_owned());
    };
    whole_block::restore(proposal, ssz.0, blob_bytes).map(Arc::new)
}

/// Recreates the slashing protection database's refusal to sign from its reason code, which is all that the duty trace stores.
///
/// The result is approximate. The duty engine only distinguishes three cases: a storage failure, key shares that are past their last
/// signing epoch, and anything else.
fn rejection(code: &str) -> Rejection {
    match code {
        "store_failed" | "ledger_closed" => Rejection::LedgerClosed,
        "turn_over" => Rejection::SharesExpired { last_epoch: Epoch(0) },
        _ => Rejection::DutyMismatch,
    }
}

fn client(letters: Option<String>) -> Result<Option<ClientCode>, String> {
    let code = |letters: String| letters.as_bytes().try_into().ok().and_then(ClientCode::new);
    letters
        .map(|letters| code(letters).ok_or_else(|| "a client code must be two capital letters".to_owned()))
        .transpose()
}

fn mark(mark: Watermark) -> Mark {
    (mark.vote.map(|vote| (vote.source, vote.target)), mark.block)
}

fn one_behind((key, ledger, seen): (PublicKeyBytes, Mark, Mark)) -> Behind {
    let watermark = |(vote, block): Mark| Watermark {
        vote: vote.map(|(source, target)| AttestationEpochs { source, target }),
        block,
    };
    Behind { key: GroupKey(key), ledger: watermark(ledger), seen: watermark(seen) }
}

fn combination((signature, culprits): (Option<SignatureBytes>, Vec<u8>)) -> Result<Combination, String> {
    let share = |number| ShareIndex::new(number).ok_or_else(|| "invalid key share index 0".to_owned());
    Ok(Combination { signature, culprits: culprits.into_iter().map(share).collect::<Result<_, _>>()? })
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

impl Duties {
    pub(super) fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Returns true if the epoch's duties are complete: no kind of duty, such as attester or proposer, is unknown because the beacon node
    /// failed to report it.
    pub(super) fn are_whole(&self) -> bool {
        self.unknown.is_empty()
    }
}

impl From<&EpochDuties> for Duties {
    fn from(duties: &EpochDuties) -> Duties {
        Duties {
            epoch: duties.epoch,
            attester_root: duties.attester_dependent_root,
            attesters: duties.attesters.clone(),
            proposer_root: duties.proposer_dependent_root,
            proposers: duties.proposers.iter().map(|duty| (duty.slot, duty.key.0, duty.validator)).collect(),
            sync_members: duties
                .sync_members
                .iter()
                .map(|member| {
                    (member.key.0, member.validator, member.subcommittees.iter().copied().collect())
                })
                .collect(),
            payload_committee: duties
                .payload_committee
                .iter()
                .map(|member| (member.slot, member.key.0, member.validator))
                .collect(),
            validators: duties.validators.iter().map(|(index, key)| (*index, key.0)).collect(),
            unknown: duties.unknown.iter().map(|kind| kind.number()).collect(),
        }
    }
}

impl From<Duties> for EpochDuties {
    fn from(duties: Duties) -> EpochDuties {
        let proposer = |(slot, key, validator)| ProposerSlot { slot, key: GroupKey(key), validator };
        let member = |(key, validator, subcommittees): (_, _, Vec<_>)| SyncMember {
            key: GroupKey(key),
            validator,
            subcommittees: subcommittees.into_iter().collect(),
        };
        let voter = |(slot, key, validator)| PayloadMember { slot, key: GroupKey(key), validator };
        let validators: BTreeMap<_, _> =
            duties.validators.into_iter().map(|(index, key)| (index, GroupKey(key))).collect();
        EpochDuties {
            epoch: duties.epoch,
            attester_dependent_root: duties.attester_root,
            attesters: duties.attesters,
            proposer_dependent_root: duties.proposer_root,
            proposers: duties.proposers.into_iter().map(proposer).collect(),
            sync_members: duties.sync_members.into_iter().map(member).collect(),
            payload_committee: duties.payload_committee.into_iter().map(voter).collect(),
            validators,
            unknown: duties
                .unknown
                .into_iter()
                .filter_map(|number| DutyKind::from_number(number.into()))
                .collect(),
        }
    }
}

impl From<Submission> for SubmissionLine {
    fn from(submission: Submission) -> SubmissionLine {
        match submission {
            Submission::Attestations(items) => SubmissionLine::Attestations(items),
            Submission::Block(block) => SubmissionLine::Block {
                fork: block.fork().number(),
                blinded: block.blinded(),
                ssz: Bytes(block.to_ssz()),
            },
            Submission::Aggregates(items) => {
                SubmissionLine::Aggregates(items.iter().map(|item| Bytes(item.to_ssz())).collect())
            }
            Submission::SyncMessages(items) => SubmissionLine::SyncMessages(items),
            Submission::Contributions(items) => {
                SubmissionLine::Contributions(items.iter().map(|item| Bytes(item.to_ssz())).collect())
            }
            Submission::Exit(exit) => SubmissionLine::Exit(exit),
            Submission::Payload(PayloadSignature { slot, root, signature }) => {
                SubmissionLine::Payload { slot, root, signature }
            }
            Submission::PayloadAttestations(items) => SubmissionLine::PayloadAttestations(items),
            Submission::ProposerPreferences(items) => SubmissionLine::Preferences(items),
            Submission::BuilderRequests(items) => SubmissionLine::BuilderRequests(items),
        }
    }
}

impl SubmissionLine {
    fn submission(self, preset: Preset) -> Result<Submission, DecodeError> {
        Ok(match self {
            SubmissionLine::Attestations(items) => Submission::Attestations(items),
            SubmissionLine::Block { fork, blinded, ssz } => {
                let fork = Fork::from_number(fork).unwrap_or(Fork::Phase0);
                let block = SignedProposal::from_ssz(preset, fork, blinded, &ssz.0)?;
                Submission::Block(Box::new(block))
            }
            SubmissionLine::Aggregates(items) => {
                let item = |item: Bytes| SignedAggregateAndProof::from_ssz(preset, &item.0);
                Submission::Aggregates(items.into_iter().map(item).collect::<Result<_, _>>()?)
            }
            SubmissionLine::SyncMessages(items) => Submission::SyncMessages(items),
            SubmissionLine::Contributions(items) => {
                let item = |item: Bytes| SignedContributionAndProof::from_ssz(preset, &item.0);
                Submission::Contributions(items.into_iter().map(item).collect::<Result<_, _>>()?)
            }
            SubmissionLine::Exit(exit) => Submission::Exit(exit),
            SubmissionLine::Payload { slot, root, signature } => {
                Submission::Payload(PayloadSignature { slot, root, signature })
            }
            SubmissionLine::PayloadAttestations(items) => Submission::PayloadAttestations(items),
            SubmissionLine::Preferences(items) => Submission::ProposerPreferences(items),
            SubmissionLine::BuilderRequests(items) => Submission::BuilderRequests(items),
        })
    }
}
