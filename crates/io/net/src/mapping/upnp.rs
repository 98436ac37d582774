//! Port mapping with UPnP's Internet Gateway Device protocol, versions 1 and 2.
//!
//! The `igd-next` crate is not used, because it talks to whichever device responds first. It also parses XML recursively, so one deeply
//! nested response would crash the node.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use quick_xml::events::Event;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder, Url};
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};

use super::gateway::{Failure, Gateway, LEASE_S, Lease};
use crate::address::{Transport, is_public_ip};

/// The SSDP search targets for finding the router, in two consecutive attempts. The second attempt repeats one target in case a packet was
/// lost. It also adds targets for routers that respond only to a search for a service or for `ssdp:all`.
const SEARCHES: [&[&str]; 2] = [
    &[GATEWAY_DEVICE_1, "urn:schemas-upnp-org:device:InternetGatewayDevice:2"],
    &[GATEWAY_DEVICE_1, SERVICES[0], SERVICES[2], "ssdp:all"],
];
const GATEWAY_DEVICE_1: &str = "urn:schemas-upnp-org:device:InternetGatewayDevice:1";
/// How long to wait for responses in each search round. The search allows a router to delay its response by one second.
const SEARCH: Duration = Duration::from_millis(1400);
/// The limits for one UPnP request: its timeout (`TIMEOUT`), and the maximum size of its response in bytes (`MAX_BYTES`).
const TIMEOUT: Duration = Duration::from_secs(8);
const MAX_BYTES: usize = 256 << 10;
/// Maximum number of device descriptions fetched per search, and of services tried per description.
const MAX_TRIED: usize = 8;
/// How many fallback external ports are tried after the preferred one.
const OTHER_PORTS: u16 = 3;
/// The label of the node's entries in the router's list of mappings.
const DESCRIPTION: &str = "Phalanx";

/// The UPnP service types that can map ports. The last two are found on old DSL routers.
const SERVICES: [&str; 5] = [
    "urn:schemas-upnp-org:service:WANIPConnection:1",
    "urn:schemas-upnp-org:service:WANIPConnection:2",
    "urn:schemas-upnp-org:service:WANPPPConnection:1",
    "urn:dslforum-org:service:WANIPConnection:1",
    "urn:dslforum-org:service:WANPPPConnection:1",
];

/// The UPnP error code for invalid arguments. After `AddPortMapping` fails with this code or one of the codes below, a request with
/// different parameters may still succeed.
const INVALID_ARGUMENTS: u16 = 402;
const ACTION_FAILED: u16 = 501;
const NOT_AUTHORIZED: u16 = 606;
const CONFLICT: u16 = 718;
const ONLY_PERMANENT_LEASES: u16 = 725;
const CONFLICT_WITH_OTHER_MECHANISM: u16 = 729;

/// The text of XML elements, keyed by element name.
type Fields = BTreeMap<String, String>;

#[derive(Clone)]
pub(super) struct Service {
    client: Client,
    kind: &'static str,
    control: Url,
}

impl Service {
    /// Discovers the gateway's port mapping services. Only the gateway is contacted, whichever host a response points to.
    pub(super) async fn find(gateway: Gateway) -> Vec<Service> {
        let Ok(socket) = UdpSocket::bind((gateway.local, 0)).await else { return Vec::new() };
        let mut tried = Vec::new();
        let mut packet = [0; 2048];
        for targets in SEARCHES {
            search(&socket, gateway, targets).await;
            let until = Instant::now() + SEARCH;
            while tried.len() < MAX_TRIED
                && Instant::now() < until
                && let Ok(Ok((length, from))) = timeout_at(until, socket.recv_from(&mut packet)).await
            {
                let response = String::from_utf8_lossy(&packet[..length]);
                // A router with a floating address responds from its own address. Televisions and printers must not use up the attempts.
                let is_of_router = from.ip() == gateway.ip || response.contains("InternetGatewayDevice");
                let url = location(&response).and_then(|url| at_gateway(url, gateway));
                let Some(url) = url.filter(|url| is_of_router && !tried.contains(url)) else { continue };
                match Service::described_at(&url, gateway).await {
                    Some(services) if !services.is_empty() => return services,
                    _ => tried.push(url),
                }
            }
        }
        Vec::new()
    }

    async fn described_at(url: &Url, gateway: Gateway) -> Option<Vec<Service>> {
        // The small servers of routers keep no connection open, and some compare the names of headers by case.
        let client = https::client(None)
            .timeout(TIMEOUT)
            .pool_max_idle_per_host(0)
            .http1_title_case_headers()
            .build()
            .ok()?;
        let description = fetch(client.get(url.clone())).await.ok()?;
        let base = groups(&description, "root")
            .next()
            .and_then(|root| root.get("URLBase")?.parse().ok())
            .unwrap_or_else(|| url.clone());
        let service = |fields: Fields| {
            let kind = SERVICES.into_iter().find(|kind| {
                fields.get("serviceType").is_some_and(|named| named.eq_ignore_ascii_case(kind))
            })?;
            let control = at_gateway(base.join(fields.get("controlURL")?).ok()?, gateway)?;
            Some(Service { client: client.clone(), kind, control })
        };
        Some(groups(&description, "service").filter_map(service).take(MAX_TRIED).collect())
    }

    pub(super) async fn map(
        &self,
        gateway: Gateway,
        transport: Transport,
        inner: u16,
        preferred: u16,
    ) -> Result<Lease, Failure> {
        let ip = self.outer_address().await?;
        let mut failure = Failure::Taken;
        for port in std::iter::once(preferred).chain(other_ports(gateway.local, inner)) {
            let lease = Lease {
                transport,
                inner,
                outer: SocketAddrV4::new(ip, port),
                is_ours: true,
                granted: Instant::now(),
                lifetime_s: LEASE_S,
                router_time_s: 0,
            };
            failure = match self.claim(gateway.local, lease).await {
                Err(Failure::Taken | Failure::Upnp(CONFLICT | CONFLICT_WITH_OTHER_MECHANISM)) => {
                    Failure::Taken
                }
                Err(failure @ Failure::Upnp(NOT_AUTHORIZED)) => failure,
                other => return other,
            };
        }
        Err(failure)
    }

    async fn outer_address(&self) -> Result<Ipv4Addr, Failure> {
        let response = match self.call("GetExternalIPAddress", &[]).await {
            // Some versions of miniupnpd return this error while their own address is private.
            Err(Failure::Upnp(ACTION_FAILED)) => return Err(Failure::NoAddress),
            response => response?,
        };
        let ip = response.get("NewExternalIPAddress").and_then(|ip| ip.parse::<Ipv4Addr>().ok());
        ip.filter(|ip| !ip.is_unspecified()).ok_or(Failure::NoAddress)
    }

    pub(super) async fn is_second_choice(&self) -> bool {
        if self.outer_address().await.is_ok_and(|ip| !is_public_ip(ip.into())) {
            return true;
        }
        // A connection that is down may still name the address that it had.
        let info = self.call("GetStatusInfo", &[]).await.unwrap_or_default();
        info.get("NewConnectionStatus").is_some_and(|status| status != "Connected" && status != "Up")
    }

    pub(super) async fn still_has(&self, gateway: Gateway, lease: &Lease) -> bool {
        if self.outer_address().await != Ok(*lease.outer.ip()) {
            return false;
        }
        let present = self.call("GetSpecificPortMappingEntry", &key(*lease)).await.unwrap_or_default();
        leads_here(&present, gateway.local, lease)
    }

    /// Maps the lease's external port to this machine. Checks for an existing mapping first, because some routers would overwrite one that
    /// belongs to another machine or to the operator.
    async fn claim(&self, local: Ipv4Addr, lease: Lease) -> Result<Lease, Failure> {
        let present = self.call("GetSpecificPortMappingEntry", &key(lease)).await.unwrap_or_default();
        let is_present = present.contains_key("NewInternalClient");
        if is_present && !leads_here(&present, local, &lease) {
            return Err(Failure::Taken);
        }
        if is_present && present.get("NewPortMappingDescription").is_none_or(|text| text != DESCRIPTION) {
            return Ok(Lease { is_ours: false, ..lease });
        }
        let add = async |seconds: u32| {
            let rest = [
                ("NewInternalPort", lease.inner.to_string()),
                ("NewInternalClient", local.to_string()),
                ("NewEnabled", "1".to_owned()),
                ("NewPortMappingDescription", DESCRIPTION.to_owned()),
                ("NewLeaseDuration", seconds.to_string()),
            ];
            self.call("AddPortMapping", &[&key(lease)[..], &rest].concat()).await
        };
        let mut added = add(LEASE_S).await;
        // This error may pass, and a permanent mapping would outlive a crash of the node.
        if added == Err(Failure::Upnp(ACTION_FAILED)) {
            added = add(LEASE_S).await;
        }
        match added {
            // Some routers take a renewal for a conflict.
            Err(Failure::Upnp(_)) if is_present => Ok(lease),
            // Routers that grant only permanent mappings say so with any of these.
            Err(Failure::Upnp(ONLY_PERMANENT_LEASES | INVALID_ARGUMENTS | ACTION_FAILED)) => {
                add(0).await.map(|_| lease)
            }
            added => added.map(|_| lease),
        }
    }

    pub(super) async fn remove(&self, lease: Lease) {
        let _ = self.call("DeletePortMapping", &key(lease)).await;
    }

    /// Calls a SOAP action on the service. The arguments are numbers, addresses and constants, so they need no XML escaping.
    async fn call(&self, action: &str, arguments: &[(&str, String)]) -> Result<Fields, Failure> {
        let kind = self.kind;
        let arguments: String =
            arguments.iter().map(|(name, value)| format!("<{name}>{value}</{name}>")).collect();
        let body = format!(
            "<?xml version=\"1.0\"?>\r\n<s:Envelope xmlns:s=\"http://schemas.xmlsoap.org/soap/envelope/\" \
             s:encodingStyle=\"http://schemas.xmlsoap.org/soap/encoding/\"><s:Body><u:{action} xmlns:u=\"{kind}\">{arguments}\
             </u:{action}></s:Body></s:Envelope>\r\n"
        );
        let request =
            self.client.post(self.control.clone()).header(CONTENT_TYPE, "text/xml; charset=\"utf-8\"");
        let response = fetch(request.header("SOAPAction", format!("\"{kind}#{action}\"")).body(body)).await?;
        let error =
            groups(&response, "UPnPError").next().and_then(|error| error.get("errorCode")?.parse().ok());
        groups(&response, &format!("{action}Response"))
            .next()
            .ok_or(error.map_or(Failure::Silent, Failure::Upnp))
    }
}

async fn search(socket: &UdpSocket, gateway: Gateway, targets: &[&str]) {
    for to in gateway.search {
        for target in targets {
            let search = format!(
                "M-SEARCH * HTTP/1.1\r\nHOST: {to}\r\nMAN: \"ssdp:discover\"\r\nMX: 1\r\nST: {target}\r\n\r\n"
            );
            // The other searches may get through.
            let _ = socket.send_to(search.as_bytes(), to).await;
        }
    }
}

/// Returns true if a mapping entry on the router is enabled, and forwards to the lease's internal port on this machine.
fn leads_here(entry: &Fields, local: Ipv4Addr, lease: &Lease) -> bool {
    let is = |name: &str, value: String| entry.get(name) == Some(&value);
    is("NewInternalClient", local.to_string())
        && is("NewInternalPort", lease.inner.to_string())
        && !is("NewEnabled", "0".to_owned())
}

fn key(lease: Lease) -> [(&'static str, String); 3] {
    let protocol = if lease.transport == Transport::Tcp { "TCP" } else { "UDP" };
    [
        ("NewRemoteHost", String::new()),
        ("NewExternalPort", lease.outer.port().to_string()),
        ("NewProtocol", protocol.to_owned()),
    ]
}

/// Returns fallback external ports from the dynamic range. They depend only on the local address and port, so a restarted node gets the
/// same ones.
fn other_ports(local: Ipv4Addr, inner: u16) -> impl Iterator<Item = u16> {
    let first = inner.wrapping_add(61 * u16::from(local.octets()[3]));
    (0..OTHER_PORTS).map(move |step| 0xc000 | first.wrapping_add(997 * step))
}

fn location(response: &str) -> Option<Url> {
    let mut headers = response.lines().filter_map(|line| line.split_once(':'));
    headers.find(|(name, _)| name.trim().eq_ignore_ascii_case("location"))?.1.trim().parse().ok()
}

/// Replaces the URL's host with the gateway's IP address. A router may refer to itself by a host name, or by another of its addresses.
fn at_gateway(mut url: Url, gateway: Gateway) -> Option<Url> {
    if url.scheme() != "http" {
        return None;
    }
    url.set_ip_host(gateway.ip.into()).ok()?;
    Some(url)
}

/// Sends a request and returns the response body, whatever the status. Redirects are not followed.
async fn fetch(request: RequestBuilder) -> Result<String, Failure> {
    let response = request.send().await.map_err(|_| Failure::Silent)?;
    let body = https::read_body(response, MAX_BYTES).await.map_err(|_| Failure::Silent)?;
    Ok(String::from_utf8_lossy(&body).into_owned())
}

/// Yields one map for each XML element called `name`. The map holds the text of the elements nested in that element, by tag name.
/// Attributes are ignored.
///
/// Stops at the first parse error. Builds no tree, so deep nesting costs nothing.
fn groups<'a>(xml: &'a str, name: &'a str) -> impl Iterator<Item = Fields> + 'a {
    let mut reader = quick_xml::Reader::from_str(xml);
    std::iter::from_fn(move || {
        let mut group = None::<Fields>;
        let mut text = String::new();
        loop {
            match reader.read_event().ok()? {
                Event::Start(start) if start.local_name().into_inner() == name => group = Some(Fields::new()),
                Event::Empty(empty) if empty.local_name().into_inner() == name => return Some(Fields::new()),
                Event::End(end) if end.local_name().into_inner() == name => {
                    return Some(group.unwrap_or_default());
                }
                Event::Start(_) => text.clear(),
                Event::Text(part) => text.push_str(&part),
                Event::CData(part) => text.push_str(&part),
                Event::GeneralRef(entity) => {
                    text.push_str(quick_xml::escape::resolve_xml_entity(&entity).unwrap_or_default())
                }
                Event::End(end) => {
                    let text = std::mem::take(&mut text);
                    if let Some(group) = &mut group
                        && !text.trim().is_empty()
                    {
                        group.insert(end.local_name().into_inner().to_owned(), text.trim().to_owned());
                    }
                }
                Event::Eof => return None,
                _ => {}
            }
        }
    })
}
