//! `phalanx suggest`, `approve`, `decline`, `retract` and `changes`: the commands with which operators change a running cluster.
//!
//! To approve a change, a command verifies it, shows it, and prompts for confirmation. It then signs the approval and writes it to disk
//! (`store::changes`), where the node finds it.
//!
//! **Never here:** this module does not decide who must approve a change, which is the job of `reconfiguration`. It also does not connect
//! to peers, which only the running node does.

mod builders;
mod consent;
mod decision;
mod exit_directory;
pub(super) mod exit_files;
pub(super) mod fee_table;
mod import;
mod invite;
mod list;
mod outcome;
mod pending_changes;
mod removal;
mod screen;
mod suggest;
mod suggested_exits;

pub(super) use consent::summary::{Consequence, Summary};
pub(super) use consent::{CheckedSuggestion, SAFE_DIGITS, print_for_decision, warn_if_short};
pub(super) use decision::waiting;
pub(crate) use decision::{approve, decline, retract};
pub(super) use import::{OpenedKeys, present_and_expected};
pub(super) use invite::Invited;
pub(crate) use list::list;
pub(super) use pending_changes::{before_first_epoch, prefix};
pub(super) use screen::{comparison, operators, whole_keys};
pub(super) use suggest::{
    Addresses, Draft, draft, draft_exits, draft_fee_table, draft_import, draft_removal, keeps_the_builders,
};
pub(super) use suggested_exits::{SuggestedExit, suggested_exits};

use self::consent::ConsentFlags;
use crate::arguments::Suggest;
use crate::terminal;

/// Runs `phalanx suggest`: proposes the cluster change in `arguments`, such as an exit or a new fee recipient, to the other operators. Also
/// adds this operator's own approval.
pub(crate) fn suggest(arguments: &Suggest) -> anyhow::Result<std::process::ExitCode> {
    match arguments {
        Suggest::ReplaceOperator { leaving, invite: flags } => invite::invite(flags, Some(leaving)),
        Suggest::AddOperator(flags) => invite::invite(flags, None),
        Suggest::ExitFiles(files) => exit_files::run(files),
        Suggest::FeeRecipient { common, .. }
        | Suggest::Builders { common, .. }
        | Suggest::Exit { common, .. }
        | Suggest::Validators { common, .. }
        | Suggest::RemoveValidators { common, .. }
        | Suggest::NewShares(common)
        | Suggest::RemoveOperator { common, .. } => match draft(arguments)? {
            Draft::Approve(suggestion) => {
                let CheckedSuggestion { mut pending_changes, entry, new, checked } = *suggestion;
                checked.approve(
                    &mut pending_changes,
                    (&entry, new),
                    ConsentFlags { yes: common.yes, number: None },
                )
            }
            Draft::Wait { id, text } => {
                terminal::say(&format!("This change has already been suggested as {id}. {text}"))
            }
            Draft::Needless(why) => Err(why),
        },
    }?;
    Ok(std::process::ExitCode::SUCCESS)
}
