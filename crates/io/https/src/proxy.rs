//! Support for HTTP proxies set in environment variables. They are opt-in, because a variable that was meant for a package manager must not
//! put a proxy between a node and its beacon node.

use std::net::IpAddr;
use std::sync::OnceLock;

use reqwest::{NoProxy, Proxy};
use url::Url;

/// The proxy environment variables for `http://` and for `https://` URLs, each list in order of precedence.
const VARIABLES: [[&str; 4]; 2] = [
    ["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"],
    ["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"],
];

/// Loopback hosts, which always bypass the proxy because it would resolve them to its own machine.
const LOOPBACK: &str = "localhost,127.0.0.0/8,::1";

static ENABLED: OnceLock<Vec<Proxy>> = OnceLock::new();

/// Makes every [`outward_client`](crate::outward_client) created after this call use the proxies from the environment variables.
///
/// Succeeds even if no proxy variable is set. An operator might enable proxies in the config file, but set the variables only for the
/// system service that runs the node. Commands run from a shell read the same config file, and must still work without the variables.
///
/// # Errors
/// Fails if a variable holds an unusable proxy URL. The message never contains the URL.
pub fn enable() -> Result<(), String> {
    let proxies = read(variable)?;
    ENABLED.get_or_init(|| proxies);
    Ok(())
}

/// Whether `outward_client` uses an HTTP proxy. True if `--use-proxy` is on and the environment variables specify a proxy.
pub fn is_enabled() -> bool {
    enabled().next().is_some()
}

/// Describes for the operator whether the environment's proxy is in use. Returns `None` if no proxy variable is set and `--use-proxy` is
/// off.
pub fn describe() -> Option<String> {
    let name = VARIABLES.as_flattened().iter().find(|name| variable(name).is_some());
    Some(match (name, ENABLED.get().is_some()) {
        (None, false) => return None,
        (Some(name), false) => format!(
            "{name} is set but ignored: add --use-proxy if a server is only reachable through the proxy"
        ),
        (Some(name), true) if is_enabled() => {
            format!("using the proxy in {name}, except for localhost, NO_PROXY hosts, signers and peers")
        }
        (_, true) => {
            "--use-proxy has no effect: set HTTP_PROXY, HTTPS_PROXY or ALL_PROXY, and remove * from NO_PROXY"
                .to_owned()
        }
    })
}

/// Describes a connection failure. If HTTP proxy settings may be the cause, adds whether a proxy is in use or ignored. The text never
/// contains the URL.
pub fn connection_failure(error: &reqwest::Error) -> String {
    let is_loopback = |url: &Url| {
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    };
    let may_matter = error.is_connect() && !error.url().is_some_and(is_loopback);
    let cause = crate::innermost(error);
    match describe() {
        Some(proxy) if may_matter => format!("{cause}; {proxy}"),
        _ => cause,
    }
}

pub(crate) fn enabled() -> impl Iterator<Item = Proxy> {
    ENABLED.get().into_iter().flatten().cloned()
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

fn read(variable: impl Fn(&str) -> Option<String>) -> Result<Vec<Proxy>, String> {
    let exempt = variable("no_proxy").or_else(|| variable("NO_PROXY")).unwrap_or_default();
    let mut proxies = Vec::new();
    for (names, is_secure) in VARIABLES.into_iter().zip([false, true]) {
        let Some((name, value)) = names.into_iter().find_map(|name| Some((name, variable(name)?))) else {
            continue;
        };
        let address = if value.contains("://") { value } else { format!("http://{value}") };
        let url = Url::parse(&address).ok().filter(|url| url.scheme() == "http");
        let proxy = url.and_then(|url| if is_secure { Proxy::https(url) } else { Proxy::http(url) }.ok());
        let proxy = proxy.ok_or_else(|| {
            format!("--use-proxy: {name} must be a URL such as http://proxy.example:3128; other proxy types are not supported")
        })?;
        proxies.push(proxy.no_proxy(NoProxy::from_string(&format!("{LOOPBACK},{exempt}"))));
    }
    // The library would exempt only names, and no IP addresses.
    if exempt.split(',').any(|host| host.trim() == "*") {
        proxies.clear();
    }
    Ok(proxies)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use super::*;

    fn of(variables: &[(&str, &str)]) -> Result<Vec<Proxy>, String> {
        read(|name| variables.iter().find(|(set, _)| *set == name).map(|(_, value)| (*value).to_owned()))
    }

    #[test]
    fn a_proxy_that_cannot_be_used_is_refused_without_its_password() {
        let refused = of(&[("ALL_PROXY", "socks5://user:secret@proxy:1080")]).expect_err("no SOCKS");
        assert!(refused.contains("ALL_PROXY") && !refused.contains("secret"), "{refused}");
    }

    #[test]
    fn there_is_no_proxy_if_none_is_named_or_all_hosts_are_exempt() {
        assert!(of(&[("NO_PROXY", "a")]).expect("valid").is_empty());
        assert!(of(&[("https_proxy", "proxy:3128"), ("NO_PROXY", "*")]).expect("valid").is_empty());
    }

    #[tokio::test]
    async fn other_machines_are_reached_through_the_proxy_and_this_one_directly() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it listens").to_string();
        // This thread acts as both the proxy and the server. A proxy receives the whole URL, and a server only the path.
        let server = std::thread::spawn(move || {
            [(); 2].map(|()| {
                let (mut stream, _) = listener.accept().expect("the client connects");
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                stream.write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n").expect("sent");
                head[0].clone()
            })
        });
        let proxies = of(&[("HTTP_PROXY", &address)]).expect("valid");
        let client = proxies.into_iter().fold(crate::client(None), reqwest::ClientBuilder::proxy);
        let client = client.build().expect("a client");
        for url in ["http://beacon.invalid/a".to_owned(), format!("http://{address}/b")] {
            client.get(url).send().await.expect("an answer");
        }
        let requested = server.join().expect("it has answered");
        assert_eq!(requested, ["GET http://beacon.invalid/a HTTP/1.1", "GET /b HTTP/1.1"]);
    }
}
