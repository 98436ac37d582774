//! Tells the operators who wait in a ceremony that the set-up which led to it has ended.

use std::collections::BTreeSet;
use std::time::Duration;

use dkg::{Output, Stage};
use net::ceremony::{Config, Event, Host};
use qbft::PeerIndex;

use crate::Error;

/// How the reason begins with which a node gives up a ceremony because its set-up has ended.
const ENDED: &str = "the set-up has ended: ";

/// How long one attempt lasts. Peers dial each other every second.
const ATTEMPT: Duration = Duration::from_secs(8);

/// Why a set-up ends when an invitation is used twice.
pub(crate) fn used_twice(operator: PeerIndex) -> String {
    format!(
        "two nodes used the invitation for operator {operator}, so someone else may have it. Start over with new invitations and send \
         them through a different channel"
    )
}

/// Why the set-up has ended, if that is why a ceremony has failed.
pub fn end_of_set_up(failure: &Error) -> Option<&str> {
    let Error::CeremonyFailed { why } = failure else { return None };
    Some(why.split_once(ENDED)?.1)
}

/// Gives up a ceremony that is at this stage, and returns the reason as peers get it.
pub(super) fn give_up(host: &Host, stage: Stage, why: &str) -> String {
    let why = format!("{ENDED}{why}");
    host.give_up(&why);
    if stage == Stage::Gathering {
        // Before a node's first step, peers of all releases take its reason for a refusal that may pass, and go on waiting.
        host.send(&Output::Step(Stage::Keys.step()));
    }
    why
}

/// Makes one attempt to tell these operators. Returns all that have answered by giving up too.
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
