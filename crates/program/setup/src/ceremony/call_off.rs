//! Tells the other operators that the setup of a new cluster was aborted. This is for operators who have already confirmed the cluster
//! configuration, and are waiting for the key ceremony to start.

use std::collections::BTreeSet;
use std::time::Duration;

use dkg::{Output, Stage};
use net::ceremony::{Config, Event, Host};
use qbft::PeerIndex;

use crate::Error;

/// The prefix of the reason that a node sends when it leaves the key ceremony (the last step in setting up a new cluster) because the whole
/// setup was aborted.
const ENDED: &str = "the set-up has ended: ";

/// How long each attempt to notify the peers of the aborted setup lasts. Peers dial each other every second, so a running peer has several
/// chances to connect.
const ATTEMPT: Duration = Duration::from_secs(8);

/// Returns the reason for aborting setup after `operator`'s invitation was used twice.
pub(crate) fn used_twice(operator: PeerIndex) -> String {
    format!(
        "two nodes used the invitation for operator {operator}, so someone else may have it. Start over with new invitations and send \
         them through a different channel"
    )
}

/// If the key ceremony failed because a node aborted the whole setup of the new cluster, returns the reason for that abort. Returns `None`
/// for any other failure.
pub fn end_of_set_up(failure: &Error) -> Option<&str> {
    let Error::CeremonyFailed { why } = failure else { return None };
    Some(why.split_once(ENDED)?.1)
}

/// Aborts a ceremony that is at `stage`, and returns the reason as it was sent to the peers.
pub(super) fn give_up(host: &Host, stage: Stage, why: &str) -> String {
    let why = format!("{ENDED}{why}");
    host.give_up(&why);
    if stage == Stage::Gathering {
        // Until this node announces its first step, peers of all releases treat the reason as a temporary rejection and keep waiting.
        host.send(&Output::Step(Stage::Keys.step()));
    }
    why
}

/// Makes one attempt to tell the `waiting` operators that the setup of the cluster was aborted. Their nodes are waiting for the key
/// ceremony to start.
///
/// A node that learns of the abort responds by aborting too. Returns the operators whose nodes sent such an abort message before the
/// attempt ended.
pub(crate) async fn call_off(
    config: Config,
    why: &str,
    waiting: &BTreeSet<PeerIndex>,
) -> Result<BTreeSet<PeerIndex>, Error> {
    let (host, mut events) = Host::start(config).await?;
    give_up(&host, Stage::Gathering, why);
    let mut informed = BTreeSet::new();
    let receive_all = async {
        while !informed.is_superset(waiting)
            && let Some(event) = events.recv().await
        {
            if let Event::GaveUp { peer, .. } = event {
                informed.insert(peer);
            }
        }
    };
    // The caller tries again for those that are away.
    let _ = tokio::time::timeout(ATTEMPT, receive_all).await;
    host.leave(Duration::ZERO).await;
    Ok(informed)
}
