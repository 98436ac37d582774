//! A node does not outlive any of its parts.

mod recurring;

use beacon::client::Client;
use eth::{Fork, Genesis, Preset, Root, Spec};
use fixtures::cluster;
use store::cluster_files::Membership;

use super::*;
use crate::testing::config;

/// Starts a node whose beacon node never responds, applies `act` to it, and runs it until it exits.
async fn end_after(act: impl AsyncFnOnce(&Node, &CancellationToken)) -> Result<(), Error> {
    end_in(tempfile::tempdir().expect("a directory").path(), 1_000, act).await
}

/// The same in this directory, on a chain of this age. An epoch has 96 seconds.
async fn end_in(
    place: &std::path::Path,
    age_s: u64,
    act: impl AsyncFnOnce(&Node, &CancellationToken),
) -> Result<(), Error> {
    let cluster = cluster();
    let silent = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}", silent.local_addr().expect("it is bound")).parse().expect("a URL");
    let config = Config {
        beacon_node_endpoints: vec![url],
        beacon_node_timeout: Some(Duration::from_secs(60)),
        is_after_charon: true,
        ..config(place, &cluster, &cluster.lock.to_json())
    };
    let spec = Spec::local(Preset::Minimal, genesis(&cluster, age_s), 12_000, Fork::Fulu);
    let (node, restart, shutdown) = start_node(&config, spec).await?;
    act(&node, &shutdown).await;
    tokio::time::timeout(Duration::from_secs(120), node.run(shutdown, &restart)).await.expect("the node ends")
}

fn genesis(cluster: &cluster::NewCluster, age_s: u64) -> Genesis {
    Genesis {
        genesis_time: store::clock::unix_now() - age_s,
        genesis_validators_root: Root([7; 32]),
        genesis_fork_version: cluster.lock.definition.fork_version,
    }
}

/// Starts a node in the process of its keeper. The token shuts it down.
async fn start_node(config: &Config, spec: Spec) -> Result<(Node, RestartRequest, CancellationToken), Error> {
    let (mut registry, shutdown) = (Registry::default(), CancellationToken::new());
    let keeper = crate::keeper::Keeper::new(config.clone(), CancellationToken::new()).link();
    keeper.notify(Request::Prepare(Default::default())).await?;
    let membership = Membership::load(&config.membership())?;
    let setup = Setup::prepare(config, membership, false, &shutdown).await?;
    let client = Client::new(settings::client(config, &setup.membership, None), &mut registry)?;
    let file = store::chain_file::ChainFile::of(&config.data);
    // The keeper takes no other constants than the built-in or the stored ones.
    file.write(&KnownChain::new(spec.clone(), eth::Epoch(0)))?;
    let chain = Chain {
        unused_since: None,
        has_new_shares: false,
        beacon_nodes: BeaconNodes { client, main: 1, file, keeper: keeper.clone() },
        known: KnownChain::new(spec, eth::Epoch(0)),
        registrations: setup.membership.registrations(&shutdown),
    };
    let restart = RestartRequest::new(CancellationToken::new(), shutdown.clone());
    let node = Node::start(
        config,
        setup,
        chain,
        registry,
        (&keeper, Some(UnconfinedReason::Setting)),
        (&restart, &shutdown),
    )
    .await?;
    Ok((node, restart, shutdown))
}

fn all_tasks(node: &Node) -> impl Iterator<Item = &(&'static str, tokio::task::JoinHandle<()>)> {
    [&node.tasks, &node.servers, &node.writers].into_iter().flat_map(|tasks| &tasks.0)
}

#[track_caller]
fn assert_lost(ended: Result<(), Error>, named: &str) {
    assert!(matches!(ended, Err(Error::PartEnded { part }) if part.contains(named)), "{named}: {ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes over five seconds"]
async fn the_end_of_any_part_stops_the_node_with_an_error() {
    let mut names = Vec::new();
    let stop = async |node: &Node, shutdown: &CancellationToken| {
        names.extend(all_tasks(node).map(|(name, _)| *name));
        // Every task gets its turn first: none ends by itself.
        tokio::task::yield_now().await;
        assert!(!all_tasks(node).any(|(_, task)| task.is_finished()));
        shutdown.cancel();
    };
    end_after(stop).await.expect("a shutdown is no error");

    assert_lost(
        end_after(async |node, _| drop(node.keeper.request(Request::Close).await)).await,
        "slashing DB",
    );
    assert_lost(end_after(async |node, _| node.host.shutdown().await).await, "network");
    assert_eq!(
        std::collections::BTreeSet::from_iter(&names).len(),
        names.len(),
        "each task has a name of its own"
    );
    for (position, name) in names.into_iter().enumerate() {
        assert_lost(
            end_after(async |node, _| all_tasks(node).nth(position).expect("the task").1.abort()).await,
            name,
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_keeper_deletes_old_shares_only_if_all_are_old_and_the_latest_backup_has_the_present_ones() {
    use std::fs;

    use store::names;
    let (place, own, other) =
        (tempfile::tempdir().expect("a directory"), cluster().lock.lock_hash, Root([9; 32]));
    let data = store::DataDirectory::at(place.path());
    // The lock of the latest backup, the locks whose shares it has, and whether the present one is among them.
    let notes = [
        (None, false),
        (Some((own, vec![])), false),
        (Some((other, vec![other])), false),
        (Some((own, vec![own])), true),
        (Some((other, vec![other, own])), true),
        (Some((own, vec![other])), false),
    ];
    // The last epoch of each set of old shares, and whether all of them are old enough to delete in epoch 1000.
    let ages: [(&[&str], bool); 7] = [
        (&["743"], true),
        (&["750"], false),
        (&[""], false),
        (&["5", "743", "9"], true),
        (&["750", "5"], false),
        (&["5", "750"], false),
        (&["5", "", "9"], false),
    ];
    let try_all = async |node: &Node, shutdown: &CancellationToken| {
        for (note, has_backup) in &notes {
            if let Some((lock, with_shares)) = note {
                store::backups::note_backup(&data, *lock, with_shares).expect("written");
            }
            for (epochs, are_old) in ages {
                let previous =
                    |number: usize| data.path(names::PREVIOUS_LOCKS).join(format!("0000000{number}"));
                for (number, epoch) in epochs.iter().enumerate() {
                    fs::create_dir_all(previous(number).join(names::KEYSTORES)).expect("made");
                    fs::write(previous(number).join(names::LAST_EPOCH), epoch).expect("written");
                }
                let is_done = node.keeper.notify(Request::DeleteOldShares).await.is_ok();
                let left =
                    (0..epochs.len()).filter(|number| previous(*number).join(names::KEYSTORES).exists());
                let expected = if *has_backup && are_old { (true, 0) } else { (false, epochs.len()) };
                assert_eq!((is_done, left.count()), expected, "{note:?} {epochs:?}");
                fs::remove_dir_all(data.path(names::PREVIOUS_LOCKS)).expect("it was there");
            }
        }
        shutdown.cancel();
    };
    end_in(place.path(), 1_000 * 96, try_all).await.expect("a shutdown is no error");
}

#[test]
fn the_engine_and_the_client_have_the_beacon_nodes_in_the_same_order() {
    use duty::beacon_nodes::{BeaconRules, Role};
    let (place, cluster) = (tempfile::tempdir().expect("a directory"), cluster());
    let urls =
        ["a", "b", "c"].map(|name| format!("http://{name}.example").parse::<url::Url>().expect("a URL"));
    let config = Config {
        beacon_node_endpoints: urls[..1].to_vec(),
        fallback_beacon_node_endpoints: urls[1..2].to_vec(),
        spare_beacon_node_endpoints: urls[2..].to_vec(),
        beacon_node_quorum: Some(2),
        two_client_rule: true,
        ..config(place.path(), &cluster, &cluster.lock.to_json())
    };
    let membership = Membership::load(&config.membership()).expect("the files are sound");
    let engine = settings::engine(&config, &membership, &crate::chain::tests::local_spec(Fork::Fulu));
    let roles = vec![Role::Main, Role::Fallback, Role::Spare];
    assert_eq!(engine.beacon_nodes, BeaconRules { roles, quorum: Some(2), two_clients: true });
    let client = settings::client(&config, &membership, None);
    assert_eq!((client.endpoints, client.spares), (urls.to_vec(), 1));
}

#[test]
fn the_engine_learns_that_the_client_needs_full_blocks() {
    let (place, cluster) = (tempfile::tempdir().expect("a directory"), cluster());
    let mut config = config(place.path(), &cluster, &cluster.lock.to_json());
    let membership = Membership::load(&config.membership()).expect("the files are sound");
    for full_blocks in [false, true] {
        config.full_blocks = full_blocks;
        let engine = settings::engine(&config, &membership, &crate::chain::tests::local_spec(Fork::Fulu));
        assert_eq!(
            (engine.rules.needs_full_blocks, engine.rules.protocol),
            (full_blocks, duty::Protocol::Fast)
        );
    }
}
