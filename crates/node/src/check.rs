//! Examines everything that a node needs, before it starts or while it runs.

mod disk;
mod upstream;

use std::time::{Duration, Instant};

use cluster::Operator;
use futures::future::join_all;
use qbft::PeerIndex;
use signer::{RemoteSigner, SignerError};
use tokio::net::TcpStream;

use crate::cluster_files::Membership;
use crate::signing::Keystores;
use crate::{Config, Error, ledger_setup, peers};

/// Longest wait for a peer's port.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// What was found out about one thing.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Finding {
    /// What was examined.
    pub subject: String,
    /// How it is.
    pub verdict: Verdict,
    /// What was seen, and if it is not good, what to do.
    pub text: String,
}

/// How something is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// As it should be.
    Good,
    /// The node works with it, but may miss duties.
    Poor,
    /// The node does not work with it.
    Wrong,
}

impl Finding {
    fn new(subject: impl Into<String>, verdict: Verdict, text: impl Into<String>) -> Finding {
        Finding { subject: subject.into(), verdict, text: text.into() }
    }

    fn good(subject: impl Into<String>, text: impl Into<String>) -> Finding {
        Finding::new(subject, Verdict::Good, text)
    }

    fn of<T>(
        subject: &str,
        result: Result<T, impl std::fmt::Display>,
        text: impl FnOnce(T) -> String,
    ) -> Finding {
        match result {
            Ok(value) => Finding::good(subject, text(value)),
            Err(error) => Finding::new(subject, Verdict::Wrong, error.to_string()),
        }
    }
}

/// Examines the files, the disk, the clock, the beacon nodes, what signs, and the peers.
pub async fn check(config: &Config) -> Vec<Finding> {
    let mut findings = vec![clock()];
    findings.extend(disk::check(&config.ledger_file));
    let membership = match Membership::load(config) {
        Ok(membership) => membership,
        Err(error) => {
            findings.push(Finding::new("cluster files", Verdict::Wrong, error.to_string()));
            return findings;
        }
    };
    let (validators, operators) =
        (membership.lock.validators.len(), membership.lock.definition.operators.len());
    let number = membership.me.0 + 1;
    findings.push(Finding::good(
        "cluster files",
        format!("{validators} validators, operator {number} of {operators}"),
    ));
    findings.push(ledger(config));
    let (spec, upstream) = upstream::check(config, &membership).await;
    findings.extend(upstream);
    findings.extend(keystores(config, &membership));
    if let Some(spec) = spec {
        findings.extend(remote_signers(config, &membership, &spec).await);
    }
    findings.extend(peers(config, &membership).await);
    findings
}

/// Whether the system says that its clock is synchronised.
fn clock() -> Finding {
    let output = std::process::Command::new("timedatectl")
        .args(["show", "--property=NTPSynchronized", "--value"])
        .output();
    let said = output.ok().filter(|output| output.status.success());
    match said.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned()).as_deref() {
        Some("yes") => Finding::good("clock", "synchronised"),
        Some("no") => Finding::new(
            "clock",
            Verdict::Wrong,
            "not synchronised: switch time synchronisation on (`timedatectl set-ntp true`)",
        ),
        _ => Finding::new(
            "clock",
            Verdict::Poor,
            "the system does not tell whether its clock is synchronised: make sure that it is",
        ),
    }
}

fn ledger(config: &Config) -> Finding {
    let path = &config.ledger_file;
    match ledger_setup::require(path, &config.signing_history_file) {
        Err(error) => Finding::new("slashing ledger", Verdict::Wrong, error.to_string()),
        Ok(()) if matches!(ledger_setup::exists(path), Ok(true)) => {
            Finding::good("slashing ledger", path.display().to_string())
        }
        Ok(()) => Finding::good("slashing ledger", "the first start creates it from the declared history"),
    }
}

fn keystores(config: &Config, membership: &Membership) -> Option<Finding> {
    let directory = config.validator_keys_dir.as_deref()?;
    let found = Keystores::read(directory, config.validator_keys_password_file.as_deref(), membership);
    let all = membership.lock.validators.len();
    Some(match found {
        Ok(found) if found.count() < all => Finding::new(
            "keystores",
            Verdict::Poor,
            format!(
                "{} of {all} key shares: something else has to sign for the other validators",
                found.count()
            ),
        ),
        found => Finding::of("keystores", found, |found| format!("{} key shares", found.count())),
    })
}

async fn remote_signers(config: &Config, membership: &Membership, spec: &eth::Spec) -> Vec<Finding> {
    let (shares, all) = (membership.shares(), membership.lock.validators.len());
    let asked = config.remote_signers.iter().map(async |signer| {
        let signer = match RemoteSigner::new(signer.clone(), &shares, spec.clone()) {
            Ok(signer) => signer,
            Err(error) => return Finding::new("remote signer", Verdict::Wrong, error.to_string()),
        };
        let began = Instant::now();
        let listed = signer.refresh().await;
        let took_ms = began.elapsed().as_millis();
        Finding::of("remote signer", listed.map_err(|error: SignerError| error), |keys| {
            format!("{} of {all} key shares, answers in {took_ms} ms", keys.found.len())
        })
    });
    join_all(asked).await
}

/// Connects to the ports of the other nodes.
async fn peers(config: &Config, membership: &Membership) -> Vec<Finding> {
    let operators: Vec<Operator> = match membership.lock.operators() {
        Ok(operators) => operators,
        Err(error) => return vec![Finding::new("peers", Verdict::Wrong, error.to_string())],
    };
    let known = match peers::configured((0..).map(PeerIndex).zip(&operators), &config.p2p_peers) {
        Ok(known) => known,
        Err(error) => return vec![Finding::new("peers", Verdict::Wrong, Error::to_string(&error))],
    };
    let names = peers::names(&operators, &config.peer_names);
    let others = known.into_iter().filter(|peer| peer.index != membership.me);
    let examined = others.map(async |peer| {
        let name = names.get(usize::from(peer.index.0)).cloned().unwrap_or_default();
        let subject = format!("peer {} ({name})", peer.index.0);
        let addresses: Vec<String> = peer.addresses.iter().filter_map(socket).collect();
        if addresses.is_empty() {
            let text = "no address is known: name one with --p2p-peers, or let the peer connect to this node";
            return Finding::new(subject, Verdict::Poor, text);
        }
        for address in &addresses {
            let began = Instant::now();
            if let Ok(Ok(_)) = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
                let took_ms = began.elapsed().as_millis();
                let verdict = if took_ms > 400 { Verdict::Poor } else { Verdict::Good };
                return Finding::new(subject, verdict, format!("{address} answers in {took_ms} ms"));
            }
        }
        let text = format!(
            "{} does not answer: the peer is off, or a firewall is between. A peer that connects to this node needs no open \
             port",
            addresses.join(", ")
        );
        Finding::new(subject, Verdict::Poor, text)
    });
    join_all(examined).await
}

/// Host and port of `/ip4/…/tcp/…` or `/dns/…/tcp/…`.
fn socket(address: &net::Multiaddr) -> Option<String> {
    let text = address.to_string();
    let mut parts = text.split('/').skip(1);
    let (kind, host, transport, port) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
    if transport != "tcp" {
        return None;
    }
    Some(if kind == "ip6" { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_of_peers_are_read_from_their_addresses() {
        let socket = |text: &str| socket(&text.parse().expect("an address"));
        assert_eq!(socket("/ip4/192.0.2.1/tcp/3610").as_deref(), Some("192.0.2.1:3610"));
        assert_eq!(socket("/ip6/::1/tcp/3610").as_deref(), Some("[::1]:3610"));
        assert_eq!(socket("/dns/node.example.org/tcp/3610").as_deref(), Some("node.example.org:3610"));
        assert_eq!(socket("/ip4/192.0.2.1/udp/3630/quic-v1"), None);
    }
}
