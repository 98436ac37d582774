//! Determines the operator's role in `phalanx up`: creating a cluster, being invited to a new cluster, or joining one that is already
//! running. The role follows from the flags and from the state saved by an earlier run. If the two conflict, the flags win as long as no
//! other operator depends on the saved state. Otherwise the flags are rejected.

use std::collections::BTreeSet;

use anyhow::bail;
use diagnosis::lido;
use error_help::Explanation;
use setup::joining::{ClusterParams, Creator, Invitation, Invitee, Newcomer};
use store::cluster_files;

use super::machine::Machine;
use super::place::Place;
use super::{invitation, text};
use crate::arguments::{ClusterFlags, Up};
use crate::command::create_cluster::{network, now, randomness};

const REPLACED: &str = "this invitation replaces the earlier one";

pub(super) enum Part {
    /// An operator who helps to found a new cluster, either as its creator or as an invitee.
    Founder(Box<Role>),
    Newcomer(Box<Newcomer>),
}

pub(super) enum Role {
    Creator(Creator),
    Invitee(Invitee),
}

impl Part {
    /// Returns this operator's role in `phalanx up`: creating a cluster, being invited to a new one, or joining a running one. Resumes the
    /// setup saved on disk, or starts a new one from `arguments`.
    ///
    /// An invited operator may confirm a cluster, and then get a new invitation with different parameters. In that case, `drop_journal` is
    /// called to delete the saved progress of the earlier key ceremony. It must not delete key material. If it fails, the node keeps the
    /// old invitation.
    pub(super) fn take(
        arguments: &Up,
        place: &Place,
        machine: &Machine,
        drop_journal: &dyn Fn(&Invitee) -> anyhow::Result<()>,
    ) -> anyhow::Result<Part> {
        if let Some(newcomer) = Newcomer::load(place.setup())? {
            return resume_newcomer(newcomer, arguments, place);
        }
        if let Some(creator) = Creator::load(place.setup())? {
            let has_ended = creator.stopped().is_some() && !place.journal().exists();
            if has_ended && arguments.new {
                return begin(arguments, place, machine).map(Part::from);
            }
            let may_join = !arguments.new && (has_ended || !creator.has_members());
            if may_join && let Some(invitation) = invitation::offered(arguments)? {
                if invitation.creator == creator.key().public_key() {
                    bail!(
                        "this invitation was created by this node: use it on the invited operator's machine, in their own directory"
                    );
                }
                creator.forget()?;
                return join(place, invitation);
            }
            return resume_creator(creator, arguments, place, machine).map(Part::from);
        }
        if let Some(invitee) = Invitee::load(place.setup())? {
            if !arguments.new {
                return resume_invitee(invitee, arguments, place, drop_journal);
            }
            if invitee.is_member() {
                bail!(
                    Explanation::new("this node is already joining a cluster by invitation")
                        .help(format!("To create a new cluster instead, {}", start_over(place)))
                );
            }
            let creator = begin(arguments, place, machine)?;
            invitee.forget()?;
            return Ok(creator.into());
        }
        if arguments.new {
            return begin(arguments, place, machine).map(Part::from);
        }
        if !arguments.cluster.withdrawal_addresses.is_empty() {
            bail!(
                Explanation::new("--withdrawal-addresses requires --new")
                    .help("add --new to create a cluster, or remove --withdrawal-addresses to join one")
            );
        }
        join(place, invitation::required(arguments)?)
    }
}

impl From<Creator> for Part {
    fn from(creator: Creator) -> Part {
        Part::Founder(Box::new(Role::Creator(creator)))
    }
}

impl From<Invitee> for Part {
    fn from(invitee: Invitee) -> Part {
        Part::Founder(Box::new(Role::Invitee(invitee)))
    }
}

fn join(place: &Place, invitation: Invitation) -> anyhow::Result<Part> {
    Ok(if invitation.is_to_running_cluster() {
        Part::Newcomer(Box::new(Newcomer::create(place.setup(), invitation)?))
    } else {
        Invitee::create(place.setup(), invitation)?.into()
    })
}

fn resume_newcomer(newcomer: Newcomer, arguments: &Up, place: &Place) -> anyhow::Result<Part> {
    if arguments.new {
        bail!(
            Explanation::new("this node is already joining a running cluster")
                .help(format!("To create a new cluster instead, {}", start_over(place)))
        );
    }
    let Some(newer) = invitation::offered(arguments)?.filter(|given| given != newcomer.invitation()) else {
        say_going_on(place);
        return Ok(Part::Newcomer(Box::new(newcomer)));
    };
    if place.journal().exists() {
        bail!(
            Explanation::new("this node has already started the key ceremony for an earlier invitation")
                .help("To resume that ceremony, run the command without the new invitation")
                .help(format!("To use the new invitation, {}", start_over(place)))
        );
    }
    newcomer.forget()?;
    eprintln!("{REPLACED}");
    join(place, newer)
}

fn say_going_on(place: &Place) {
    eprintln!(
        "resuming with the invitation saved in {}; if you have a newer one, pass it as an argument",
        place.setup().display()
    );
}

/// Returns the advice for an error message on how to discard an unfinished cluster setup that already involves other operators.
///
/// The advice is normally to delete the setup directory. Once the key ceremony has saved any progress, that directory may hold key
/// material, so the advice is to use another data directory instead.
fn start_over(place: &Place) -> String {
    if place.journal().exists() {
        "choose another directory with --data-dir".to_owned()
    } else {
        format!("remove {}", place.setup().display())
    }
}

fn begin(arguments: &Up, place: &Place, machine: &Machine) -> anyhow::Result<Creator> {
    let params = params(arguments)?;
    require_lido_fee_recipient(arguments, &params, "")?;
    require_usable_chain(machine, &params)?;
    Ok(Creator::create(place.setup(), params, arguments.cluster.invitation_validity)?)
}

fn resume_creator(
    creator: Creator,
    arguments: &Up,
    place: &Place,
    machine: &Machine,
) -> anyhow::Result<Creator> {
    let setup = place.setup().display();
    let saved = creator.params();
    if arguments.invitation.is_some() || arguments.seat.is_some() {
        bail!(
            Explanation::new("this node has already started creating its own cluster")
                .help(format!("To join another cluster instead, {}", start_over(place)))
        );
    }
    // Without a withdrawal address, the flags specify no cluster parameters. That is how a service is started.
    let states_params = !arguments.cluster.withdrawal_addresses.is_empty();
    let changed = if states_params { changed_flags(saved, &params(arguments)?) } else { String::new() };
    if changed.is_empty() {
        // The saved parameters may have the wrong fee recipient. Once the DKG has begun it has to finish, and the fees are changed afterwards.
        if !place.journal().exists() {
            let first_step =
                if creator.has_members() { format!("{}, ", start_over(place)) } else { String::new() };
            let restart = format!("{first_step}start again with --new and your other flags, and ");
            require_lido_fee_recipient(arguments, saved, &restart)?;
        }
        require_usable_chain(machine, saved)?;
        eprintln!("resuming with the cluster configuration saved in {setup}: {}", text::summary(saved));
        return Ok(creator);
    }
    if creator.has_members() || !arguments.new {
        bail!(
            Explanation::new(format!(
                "the operators were invited with a different cluster configuration ({changed})"
            ))
            .help("To resume, use the original flags")
            .help(format!("To start over, {}, and send new invitations", start_over(place)))
        );
    }
    let creator = begin(arguments, place, machine)?;
    eprintln!(
        "the cluster configuration has changed ({changed}), so the earlier invitations are no longer valid"
    );
    Ok(creator)
}

fn resume_invitee(
    mut invitee: Invitee,
    arguments: &Up,
    place: &Place,
    drop_journal: &dyn Fn(&Invitee) -> anyhow::Result<()>,
) -> anyhow::Result<Part> {
    match invitation::offered(arguments)?.filter(|given| given != invitee.invitation()) {
        Some(newer) if newer.is_to_running_cluster() => {
            if invitee.is_member() || place.journal().exists() {
                bail!(
                    Explanation::new("this node is already joining a new cluster")
                        .help(format!("To join a running cluster instead, {}", start_over(place)))
                );
            }
            invitee.forget()?;
            return join(place, newer);
        }
        Some(newer) => {
            if invitee.has_confirmed() && newer.params_hash != invitee.invitation().params_hash {
                drop_journal(&invitee)?;
            }
            invitee.replace_invitation(newer)?;
            eprintln!("{REPLACED}");
        }
        None => say_going_on(place),
    }
    Ok(invitee.into())
}

/// Warns if the flags describe a different cluster from the one whose keys the node has. The node starts anyway, because it may have
/// duties.
pub(super) fn warn_of_another_cluster(arguments: &Up) {
    let invitation = invitation::named(arguments).and_then(Result::ok);
    let wanted: BTreeSet<_> = arguments.cluster.withdrawal_addresses.iter().copied().collect();
    if invitation.is_none() && wanted.is_empty() {
        return;
    }
    // The node itself reports a lock that cannot be read.
    let Ok(lock) = cluster_files::load_lock(&arguments.run.node.lock_file) else { return };
    if invitation.as_ref().is_some_and(|invitation| invitation.params_hash == lock.lock_hash) {
        eprintln!(
            "WARNING: the invitation has no effect: {} already contains a node in that cluster. To join again, choose another directory \
             with --data-dir",
            arguments.run.node.data_dir.display()
        );
    }
    let paid = (0..lock.validators.len())
        .filter_map(|validator| lock.definition.addresses_of(validator)?.withdrawal.address());
    let ignored = if invitation.is_some_and(|invitation| lock.share_index(&invitation.creator).is_err()) {
        "the invitation"
    } else if !wanted.is_empty() && wanted != paid.collect() {
        "--withdrawal-addresses"
    } else {
        return;
    };
    eprintln!(
        "WARNING: {ignored} has no effect: {} contains the keys and deposits for a cluster with a different configuration. For a new \
         cluster, choose another directory with --data-dir",
        arguments.run.node.data_dir.display()
    );
}

/// Returns a comma-separated list of the flags in which two sets of cluster parameters differ.
fn changed_flags(saved: &ClusterParams, given: &ClusterParams) -> String {
    let flags = [
        ("--name", saved.name != given.name),
        ("--network", saved.network != given.network),
        ("--nodes", saved.nodes != given.nodes),
        ("--threshold", saved.threshold != given.threshold),
        ("--num-validators", saved.validators != given.validators),
        ("--deposit-amounts", saved.deposit_amounts != given.deposit_amounts),
        ("--compounding", saved.compounding != given.compounding),
        ("--target-gas-limit", saved.gas_limit != given.gas_limit),
        ("--withdrawal-addresses", saved.withdrawal_addresses != given.withdrawal_addresses),
        ("--fee-recipient-addresses", saved.fee_recipient_addresses != given.fee_recipient_addresses),
    ];
    let changed = flags.into_iter().filter(|(_, differs)| *differs).map(|(flag, _)| flag);
    changed.collect::<Vec<_>>().join(", ")
}

fn params(arguments: &Up) -> anyhow::Result<ClusterParams> {
    let flags = &arguments.cluster;
    let testnet = &arguments.run.wallets.testnet;
    let ClusterFlags { name, withdrawal_addresses, fee_recipient_addresses, .. } = flags;
    if withdrawal_addresses.is_empty() {
        bail!(
            Explanation::new("a new cluster needs a withdrawal address")
                .help("add --withdrawal-addresses 0x…, the address that will receive the stake")
        );
    }
    testnet.require_genesis()?;
    let network = network(&flags.network, testnet)?;
    let mut id = [0; 32];
    randomness()(&mut id);
    let quorum = qbft::minimum_threshold(flags.nodes.into());
    let fee_recipients =
        if fee_recipient_addresses.is_empty() { withdrawal_addresses } else { fee_recipient_addresses };
    Ok(ClusterParams {
        name: name.clone(),
        id: eth::Root(id),
        created: now()?,
        network: (&network).into(),
        nodes: flags.nodes,
        threshold: flags.threshold.unwrap_or(u8::try_from(quorum).unwrap_or(u8::MAX)),
        validators: flags.num_validators,
        deposit_amounts: flags.deposit_amounts.iter().map(|amount| amount.0).collect(),
        compounding: flags.compounding,
        gas_limit: flags.target_gas_limit.0,
        withdrawal_addresses: withdrawal_addresses.clone(),
        fee_recipient_addresses: fee_recipients.clone(),
    })
}

/// Fails if Lido validators would get the default fee recipient. The default is the withdrawal address, which for these validators is
/// Lido's withdrawal vault. `first_steps` is prepended to the error's help text.
fn require_lido_fee_recipient(
    arguments: &Up,
    params: &ClusterParams,
    first_steps: &str,
) -> anyhow::Result<()> {
    let chain = params.network().map_err(anyhow::Error::msg)?.genesis_fork_version;
    let Some(vaults) = lido::vaults(chain) else { return Ok(()) };
    let is_default = arguments.cluster.fee_recipient_addresses.is_empty()
        && params.fee_recipient_addresses == params.withdrawal_addresses;
    if !is_default || !params.withdrawal_addresses.contains(&vaults.withdrawal) {
        return Ok(());
    }

    // The cluster's other validators keep their default.
    let fitting = |address: &eth::Address| {
        cluster::shown_address(if *address == vaults.withdrawal { vaults.rewards } else { *address })
    };
    let fee_recipients: Vec<_> = params.withdrawal_addresses.iter().map(fitting).collect();
    bail!(
        Explanation::new("Lido validators need a fee recipient: Lido penalises every block that does not pay its execution layer rewards vault")
            .help(format!("{first_steps}add --fee-recipient-addresses {}", fee_recipients.join(",")))
    )
}

/// Rejects cluster parameters for a chain on which this machine could not generate keys or run a node.
fn require_usable_chain(machine: &Machine, params: &ClusterParams) -> anyhow::Result<()> {
    machine
        .objection(&params.network().map_err(anyhow::Error::msg)?)
        .map_or(Ok(()), |why| Err(anyhow::Error::msg(why)))
}
