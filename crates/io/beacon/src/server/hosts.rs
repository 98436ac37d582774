//! The host check of every HTTP server that a node runs.
//!
//! With DNS rebinding, a web page points its own name at this machine, and can then read the responses. The request still names the
//! page's host, which is never a local one.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::LazyLock;

use axum::extract::Request;
use axum::http::header::{HOST, USER_AGENT};
use axum::http::uri::Authority;

/// Public DNS serves no name with these endings.
const LOCAL_SUFFIXES: [&str; 7] =
    [".svc", ".localhost", ".localdomain", ".local", ".internal", ".home.arpa", ".dappnode"];

/// The names in `/etc/hosts`, as of the first request with another name. No web page can make them point elsewhere.
static PINNED_NAMES: LazyLock<BTreeSet<String>> =
    LazyLock::new(|| names_in(&std::fs::read_to_string("/etc/hosts").unwrap_or_default()));

/// Which requests must name a local host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HostCheck {
    /// All requests, because some browsers let a page hide their `User-Agent`.
    AllClients,
    /// Only those of browsers. Scrapers and validator clients may use any name, such as that of a reverse proxy.
    #[default]
    Browsers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this host name is not allowed: use the machine's IP address, localhost or another local name. A reverse proxy must send \
     `Host: localhost`"
)]
pub struct ForeignHost;

impl HostCheck {
    /// Checks the request's host.
    ///
    /// # Errors
    /// The request must name a local host, and does not.
    pub fn check(self, request: &Request) -> Result<(), ForeignHost> {
        let agent =
            request.headers().get(USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
        // Uptime monitors call themselves "Mozilla/5.0 (compatible; …)", which no current browser does.
        let is_browser = agent.starts_with("Mozilla/") && !agent.contains("compatible;");
        if self == HostCheck::Browsers && !is_browser {
            return Ok(());
        }

        // Browsers always name the host.
        let named = request.headers().get(HOST).map(|host| Authority::try_from(host.as_bytes()));
        match named.or_else(|| request.uri().authority().cloned().map(Ok)) {
            None => Ok(()),
            Some(Ok(authority)) if is_local(authority.host()) => Ok(()),
            Some(_) => Err(ForeignHost),
        }
    }
}

fn is_local(host: &str) -> bool {
    let name = host.trim_matches(['[', ']']).to_ascii_lowercase();
    // With a final dot, even a name without other dots is public.
    let absolute = name.strip_suffix('.').unwrap_or(&name);

    name.parse::<IpAddr>().is_ok()
        || !name.contains('.')
        || absolute == "localhost"
        || LOCAL_SUFFIXES.iter().any(|suffix| absolute.ends_with(suffix))
        || rustix::system::uname().nodename().to_bytes().eq_ignore_ascii_case(absolute.as_bytes())
        || PINNED_NAMES.contains(absolute)
}

fn names_in(hosts: &str) -> BTreeSet<String> {
    let entries = hosts.lines().filter_map(|line| line.split('#').next());
    entries.flat_map(|entry| entry.split_whitespace().skip(1)).map(str::to_ascii_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    fn is_served(check: HostCheck, host: &str, agent: &str) -> bool {
        let request = Request::builder().header(HOST, host).header(USER_AGENT, agent).body(Body::empty());
        check.check(&request.expect("a request")).is_ok()
    }

    #[test]
    fn local_names_are_always_served() {
        for host in [
            "127.0.0.1:3620",
            "192.0.2.7",
            "[::1]:3620",
            "LOCALHOST",
            "localhost.:3620",
            "charon:3600",
            "host.docker.internal:3600",
            "phalanx-0.phalanx.default.svc.cluster.local.:3620",
            "node.phalanx.public.dappnode:3620",
            "nuc.home.arpa",
            "phalanx.default.svc:3620",
        ] {
            assert!(is_served(HostCheck::AllClients, host, "Mozilla/5.0"), "{host}");
        }
    }

    #[test]
    fn the_names_in_the_hosts_file_are_local_and_its_comments_are_not() {
        let names = names_in("# site.example\n127.0.0.1\tVC.example.org  alias # old.example\n\n");
        assert_eq!(Vec::from_iter(names), ["alias", "vc.example.org"]);
    }

    #[test]
    fn a_public_name_is_never_served_to_a_browser() {
        for host in [
            "site.example:3620",
            "127.0.0.1.site.example",
            "localhost.site.example",
            "site.notlocal",
            "ai.",
            "a b",
        ] {
            assert!(!is_served(HostCheck::Browsers, host, "Mozilla/5.0 (X11; Linux x86_64)"), "{host}");
            assert!(!is_served(HostCheck::AllClients, host, "other"), "{host}");
            for agent in ["Prometheus/3.0", "Mozilla/5.0+(compatible; UptimeRobot/2.0)"] {
                assert!(is_served(HostCheck::Browsers, host, agent), "{host}");
            }
        }
    }
}
