//! Sets up a node that joins a running cluster. The joining operator reviews the cluster's parameters, and compares a verification code
//! with the existing operators. Once they approve the change, a key ceremony gives the node its key shares.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::Context;
use cluster::words::count;
use cluster::{Definition, Lock, OperatorName, shown_address};
use diagnosis::lido;
use dkg::Compatibility;
use error_help::Explanation;
use reconfiguration::{Entry, State};
use setup::ceremony::{self, FeeFiles, InSubprotocol, Options};
use setup::joining::{Admission, Newcomer, fingerprint};
use staking::burn::{self, Money};
use staking::chain_view::ChainView;
use store::lock_rotation::{self, UnusedSharesMarker};
use store::{cluster_files, exit_record, names};
use tokio_util::sync::CancellationToken;

use super::place::Place;
use super::set_up::{Prepared, needs_nothing_more, options_of};
use super::{configuration, person, text, until};
use crate::arguments::Up;
use crate::command::ceremony::ProgressDisplay;
use crate::command::changes::{comparison, operators, whole_keys};
use crate::command::cluster_files::withdrawal_addresses;
use crate::command::lido::Payouts;
use crate::environment::runtime;
use crate::errors::Help;
use crate::signals::StopSignals;
use crate::terminal;

/// How long `phalanx fleet join` waits for one cluster's inviting node to send the details of the change that admits this operator. The
/// command joins many clusters, and an unresponsive one must not block the rest.
const JOIN_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(90);

/// Joins a running cluster as a new operator, and takes part in the key ceremony that gives this node its key shares.
pub(super) fn join(
    arguments: &Up,
    place: &Place,
    newcomer: Newcomer,
    prepared: &Prepared,
) -> anyhow::Result<()> {
    let runtime = runtime()?;
    let made = runtime.block_on(async {
        let stop = CancellationToken::new();
        tokio::spawn(StopSignals::listen()?.cancel(stop.clone()));
        let agreed = stop.run_until_cancelled(agree(arguments, place, newcomer, prepared)).await;
        let (admission, entry, options) = agreed.context("stopped: run the same command to resume")??;
        take_part(admission, &entry, options, (place, stop)).await
    });
    runtime.shutdown_background();
    made?;
    terminal::say(
        "This node has received its key shares and is starting now. It will log when the key shares take effect, and start signing \
         then.\nBack it up with `phalanx backup`.",
    )
}

/// Reports the parameters of the cluster that this operator is joining, and the verification code. The code is a fingerprint of the change
/// that admits this operator, and all operators must see the same code.
///
/// Does not ask the operator to confirm the code. `phalanx fleet join` collects this output from several clusters, and asks once for all of
/// them.
pub(super) fn show_number(arguments: &Up, newcomer: Newcomer, prepared: &Prepared) -> anyhow::Result<()> {
    let runtime = runtime()?;
    let show = async {
        let (mut admission, _) = meet(arguments, newcomer, prepared).await?;
        if admission.has_confirmed() {
            return Ok(());
        }
        let entry = admission.follow(|state| matches!(state, State::Open | State::Agreed)).await?;
        let configuration = params(&admission, &entry)?;
        crate::json::set_result(until::Terms { configuration, verification_code: fingerprint(&entry.id.0) });
        anyhow::Ok(())
    };
    let shown = runtime.block_on(async { tokio::time::timeout(JOIN_TIMEOUT, show).await });
    runtime.shutdown_background();
    shown.ok().context(
        "the inviting node is not responding. For details, run `phalanx up` with this cluster's --data-dir",
    )?
}

/// Saves two facts in the data directory of a node that joins a running cluster:
///
/// - When its key shares start signing.
/// - Who may already hold exit signatures for the validators, such as an operator with pre-signed exits. Those stay valid when the
///   operators change.
///
/// This reads the key ceremony's output, so call it before that output is moved into the data directory. Repeating the call after a crash
/// is safe, because it saves the same facts again.
pub(super) fn note_first_epoch(arguments: &Up, place: &Place) -> anyhow::Result<()> {
    let output = place.output();
    if place.setup().join(names::NEWCOMER).exists()
        && output.join(names::LOCK).exists()
        && let Some(last) = lock_rotation::last_old_epoch(&output.join(names::SIGNING_HISTORY))?
    {
        let lock = cluster_files::load_lock(&output.join(names::LOCK))?;
        UnusedSharesMarker::of(&arguments.run.node.data()).write(lock.lock_hash, last)?;
        let reported = exit_record::read_file(&place.setup().join(names::EXIT_RECORD))?;
        exit_record::add(&arguments.run.node.data(), &reported)?;
    }
    Ok(())
}

/// Waits until all existing operators have approved adding this node to the cluster. Before that, this operator must confirm the
/// verification code, a fingerprint that the operators compare to check who is joining.
///
/// Returns the state of this node's admission, the approved cluster change, and the options for its key ceremony.
async fn agree(
    arguments: &Up,
    place: &Place,
    newcomer: Newcomer,
    prepared: &Prepared,
) -> anyhow::Result<(Admission, Entry, Options)> {
    let Prepared { connection, passphrase, .. } = prepared;
    let (mut admission, spec) = meet(arguments, newcomer, prepared).await?;
    let lock = Arc::clone(admission.lock());
    let run = &arguments.run;
    let version = lock.definition.fork_version;
    let entry = match admission.suggestion() {
        Some(begun) if place.journal().exists() => begun.clone(),
        _ => {
            confirm(arguments, &mut admission).await?;
            admission.follow(|state| matches!(state, State::Agreed | State::Done)).await?
        }
    };
    let network = ceremony::network_of_chain(version, spec.genesis.genesis_time);
    let running = (Lock::clone(&lock), network, admission.key().clone());
    let change = entry.content().ceremony()?.context("the suggestion does not require a key ceremony")?;
    let plan = custody::NodeShares::default().plan_change(running, change, Compatibility::PhalanxOnly)?;
    let (peers, relays) = admission.peers(connection);
    place.write_definition(plan.new_definition())?;
    configuration::write(place, &peers, &relays, run)?;
    let finished = Some(place.setup().join(names::FINISHED_LOCK)).filter(|path| path.exists());
    let options = Options {
        passphrase: passphrase.clone(),
        fee_files: Some(FeeFiles { overrides_file: admission.overrides_file(), data: run.node.data() }),
        finished_lock: finished.as_deref().map(cluster_files::load_lock).transpose()?,
        slots_per_epoch: spec.slots_per_epoch,
        // The other nodes count on this one from the first slot of the new shares, so its keystores have to open at once.
        protection: custody::Protection::Pbkdf2,
        ..options_of(arguments, place, plan, peers, relays)?
    };
    Ok((admission, entry, options))
}

/// Prepares to join a running cluster. Fetches the cluster lock from the node that issued the invitation, and the chain spec from the
/// beacon node.
async fn meet(
    arguments: &Up,
    newcomer: Newcomer,
    Prepared { connection, machine, .. }: &Prepared,
) -> anyhow::Result<(Admission, eth::Spec)> {
    let admission = newcomer.meet(connection, |text| eprintln!("{}", terminal::one_line(text))).await?;
    let lock = Arc::clone(admission.lock());
    let run = &arguments.run;
    // A machine that cannot serve the cluster must not use the invitation up.
    let version = lock.definition.fork_version;
    machine
        .objection(&ceremony::network_of_chain(version, 0))
        .map_or(Ok(()), |why| Err(anyhow::Error::msg(why)))?;
    let chain =
        terminal::waiting_for_chain(ChainView::fetch(run.beacon.endpoints(), &lock, &run.node.data())).await;
    let spec = chain
        .context("the key ceremony needs the chain configuration from a beacon node")
        .help("Run the same command again once the beacon node is reachable")?
        .spec;
    Ok((admission, spec))
}

/// Shows the cluster parameters and the verification code to compare with the other operators, and prompts for confirmation. The prompt is
/// cancelled if the change that adds this operator ends first, for example by being retracted.
async fn confirm(arguments: &Up, admission: &mut Admission) -> anyhow::Result<()> {
    if admission.has_confirmed() {
        return Ok(());
    }
    let entry = admission.follow(|state| matches!(state, State::Open | State::Agreed)).await?;
    let number = fingerprint(&entry.id.0);
    terminal::say(&format!(
        "{}\n\n{}\n\n{}",
        params(admission, &entry)?,
        text::END_OF_BLS,
        comparison(&number)
    ))?;
    let decision = tokio::select! {
        decision = person::confirm_newcomer(arguments, number) => decision,
        Err(ended) = admission.follow(|_| false) => return Err(ended.into()),
    };
    match decision.ok() {
        Some(true) => Ok(admission.confirm()?),
        Some(false) => Err(admission.decline().await.into()),
        None => anyhow::bail!("the verification code has not been confirmed yet"),
    }
}

fn params(admission: &Admission, entry: &Entry) -> anyhow::Result<String> {
    let lock = admission.lock();
    let content = entry.content();
    let after: Definition =
        content.new_definition(lock)?.context("the suggestion does not change any operators")?;
    let mut fees = BTreeMap::<_, usize>::new();
    let registrations = admission.registrations()?;
    registrations.values().for_each(|one| *fees.entry(one.fee_recipient).or_default() += 1);
    let author = OperatorName::at(entry.author.0);
    let mut lines = vec![format!(
        "You have been invited by {author} to join a running cluster with {} on {}.\nSuggestion {} adds you as an operator:\n",
        count(lock.validators.len(), "validator"),
        text::network(&after),
        entry.id
    )];
    lines.extend(
        operators(lock, content, &after, &cluster::Roster::default()).iter().map(|line| format!("  {line}")),
    );
    lines.extend(
        whole_keys(&lock.definition, &after, &cluster::Roster::default())
            .iter()
            .map(|warning| format!("warning: {warning}")),
    );
    let of_cluster: BTreeSet<_> = lock.validators.iter().map(|validator| validator.group_key).collect();
    for sentence in
        admission.exit_record()?.in_words(lock, &cluster::Roster::default(), |key| of_cluster.contains(key))
    {
        lines.push(format!("warning: in the current cluster, {sentence}"));
    }
    lines.push(format!("\nFee recipients, as reported by {author}:"));
    lines.extend(
        fees.iter()
            .map(|(address, paid)| format!("  {}  {}", shown_address(*address), count(*paid, "validator"))),
    );
    lines.push(withdrawal_addresses(&after));

    let stakes = burn::of_cluster(&after).into_iter().filter(|(money, _)| *money == Money::Stake);
    let mut warnings =
        burn::warnings(after.fork_version, stakes.chain(fees.keys().map(|address| (Money::Fees, *address))));
    warnings.extend(Payouts::new(lock, &registrations).warnings());
    lines.extend(warnings.iter().map(|warning| format!("warning: {warning}")));
    lines.extend(lido::deposit_warning(lido::withdrawal_addresses(&after)).map(str::to_owned));
    Ok(lines.join("\n"))
}

/// Takes part in the key ceremony. Aborts it if the change that adds this operator ends in the meantime, for example by being retracted.
async fn take_part(
    mut admission: Admission,
    entry: &Entry,
    options: Options,
    (place, stop): (&Place, CancellationToken),
) -> anyhow::Result<()> {
    admission.fall_silent();
    let call_off = CancellationToken::new();
    let leave = stop.clone();
    let subprotocol = net::Subprotocol { name: ceremony::subprotocol_name(entry.id), carrier: None };
    let mut display = ProgressDisplay::new();
    let mut can_leave = needs_nothing_more();
    let mut report = |progress| {
        if can_leave(&progress) {
            leave.cancel();
        }
        display.show(progress);
    };
    let mut ended = None;
    let watch = async {
        ended = admission.follow(|_| false).await.err();
        call_off.cancel();
        std::future::pending().await
    };
    let made = tokio::select! {
        made = ceremony::in_subprotocol(options, InSubprotocol { subprotocol, call_off: call_off.clone() }, &mut report, stop) => made,
        never = watch => never,
    };
    display.end();
    match made {
        Ok(_) => Ok(()),
        Err(setup::Error::CeremonyFailed { why }) => {
            let failure = admission.end(&format!("the key ceremony failed: {why}"));
            Err(ended.unwrap_or(failure).into())
        }
        Err(setup::Error::CeremonyUnsettled { why, .. }) => anyhow::bail!(
            Explanation::new(format!("{why}. This node has already signed the new cluster lock"))
                .help(format!(
                    "If another operator has it, copy it to {} and run the same command again",
                    place.setup().join(names::FINISHED_LOCK).display()
                ))
                .help(format!("If no operator has it, remove {}", place.setup().display()))
        ),
        Err(error) => Err(error.into()),
    }
}
