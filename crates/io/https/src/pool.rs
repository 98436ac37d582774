//! A long-lived HTTP client that drops its connections when a server's name moves to another address.
//!
//! A busy connection stays open forever, and another server may have taken over its address. Requests would then carry their credentials
//! there.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Client, ClientBuilder};

use crate::dns::{self, Resolver};

/// How often a name in use is looked up in the background. Connections are dropped no more often, because some name servers give other
/// addresses in every response.
const RECHECK: Duration = Duration::from_secs(30);

pub struct Pool {
    builder: Box<dyn Fn() -> ClientBuilder + Send + Sync>,
    resolver: Resolver,
    recheck: Duration,
    current: Mutex<Current>,
}

struct Current {
    client: Client,
    dialled: Arc<Dialled>,
    renewals: u64,
    renewed_at: Option<Instant>,
}

/// The addresses that a client has been given for each name, and may therefore be connected to.
type Dialled = Mutex<BTreeMap<String, BTreeSet<SocketAddr>>>;

impl Pool {
    /// Creates a pool whose clients come from `builder`.
    ///
    /// # Errors
    /// The client cannot be built.
    pub fn new(builder: impl Fn() -> ClientBuilder + Send + Sync + 'static) -> reqwest::Result<Pool> {
        Pool::with(Box::new(builder), dns::for_http(), RECHECK)
    }

    fn with(
        builder: Box<dyn Fn() -> ClientBuilder + Send + Sync>,
        resolver: Resolver,
        recheck: Duration,
    ) -> reqwest::Result<Pool> {
        let (client, dialled) = build(builder(), &resolver)?;
        let current = Mutex::new(Current { client, dialled, renewals: 0, renewed_at: None });
        Ok(Pool { builder, resolver, recheck, current })
    }

    /// Returns the client for the next request. Never waits for a lookup.
    pub fn client(&self) -> Client {
        self.checked().client.clone()
    }

    /// Returns how often the connections have been dropped. A response stream must be reopened when this changes.
    pub fn renewals(&self) -> u64 {
        self.checked().renewals
    }

    fn checked(&self) -> parking_lot::MutexGuard<'_, Current> {
        let mut current = self.current.lock();
        let has_moved = current.dialled.lock().iter().any(|(name, dialled)| {
            let latest = self.resolver.latest(name, self.recheck);
            latest.is_some_and(|latest| dialled.iter().any(|address| !latest.contains(address)))
        });

        let may_renew = current.renewed_at.is_none_or(|at| at.elapsed() >= self.recheck);
        if has_moved
            && may_renew
            && let Ok((client, dialled)) = build((self.builder)(), &self.resolver)
        {
            tracing::debug!(topic = "dns", "Address changed, dropping open connections");
            let renewals = current.renewals + 1;
            *current = Current { client, dialled, renewals, renewed_at: Some(Instant::now()) };
        }
        current
    }
}

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").finish_non_exhaustive()
    }
}

fn build(builder: ClientBuilder, resolver: &Resolver) -> reqwest::Result<(Client, Arc<Dialled>)> {
    let dialled = Arc::default();
    let recording = Recording { resolver: resolver.clone(), dialled: Arc::clone(&dialled) };
    Ok((builder.dns_resolver(recording).build()?, dialled))
}

#[derive(Clone)]
struct Recording {
    resolver: Resolver,
    dialled: Arc<Dialled>,
}

impl Resolve for Recording {
    fn resolve(&self, name: Name) -> Resolving {
        let Recording { resolver, dialled } = self.clone();
        Box::pin(async move {
            let addresses = resolver.addresses(name.as_str()).await?;

            let mut dialled = dialled.lock();
            // Redirects can name any number of hosts.
            if dialled.len() < dns::MAX_NAMES || dialled.contains_key(name.as_str()) {
                dialled.entry(name.as_str().to_owned()).or_default().extend(&addresses);
            }
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::{Ipv4Addr, TcpListener};

    use super::*;

    /// Answers every request with the last byte of the server's address.
    fn serve(listener: TcpListener, last_byte: u8) {
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                std::thread::spawn(move || {
                    let body = last_byte.to_string();
                    let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
                    for _ in BufReader::new(&stream).lines().map_while(Result::ok).filter(String::is_empty) {
                        let _ = (&stream).write_all(response.as_bytes());
                    }
                });
            }
        });
    }

    #[tokio::test]
    async fn connections_survive_a_failed_lookup_and_a_second_address_but_not_a_move() {
        let ip = |last_byte| Ipv4Addr::new(127, 0, 0, last_byte);
        let first = TcpListener::bind((ip(2), 0)).expect("a free port");
        let port = first.local_addr().expect("it listens").port();
        serve(TcpListener::bind((ip(3), port)).expect("the same port"), 3);
        serve(first, 2);

        let answer = Arc::new(Mutex::new(Vec::new()));
        let known = Arc::clone(&answer);
        let resolver = Resolver::answering(move |_| match known.lock().clone() {
            none if none.is_empty() => Err("no such name".to_owned()),
            addresses => Ok(addresses),
        });
        let pool =
            Pool::with(Box::new(|| crate::client(None)), resolver.clone(), Duration::ZERO).expect("a client");

        for (addresses, server, renewals) in
            [(&[2][..], '2', 0), (&[], '2', 0), (&[2, 3], '2', 0), (&[3], '3', 1)]
        {
            *answer.lock() =
                addresses.iter().map(|last_byte| SocketAddr::from((ip(*last_byte), 0))).collect();
            // The first call may join a lookup that has read the previous answer.
            for _ in 0..2 {
                let _ = resolver.addresses("beacon").await;
            }

            let response =
                pool.client().get(format!("http://beacon:{port}")).send().await.expect("a response");
            let body = response.text().await.expect("a body");
            assert!(body.starts_with(server), "{addresses:?}: {body}");
            assert_eq!(pool.renewals(), renewals, "{addresses:?}");
        }
    }

    #[tokio::test]
    async fn a_name_in_use_is_looked_up_again_without_a_new_connection() {
        let address = |last_byte| SocketAddr::from(([127, 0, 0, last_byte], 0));
        let resolver = Resolver::answering(move |_| Ok(vec![address(3)]));
        let pool = Pool::with(Box::new(|| crate::client(None)), resolver, Duration::ZERO).expect("a client");
        pool.current.lock().dialled.lock().insert("beacon".to_owned(), [address(2)].into());

        while pool.renewals() == 0 {
            tokio::task::yield_now().await;
        }
        assert!(pool.current.lock().dialled.lock().is_empty());
    }
}
