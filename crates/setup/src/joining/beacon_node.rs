//! What the operator's beacon node knows before there is a cluster: its chain, and this machine's public address.

use std::net::Ipv4Addr;
use std::time::Duration;

use cluster::Enr;
use eth::Version;
use https::web;
use serde_json::Value;
use tokio::time::timeout;
use url::Url;

/// Longest wait. The node starts without an answer too.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Longest answer.
const MAX_BYTES: usize = 64 << 10;

/// What a beacon node reports. Each part may be missing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BeaconNode {
    /// The genesis fork version of its chain.
    pub genesis_fork_version: Option<Version>,
    /// The public address that its own peers see.
    pub public_ip: Option<Ipv4Addr>,
}

/// Asks a beacon node.
pub async fn look_at(url: &Url) -> BeaconNode {
    let (genesis, identity) = tokio::join!(
        get(url, ["eth", "v1", "beacon", "genesis"]),
        get(url, ["eth", "v1", "node", "identity"])
    );
    BeaconNode {
        genesis_fork_version: genesis
            .as_ref()
            .and_then(|data| text(data, "genesis_fork_version")?.parse().ok()),
        public_ip: identity
            .as_ref()
            .and_then(|data| text(data, "enr")?.parse::<Enr>().ok()?.ip)
            .filter(is_public),
    }
}

fn text<'a>(data: &'a Value, field: &str) -> Option<&'a str> {
    data["data"][field].as_str()
}

async fn get(base: &Url, path: [&str; 4]) -> Option<Value> {
    let mut url = base.clone();
    url.path_segments_mut().ok()?.pop_if_empty().extend(path);
    let answer = timeout(TIMEOUT, web::get(&url, MAX_BYTES)).await.ok()?;
    serde_json::from_slice(&answer.ok()?).ok()
}

fn is_public(ip: &Ipv4Addr) -> bool {
    !(ip.is_private() || ip.is_loopback() || ip.is_link_local() || ip.is_unspecified())
}
