//! `phalanx edit`: changes a running cluster.

mod carry_over;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use cluster::{Enr, Lock, ValidatorAddresses};
use dkg::{Change, Compatibility, Plan};
use error_help::Explanation;
use net::PeerAddress;
use qbft::PeerIndex;
use setup::ceremony::{FeeFiles, Options};
use staking::burn;
use store::chain_file::ChainFile;
use store::clock::EpochClock;
use store::ledger_control::LedgerControl;
use store::{DataDirectory, cluster_files, names};

use crate::arguments::{Edit, EditFlags, PeerFlags};
use crate::command::cluster_files::recipients;
use crate::command::deposit::advice::not_yet;
use crate::command::dkg::peer_flags;
use crate::command::lido::Payouts;
use crate::command::{ceremony, fee_recipient};
use crate::environment::{start_log, terminal_log};
use crate::{passphrase, terminal};

/// Takes part in the key ceremony for a cluster change.
pub(crate) fn run(edit: Edit) -> anyhow::Result<ExitCode> {
    let common = match &edit {
        Edit::AddValidators(edit) => &edit.common,
        Edit::Reshare(edit) => &edit.common,
        Edit::ReplaceOperator(edit) => &edit.common,
        Edit::AddOperators(edit) => &edit.common,
        Edit::RemoveOperators(edit) => &edit.common,
    };
    start_log(&terminal_log(&common.log))?;
    store::lock_rotation::LockRotation::of(&common.node.data()).require_no_change_under_way()?;
    store::pq_keys::require_none(&common.node.data(), "`edit` would leave them behind")
        .map_err(|why| why.help("`phalanx suggest` can add validators and reshare, and keeps them"))?;
    // The node of the new directory would sign without that check. A ceremony that has begun must be able to end. The journal of
    // another ceremony is refused when it is opened, but an empty file would become this one's.
    let is_begun = journal(common).metadata().is_ok_and(|journal| journal.len() > 0);
    anyhow::ensure!(
        is_begun || common.node.data().node_state().wait.is_none(),
        Explanation::new("this node is still running its doppelganger check")
            .help(
                "Permanently stop any other client that has these keys, let the node run until every validator has attested, then change the cluster"
            )
            .help("If a validator is not active yet, use `phalanx suggest` instead, which keeps its check")
    );
    anyhow::ensure!(
        is_begun || !store::ledger_setup::awaits_doppelganger_check(&common.node.data())?,
        Explanation::new(
            "these keys were split from existing keys, and this node has not run its doppelganger check yet"
        )
        .help("Let the node run until it attests, then change the cluster")
        .help(format!(
            "If Charon has already run with these key shares, delete the {} file next to the cluster lock",
            names::KEYS_SPLIT
        ))
    );
    let lock = common.node.lock()?;
    lock.verify_all_but_wallets()
        .with_context(|| format!("invalid cluster lock {}", common.node.lock_file.display()))?;
    terminal::warn(Payouts::read(&lock, &common.node.lock_file, &common.node.overrides()).warnings());
    let change = change(&edit, &lock)?;
    let options = options(common, lock, change)?;
    let plan = options.plan.clone();
    eprintln!("{}", recipients(plan.new_definition()));
    if let Some(lock) = plan.running_lock() {
        if let Some(tolerance) = setup::suggestion::new_tolerance(&lock.definition, plan.new_definition()) {
            eprintln!("{tolerance}");
        }
        for warning in
            super::changes::whole_keys(&lock.definition, plan.new_definition(), &cluster::Roster::default())
        {
            eprintln!("warning: {warning}");
        }
        terminal::warn(super::exit::record::read(&common.node).in_words(
            lock,
            &cluster::Roster::default(),
            |_| true,
        ));
    }
    let old = common.node.data();
    let new = DataDirectory::at(&common.output_dir);
    let copy_files = |_: &Lock| carry_over::copy_files(&old, &new);
    let made = ceremony::take_part(options, &common.ceremony.keymanager, copy_files)?;
    if let Some(lock) = &made {
        // The change is made, so the operator gets its result whatever happens here.
        if let Err(error) = fee_recipient::report_after_edit(lock, common) {
            eprintln!(
                "warning: check the fee recipients with `phalanx fee-recipient list`: {}",
                crate::errors::in_full(&error)
            );
        }
    }
    print_result(made.as_ref(), &plan, common)?;
    Ok(ExitCode::SUCCESS)
}

fn change(edit: &Edit, lock: &Lock) -> anyhow::Result<Change> {
    let all = |records: &[Enr]| {
        records.iter().map(|record| position(lock, record)).collect::<anyhow::Result<Vec<_>>>()
    };
    Ok(match edit {
        Edit::Reshare(_) => Change::Reshare,
        Edit::AddValidators(edit) => {
            edit.common.testnet.require_genesis()?;
            let fees =
                one_each("--fee-recipient-addresses", &edit.fee_recipient_addresses, edit.num_validators)?;
            let stakes = one_each("--withdrawal-addresses", &edit.withdrawal_addresses, edit.num_validators)?;
            let pair = |(fee_recipient, withdrawal): (eth::Address, eth::Address)| ValidatorAddresses {
                fee_recipient: fee_recipient.into(),
                withdrawal: withdrawal.into(),
            };
            let added: Vec<_> = fees.into_iter().zip(stakes).map(pair).collect();
            terminal::warn(burn::check_validators(lock.definition.fork_version, &added)?);
            Change::AddValidators(added)
        }
        Edit::ReplaceOperator(edit) => Change::ReplaceOperator {
            leaving: position(lock, &edit.old_operator_enr)?,
            joining: edit.new_operator_enr.clone(),
        },
        Edit::AddOperators(edit) => Change::AddOperators(edit.new_operator_enrs.clone()),
        Edit::RemoveOperators(edit) => Change::RemoveOperators {
            leaving: all(&edit.operator_enrs_to_remove)?,
            helping: all(&edit.participating_operator_enrs)?,
            threshold: edit.new_threshold,
        },
    })
}

fn one_each(flag: &str, given: &[eth::Address], validators: usize) -> anyhow::Result<Vec<eth::Address>> {
    anyhow::ensure!(!given.contains(&eth::Address::ZERO), "{flag}: no one controls the zero address");
    match given {
        [one] => Ok(vec![*one; validators]),
        each if each.len() == validators => Ok(each.to_vec()),
        _ => anyhow::bail!(
            Explanation::new(format!("{flag}: {} addresses for {validators} new validators", given.len()))
                .help("Give one address for all validators, or one per validator")
        ),
    }
}

fn position(lock: &Lock, record: &Enr) -> anyhow::Result<PeerIndex> {
    let share = lock
        .share_index(&record.public_key)
        .context("the ENR does not belong to any operator in the cluster lock")?;
    Ok(PeerIndex(share.number() - 1))
}

fn journal(common: &EditFlags) -> PathBuf {
    ceremony::journal(&common.ceremony, common.node.private_key_file.with_file_name(names::CHANGE_JOURNAL))
}

fn options(common: &EditFlags, lock: Lock, change: Change) -> anyhow::Result<Options> {
    let network = ceremony::network(lock.definition.fork_version, &common.testnet)?;
    let key = cluster_files::load_key(&common.node.private_key_file)?;
    let known = ChainFile::of(&common.node.data()).known(lock.definition.fork_version)?;
    let clock = known.map(|known| EpochClock::of(&known.spec)).or_else(|| EpochClock::of_network(&network));
    let slots_per_epoch = clock.map_or(common.testnet_slots_per_epoch, |clock| clock.slots_per_epoch);
    let own = lock.share_index(&key.public_key()).ok();
    let shares = match own {
        Some(own) => common.signing.sources(&common.node, &lock)?.for_change()?.shares_of_node(&lock, own)?,
        None => custody::NodeShares::default(),
    };
    let overrides_file = common.node.overrides();
    let fee_files = Some(FeeFiles { overrides_file, data: common.node.data() });
    let ledger = if own.is_some() {
        Some(LedgerControl {
            data: common.node.data(),
            lock_hash: lock.lock_hash,
            clock,
            is_node_stopped: common.node_is_stopped,
        })
    } else {
        None
    };
    let compatibility =
        if common.with_charon_nodes { Compatibility::WithCharon } else { Compatibility::PhalanxOnly };
    let plan = shares.plan_change((lock, network, key), change, compatibility)?;
    let options =
        ceremony::options(plan, journal(common), common.output_dir.to_path_buf(), &common.ceremony)?;
    let passphrase = passphrase::for_new_keystores(
        common.signing.validator_keys_password_file.as_deref(),
        common.ask_passphrase,
    )?;
    Ok(Options { ledger, fee_files, passphrase, slots_per_epoch, ..options })
}

fn print_result(made: Option<&Lock>, plan: &Plan, common: &EditFlags) -> anyhow::Result<()> {
    let Some(lock) = made else {
        return terminal::say(
            "The cluster has changed, and you are no longer one of its operators. Keep your node running until the new key shares take \
             effect, then stop it. Keep your key shares until all other operators are signing with their new ones and have backed them \
             up, then delete yours",
        );
    };
    let place = common.output_dir.display();
    let mut lines = vec![format!("Created cluster {}; this node's files are in {place}", lock.lock_hash)];
    if plan.is_reshare() && plan.has_handover() {
        lines.push(handover(&common.output_dir)?);
    } else if plan.is_reshare() {
        lines.push(
            "Stop all nodes and validator clients in the old cluster. Wait at least two epochs, then start the new nodes, each with \
             the signing history from its old slashing protection database (phalanx slashing export and import). They may run a \
             doppelganger check for two more epochs; --doppelganger-epochs 0 skips it."
                .to_owned(),
        );
    } else {
        lines.push(not_yet(&lock.definition));
        lines.push(format!(
            "The existing validators keep their slashing protection database. Stop the node and its validator client, move {} into \
             {place}, and start them from there. Restart one node at a time to keep the cluster online. Use the same flags as before, \
             except for these{}:\n {}",
            common.node.ledger().display(),
            ceremony::signing_hint(&common.ceremony.keymanager),
            ceremony::node_flags(&common.output_dir, &common.ceremony.keymanager)
        ));
        return terminal::say(&lines.join("\n"));
    }
    // The old node needs its ports until the new shares have begun. The ports of the ceremony are free.
    let next_to_old_node = plan.is_reshare() && plan.has_handover();
    let ports = " --validator-api-address 127.0.0.1:3601 --monitoring-address 127.0.0.1:3621";
    let more = if next_to_old_node {
        format!("{}{ports}", peer_flags(&renumbered(lock, plan, &common.ceremony.peers)))
    } else {
        String::new()
    };
    lines.push(format!(
        "  phalanx run{}{} --beacon-node-endpoints http://…{more}",
        ceremony::node_flags(&common.output_dir, &common.ceremony.keymanager),
        ceremony::passphrase_flag(common.signing.validator_keys_password_file.as_deref())
    ));
    terminal::say(&lines.join("\n"))
}

/// Each peer address in `flags` is labelled with an operator's index. Returns the flags with those indices changed to the operators'
/// positions in `lock`, the new cluster lock. Drops the addresses of operators who have left.
fn renumbered(lock: &Lock, plan: &Plan, flags: &PeerFlags) -> PeerFlags {
    let number = |peer: u8| {
        let operator = plan.operator(PeerIndex(peer))?;
        Some(lock.share_index(&operator.public_key).ok()?.number() - 1)
    };
    let known = flags.p2p_peers.iter();
    let peers = known.filter_map(|known| Some(PeerAddress { peer: number(known.peer)?, ..known.clone() }));
    PeerFlags { p2p_peers: peers.collect(), ..flags.clone() }
}

/// Returns a message that tells the operator in which epoch the new key shares take over from the old ones. It also says when to start the
/// node that has the new shares, and when to stop the old node.
///
/// The epoch comes from the signing history file that the key ceremony wrote into `directory`, the new data directory.
fn handover(directory: &Path) -> anyhow::Result<String> {
    let last = store::lock_rotation::last_old_epoch(&directory.join(names::SIGNING_HISTORY))?;
    let last = last.context("the first epoch for the new key shares is missing")?;
    let first = last.0 + 1;
    Ok(format!(
        "The old key shares sign through epoch {last}, and the new ones from epoch {first}. Before then, start the new node alongside \
         the old one, on different ports. If you sign with a validator client or remote signer, omit --validator-keys-dir and give the \
         new node its own client or signer. Stop the old node after the key rotation."
    ))
}
