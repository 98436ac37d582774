//! `phalanx suggest`, `approve`, `decline`, `retract` and `changes`: the commands with which operators change a running cluster.
//!
//! To approve a change, a command verifies it, shows it, and prompts for confirmation. It then signs the approval and writes it to disk
//! (`store::changes`), where the node finds it.
//!
//! **Never here:** this module does not decide who must approve a change, which is the job of `reconfiguration`. It also does not connect
//! to peers, which only the running node does.

mod consent;
mod decision;
mod exit_directory;
pub(super) mod exit_files;
pub(super) mod fee_table;
mod invite;
pub(super) mod kinds;
mod list;
mod node;
mod outcome;
mod pending_changes;
mod review;
mod screen;
mod suggest;
mod suggested_exits;
mod wait;

use std::process::ExitCode;

pub(super) use consent::summary::{Consequence, Summary};
pub(super) use consent::{CheckedSuggestion, SAFE_DIGITS, print_for_decision, warn_if_short};
pub(super) use decision::waiting;
pub(crate) use decision::{approve, decline, retract};
pub(super) use invite::Invited;
pub(crate) use list::list;
pub(super) use node::OpenedNode;
pub(super) use pending_changes::{before_first_epoch, prefix};
use reconfiguration::Id;
pub(super) use review::Draft;
pub(super) use screen::{comparison, operators, whole_keys};
pub(super) use suggest::{Prepared, prepare};
pub(super) use suggested_exits::{SuggestedExit, suggested_exits};

use self::consent::ConsentFlags;
use self::kinds::import::OpenedKeys;
use self::kinds::new_validators::Addresses;
use self::kinds::{builders, exit, fees, import, new_validators, pq_keys, removal, resharing};
use self::outcome::Outcome;
use crate::arguments::{InviteFlags, Suggest, SuggestFlags};
use crate::terminal;

/// Runs `phalanx suggest`, which proposes a change to the other operators, and adds this operator's own approval.
pub(crate) fn suggest(arguments: &Suggest) -> anyhow::Result<ExitCode> {
    let invite = |flags: &InviteFlags, leaving| follow(&flags.common, invite::invite(flags, leaving)?);

    match arguments {
        Suggest::FeeRecipient { address, gas_limit, validators, table, common } => {
            let (rows, gas_limit) = (fee_table::read(table)?, gas_limit.map(|gas| gas.0));
            propose(common, |node| match rows {
                Some(rows) => fees::draft_table(node, &rows, gas_limit),
                None => fees::draft(node, validators, *address, gas_limit),
            })
        }
        Suggest::Builders { list, common } => propose(common, |node| Ok(builders::draft(node, list))),
        Suggest::Exit { validators, common, .. } => propose(common, |node| exit::draft(node, validators)),
        Suggest::ExitFiles(files) => exit_files::run(files),
        Suggest::Validators { count, withdrawal_address, fee_recipient_address, existing, common } => {
            let addresses =
                Addresses { withdrawal: *withdrawal_address, fee_recipient: *fee_recipient_address };
            propose(common, |node| match *count {
                Some(count) => new_validators::draft(node, count, addresses),
                None => import::draft(node, OpenedKeys::open(existing)?, addresses),
            })
        }
        Suggest::RemoveValidators { validators, common, .. } => {
            propose(common, |node| removal::draft(node, validators))
        }
        Suggest::PqKeys { keys, common } => {
            propose(common, |node| pq_keys::draft(node, keys, common.valid_for))
        }
        Suggest::NewShares(common) => propose(common, |_| Ok(resharing::draft())),
        Suggest::RemoveOperator { leaving, helping, common } => {
            propose(common, |node| resharing::draft_without(node, leaving, helping, common.yes))
        }
        Suggest::ReplaceOperator { leaving, invite: flags } => invite(flags, Some(leaving)),
        Suggest::AddOperator(flags) => invite(flags, None),
    }?;
    Ok(ExitCode::SUCCESS)
}

fn propose(
    flags: &SuggestFlags,
    draft: impl FnOnce(&OpenedNode<'_>) -> anyhow::Result<Draft>,
) -> anyhow::Result<()> {
    let node = OpenedNode::open(&flags.approver)?;
    let draft = draft(&node)?;

    let id = match prepare(node, draft, flags.valid_for)? {
        Prepared::Approve(suggestion) => suggestion.approve(ConsentFlags { yes: flags.yes, number: None })?,
        Prepared::Wait { id, text } => {
            terminal::say(&format!("This change has already been suggested as {id}. {text}"))?;
            id
        }
        Prepared::Unchanged(text) => {
            Outcome::Unchanged.report_with(None);
            return terminal::say(text);
        }
    };
    follow(flags, Some(id))
}

fn follow(SuggestFlags { approver, .. }: &SuggestFlags, id: Option<Id>) -> anyhow::Result<()> {
    id.filter(|_| approver.wait).map_or(Ok(()), |id| wait::for_outcome(&approver.node, id))
}
