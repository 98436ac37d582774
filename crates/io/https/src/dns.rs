//! Resolves host names, so that a slow or failing name server does not look like a dead server.
//!
//! Each new connection starts a lookup with the system's resolver, so a changed address is picked up. If that lookup is slow or fails, the
//! connection uses the last good addresses. The lookup still runs to its end, and the next connection uses its result.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::sync::watch;
use tokio::time::timeout;
use url::Url;

/// The maximum number of host names that a resolver caches. This also limits its threads, because each name has at most one running lookup.
pub(crate) const MAX_NAMES: usize = 128;

/// Timeout for a name's first lookup. Each dead name server in `resolv.conf` adds 5 s.
const FIRST_LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);

/// The DNS resolver that all HTTP clients share. If a lookup is slow, the resolver falls back to the name's last good addresses, well
/// before the clients' connect timeouts expire.
static HTTP: LazyLock<Resolver> = LazyLock::new(|| Resolver::new(Duration::from_millis(500)));

/// The result of a lookup: the addresses, with port 0, or the system's error message.
type Outcome = Result<Vec<SocketAddr>, String>;

/// The system's resolver, with the last good addresses of each name as a fallback.
#[derive(Clone)]
pub struct Resolver {
    hosts: Arc<Mutex<BTreeMap<String, Host>>>,
    look_up: Arc<dyn Fn(&str) -> Outcome + Send + Sync>,
    wait: Duration,
}

struct Host {
    last_good: Option<Vec<SocketAddr>>,
    /// The outcome of the last completed DNS lookup: whether it was slow, and whether it failed. `None` until the first lookup completes.
    health: Option<Health>,
    running: Option<Lookup>,
    looked_up_at: Option<Instant>,
    used_at: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Health {
    is_slow: bool,
    has_failed: bool,
}

#[derive(Clone)]
struct Lookup {
    started: Instant,
    outcome: watch::Receiver<Option<Outcome>>,
}

impl Resolver {
    /// Creates a resolver that waits up to `wait` for a lookup, and then falls back to the last good addresses.
    pub fn new(wait: Duration) -> Resolver {
        let look_up = |name: &str| match (name, 0).to_socket_addrs() {
            Ok(addresses) => Ok(addresses.collect()),
            Err(error) => Err(error.to_string()),
        };
        Resolver { hosts: Arc::default(), look_up: Arc::new(look_up), wait }
    }

    /// The addresses of a host name, with port 0. Dropping the future does not cancel the lookup.
    ///
    /// # Errors
    /// The lookup fails, and no earlier one has succeeded.
    pub async fn addresses(&self, name: &str) -> io::Result<Vec<SocketAddr>> {
        let (lookup, last_good, was_slow) = {
            let mut hosts = self.hosts.lock();
            let host = entry(&mut hosts, name)?;
            let lookup = match &host.running {
                Some(running) => running.clone(),
                None => host.running.insert(self.start(name)?).clone(),
            };
            (lookup, host.last_good.clone(), host.health.is_some_and(|health| health.is_slow))
        };
        let Some(last_good) = last_good else { return lookup.outcome().await.map_err(io::Error::other) };

        // While the name server is known to be slow, waiting would only delay every connection.
        let wait = if was_slow { Duration::ZERO } else { self.wait.saturating_sub(lookup.started.elapsed()) };
        match timeout(wait, lookup.outcome()).await {
            Ok(Ok(fresh)) => Ok(fresh),
            Ok(Err(_)) | Err(_) => Ok(last_good),
        }
    }

    /// Returns the name's last good addresses at once. Starts a lookup in the background if the last one is older than `max_age`.
    pub(crate) fn latest(&self, name: &str, max_age: Duration) -> Option<Vec<SocketAddr>> {
        let mut hosts = self.hosts.lock();
        let host = entry(&mut hosts, name).ok()?;
        if host.running.is_none() && host.looked_up_at.is_none_or(|at| at.elapsed() >= max_age) {
            host.running = self.start(name).ok();
        }
        host.last_good.clone()
    }

    #[cfg(test)]
    pub(crate) fn answering(look_up: impl Fn(&str) -> Outcome + Send + Sync + 'static) -> Resolver {
        Resolver { look_up: Arc::new(look_up), ..Resolver::new(Duration::from_secs(3_600)) }
    }

    /// Waits until the name's first lookup has ended, if it is not over yet.
    async fn await_first_lookup(&self, name: &str) {
        let has_ended = self.hosts.lock().get(name).is_some_and(|host| host.health.is_some());
        if !has_ended {
            // The request that follows reports a failure.
            let _ = timeout(FIRST_LOOKUP_TIMEOUT, self.addresses(name)).await;
        }
    }

    fn start(&self, name: &str) -> io::Result<Lookup> {
        let (sender, outcome) = watch::channel(None);
        let (resolver, name, started) = (self.clone(), name.to_owned(), Instant::now());

        // Not one of the runtime's threads: duties need those, and the end of the process would wait for them.
        std::thread::Builder::new().name("lookup".to_owned()).spawn(move || {
            let outcome = (resolver.look_up)(&name);
            resolver.finish(&name, &outcome, started.elapsed());
            sender.send_replace(Some(outcome));
        })?;
        Ok(Lookup { started, outcome })
    }

    fn finish(&self, name: &str, outcome: &Outcome, took: Duration) {
        let mut hosts = self.hosts.lock();
        let host = hosts.get_mut(name).expect("a name with a running lookup is never evicted");
        let health = Health { is_slow: took >= self.wait, has_failed: outcome.is_err() };
        let has_changed = host.health.replace(health) != Some(health);
        host.running = None;
        host.looked_up_at = Some(Instant::now());
        if let Ok(addresses) = outcome {
            host.last_good = Some(addresses.clone());
        }

        // Without a fallback, the connection itself reports the error.
        if !has_changed || host.last_good.is_none() {
            return;
        }
        drop(hosts);
        match outcome {
            Err(error) => {
                tracing::warn!(
                    topic = "dns",
                    host = name,
                    error,
                    "DNS lookup failed, using the last good address"
                );
            }
            Ok(_) if health.is_slow => {
                let delay_ms = took.as_millis();
                tracing::warn!(
                    topic = "dns",
                    host = name,
                    delay_ms,
                    help = "check your name servers",
                    "Slow DNS lookup"
                );
            }
            Ok(_) => {}
        }
    }
}

impl Lookup {
    async fn outcome(mut self) -> Outcome {
        let outcome = self.outcome.wait_for(Option::is_some).await.map_err(|error| error.to_string())?;
        outcome.clone().expect("the lookup has ended")
    }
}

/// Returns the cache entry for `name`, creating it if needed. If the cache is full, the least recently used name is evicted.
fn entry<'a>(hosts: &'a mut BTreeMap<String, Host>, name: &str) -> io::Result<&'a mut Host> {
    if hosts.len() >= MAX_NAMES && !hosts.contains_key(name) {
        let idle = hosts.iter().filter(|(_, host)| host.running.is_none());
        let oldest = idle.min_by_key(|(_, host)| host.used_at).map(|(name, _)| name.clone());
        hosts.remove(&oldest.ok_or_else(|| io::Error::other("too many concurrent DNS lookups"))?);
    }

    let used_at = Instant::now();
    let host = hosts.entry(name.to_owned()).or_insert(Host {
        last_good: None,
        health: None,
        running: None,
        looked_up_at: None,
        used_at,
    });
    host.used_at = used_at;
    Ok(host)
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let resolver = self.clone();
        Box::pin(async move { Ok(Box::new(resolver.addresses(name.as_str()).await?.into_iter()) as Addrs) })
    }
}

pub(crate) fn for_http() -> Resolver {
    HTTP.clone()
}

/// Resolves the URL's host name for the first time, and waits up to `FIRST_LOOKUP_TIMEOUT` for the result. Returns at once if a lookup of
/// that name has already ended.
///
/// When DNS is slow, a request falls back on the host's cached addresses. But the first lookup has nothing to fall back on, so its delay
/// would look like a slow server. To avoid that, call this before starting the request's timeout.
pub async fn await_first_lookup(url: &Url) {
    if let Some(name) = url.domain() {
        HTTP.await_first_lookup(name).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures::FutureExt;

    use super::*;

    const NEVER: Duration = Duration::from_secs(3_600);

    /// A resolver whose lookups each wait for the next outcome that the test sends.
    fn scripted(wait: Duration) -> (Resolver, mpsc::Sender<Outcome>) {
        let (sender, outcomes) = mpsc::channel();
        let outcomes = Mutex::new(outcomes);
        let look_up = move |_: &str| outcomes.lock().recv().unwrap_or(Err("the test has ended".to_owned()));
        (Resolver { look_up: Arc::new(look_up), ..Resolver::new(wait) }, sender)
    }

    fn address(last_byte: u8) -> Vec<SocketAddr> {
        vec![SocketAddr::from(([127, 0, 0, last_byte], 0))]
    }

    async fn end_lookup(resolver: &Resolver, outcomes: &mpsc::Sender<Outcome>, outcome: Outcome) {
        let running = resolver.hosts.lock()["beacon"].running.clone().expect("a lookup is running");
        outcomes.send(outcome.clone()).expect("the lookup waits");
        assert_eq!(running.outcome().await, outcome);
    }

    #[tokio::test]
    async fn a_quick_lookup_is_used_at_once_and_a_failed_one_keeps_the_last_good_address() {
        let (resolver, outcomes) = scripted(NEVER);
        let failure = || Err("no such name".to_owned());
        for (outcome, expected) in [
            (failure(), failure()),
            (Ok(address(1)), Ok(address(1))),
            (Ok(address(2)), Ok(address(2))),
            (failure(), Ok(address(2))),
            (Ok(address(3)), Ok(address(3))),
        ] {
            outcomes.send(outcome).expect("the resolver lives");
            assert_eq!(resolver.addresses("beacon").await.map_err(|error| error.to_string()), expected);
        }
    }

    #[tokio::test]
    async fn a_slow_lookup_outlives_its_caller_and_its_result_serves_the_next_connection() {
        let (resolver, outcomes) = scripted(Duration::ZERO);
        assert!(resolver.addresses("beacon").now_or_never().is_none(), "there is no fallback yet");
        end_lookup(&resolver, &outcomes, Ok(address(1))).await;

        for _ in 0..3 {
            assert_eq!(resolver.addresses("beacon").await.expect("the fallback"), address(1));
        }
        end_lookup(&resolver, &outcomes, Ok(address(2))).await;
        assert_eq!(resolver.addresses("beacon").await.expect("the new address"), address(2));
    }

    #[tokio::test]
    async fn only_the_first_lookup_of_a_name_is_awaited_even_if_it_fails() {
        let (resolver, outcomes) = scripted(NEVER);
        assert!(resolver.await_first_lookup("beacon").now_or_never().is_none());
        end_lookup(&resolver, &outcomes, Err("no such name".to_owned())).await;
        assert!(resolver.await_first_lookup("beacon").now_or_never().is_some());
    }

    #[tokio::test]
    async fn names_and_running_lookups_are_limited() {
        let (resolver, outcomes) = scripted(NEVER);
        for number in 0..2 * MAX_NAMES {
            outcomes.send(Ok(address(1))).expect("the resolver lives");
            resolver.addresses(&format!("quick-{number}")).await.expect("an old name makes room");
        }
        assert_eq!(resolver.hosts.lock().len(), MAX_NAMES);

        for number in 0..MAX_NAMES {
            assert!(resolver.addresses(&format!("hanging-{number}")).now_or_never().is_none());
        }
        resolver.addresses("one-more").await.expect_err("all places have a running lookup");
    }
}
