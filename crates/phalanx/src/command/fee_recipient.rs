//! `phalanx fee-recipient sign|apply|list`: changes fee recipients and gas limits from files that the operators exchange.

mod after_edit;
mod apply;
mod changes;
mod holding;
mod review;
mod sign;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;

use error_help::Explanation;
use eth::{PublicKeyBytes, SignedValidatorRegistration, ValidatorRegistration, Version};
use serde::{Deserialize, Serialize};
use store::cluster_files;

use crate::arguments::NodeFiles;
use crate::command::lido::Payouts;
use crate::command::partials;
use crate::{json, terminal};
use holding::Holding;

pub(super) use after_edit::report_after_edit;
pub(crate) use apply::apply;
pub(super) use changes::has_several_new_recipients;
pub(super) use review::{Change, Fees, Review};
pub(crate) use sign::sign;

/// Prints each validator's fee recipient and gas limit.
pub(crate) fn list(node: &NodeFiles) -> anyhow::Result<ExitCode> {
    let lock = node.lock()?;
    let holding = Holding::read(&lock, &cluster_files::key_table(&lock, &node.lock_file)?, node.overrides())?;
    holding.warn();

    let mut listed = Vec::new();
    for (key, ValidatorRegistration { fee_recipient, gas_limit, .. }) in &holding.registrations {
        if json::is_wanted() {
            listed.push(serde_json::json!({ "public_key": key, "fee_recipient": fee_recipient, "gas_limit": gas_limit }));
        } else {
            terminal::say(&format!("{key} {fee_recipient} gas limit {gas_limit}"))?;
        }
    }
    json::set_result(serde_json::json!({ "validators": listed }));

    terminal::warn(Payouts::new(&lock, &holding.registrations).warnings());
    Ok(ExitCode::SUCCESS)
}

pub(in crate::command) fn registrations_in_effect(
    node: &NodeFiles,
    lock: &cluster::Lock,
) -> anyhow::Result<BTreeMap<cluster::GroupKey, ValidatorRegistration>> {
    let keys = cluster_files::key_table(lock, &node.lock_file)?;
    Ok(Holding::read(lock, &keys, node.overrides())?.registrations)
}

/// The maximum size of a file of builder registrations signed with one operator's key shares. It is enough for 65,536 validators.
const MAX_BYTES: usize = 64 << 20;

/// Builder registrations that one operator has partially signed with their key shares. Operators exchange them as files to change fee
/// recipients or gas limits.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct PartialRegistrations {
    /// The 1-based index of the share that signed.
    share_index: u8,
    fork_version: Version,
    /// The validator registrations, each with a partial signature by the validator's key share number `share_index`.
    registrations: Vec<SignedValidatorRegistration>,
    /// For a change of only the gas limit, the timestamp of each validator's previous registration. Empty for other changes.
    ///
    /// A registration must also contain a fee recipient, so such a change copies the address from the previous registration. The timestamp
    /// lets an operator with a newer registration detect that the copied address is outdated.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    fee_recipients_as_of: BTreeMap<PublicKeyBytes, u64>,
}

impl PartialRegistrations {
    /// Reads a file of builder registrations that one operator has signed with their key shares.
    fn read(path: &Path) -> anyhow::Result<PartialRegistrations> {
        let all = partials::read(path, store::formats::Format::PARTIAL_FEES, MAX_BYTES)?;
        let several = |_| {
            anyhow::anyhow!(
                Explanation::new(format!("{} contains more than one document", path.display()))
                    .help("save each document in its own file")
            )
        };
        <[PartialRegistrations; 1]>::try_from(all).map(|[only]| only).map_err(several)
    }
}
