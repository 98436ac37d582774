//! Routers on loopback. Each has an address of its own there, since NAT-PMP and PCP have a fixed port.

#![allow(clippy::disallowed_methods, reason = "the routers are threads")]

mod habits;
mod recurring;

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddrV4, TcpListener, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU32, AtomicUsize, Ordering};

use parking_lot::Mutex;

use super::*;

const PUBLIC: Ipv4Addr = Ipv4Addr::new(198, 51, 100, 7);
const OPEN: Mapping = Mapping::Open { ip: PUBLIC, tcp: 3610, udp: Some(3610) };

/// What a router passes on: protocol and outer port, with the inner socket and the description.
type Table = BTreeMap<(String, u16), (String, String)>;

type Handler = dyn Fn(&mut TcpStream) + Send + Sync;

#[derive(Clone, Default)]
struct Habits {
    /// Overrides for the router's own address in its search response and in its description.
    location: Option<String>,
    control: Option<String>,
    describes: Option<Arc<Handler>>,
    outer: Option<Ipv4Addr>,
    /// The error with which it refuses every lease but a permanent one.
    lease_error: Option<u16>,
    /// The type of its service, if that is not the usual one.
    service: Option<&'static str>,
    /// The outer address and the status of a connection that it lists first, and whose mappings lead nowhere.
    first_connection: Option<(&'static str, &'static str)>,
    /// The only search target that the router responds to.
    search_target: Option<&'static str>,
    alias: Option<&'static str>,
    /// Whether the router responds to searches from an address other than the gateway's.
    is_floating: bool,
    /// The action that it does not know.
    unknown_action: Option<&'static str>,
    delay: Duration,
}

struct Home {
    gateway: Gateway,
    table: Arc<Mutex<Table>>,
    /// How often the router has made or renewed a mapping.
    granted_leases: Arc<AtomicUsize>,
    /// The router's clock in NAT-PMP and PCP.
    uptime_s: Arc<AtomicU32>,
}

impl Home {
    /// Creates a router that never responds.
    fn new() -> (Home, UdpSocket) {
        static HOMES: AtomicU8 = AtomicU8::new(1);
        let [.., high, low] = std::process::id().to_be_bytes();
        let ip = Ipv4Addr::new(127, high.max(1), low, HOMES.fetch_add(1, Ordering::Relaxed));
        let socket = UdpSocket::bind((ip, 0)).expect("a port");
        let search = [SocketAddrV4::new(ip, socket.local_addr().expect("bound").port()); 2];
        let gateway = Gateway { ip, local: Ipv4Addr::LOCALHOST, search };
        (
            Home {
                gateway,
                table: Arc::default(),
                granted_leases: Arc::default(),
                uptime_s: Arc::new(1_000.into()),
            },
            socket,
        )
    }

    fn with_upnp(habits: Habits) -> Home {
        let (home, search) = Home::new();
        let web = TcpListener::bind((home.gateway.ip, 0)).expect("a port");
        let own = web.local_addr().expect("bound");
        let by_alias = habits.alias.map(|alias| format!("{alias}:{}", own.port()));
        let location = habits.location.clone().or(by_alias).unwrap_or(own.to_string());
        let floating = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let sender = if habits.is_floating { floating } else { search.try_clone().expect("a copy") };
        let wanted = habits.search_target.unwrap_or_default();
        respond_to_packets_from(search, sender, move |requested| {
            if !String::from_utf8_lossy(requested).contains(wanted) {
                return Vec::new();
            }
            format!(
                "HTTP/1.1 200 OK\r\nST: InternetGatewayDevice\r\nLocation: http://{location}/root\r\n\r\n"
            )
            .into()
        });
        let table = Arc::clone(&home.table);
        let granted_leases = Arc::clone(&home.granted_leases);
        std::thread::spawn(move || {
            web.incoming().flatten().for_each(|stream| serve(stream, &habits, &table, &granted_leases))
        });
        home
    }

    /// A router that speaks version 0, which is NAT-PMP, or version 2, which is PCP. The offsets are those of the two RFCs.
    fn with_pmp(version: u8) -> Home {
        let (home, _) = Home::new();
        let table = Arc::clone(&home.table);
        let granted_leases = Arc::clone(&home.granted_leases);
        let uptime_s = Arc::clone(&home.uptime_s);
        let put = move |is_tcp, ports: &[u8], lifetime: &[u8]| {
            let port = |at: usize| u16::from_be_bytes([ports[at], ports[at + 1]]);
            let key = (if is_tcp { "TCP" } else { "UDP" }.to_owned(), port(0));
            if lifetime == [0; 4] {
                table.lock().remove(&key)
            } else {
                granted_leases.fetch_add(1, Ordering::SeqCst);
                table.lock().insert(key, Default::default())
            };
        };
        respond_to_packets(
            UdpSocket::bind((home.gateway.ip, crab_nat::GATEWAY_PORT)).expect("the port"),
            move |requested| {
                let head = [version, 128 | requested[1], 0, u8::from(requested[0] != version)];
                let clock = uptime_s.load(Ordering::SeqCst).to_be_bytes();
                match (requested[0] == version, version, requested[1]) {
                    (false, ..) => [&head[..], &[0; 20]].concat(),
                    (_, 0, 0) => [&head[..], &clock, &PUBLIC.octets()].concat(),
                    (_, _, 0) => [&head[..], &[0; 4], &clock, &[0; 12]].concat(),
                    (_, 0, opcode) => {
                        put(opcode == 2, &requested[4..], &requested[8..12]);
                        [&head[..], &clock, &requested[4..12]].concat()
                    }
                    _ => {
                        put(requested[36] == 6, &requested[40..], &requested[4..8]);
                        [
                            &head[..],
                            &requested[4..8],
                            &clock,
                            &[0; 12],
                            &requested[24..44],
                            &PUBLIC.to_ipv6_mapped().octets(),
                        ]
                        .concat()
                    }
                }
            },
        );
        home
    }

    fn start(&self) -> PortMapping {
        let gateway = self.gateway;
        PortMapping::start_at(own_sockets(), move || Some(gateway))
    }

    /// The outcome of the first attempt, however busy the machine is.
    fn map(&self) -> (Mapping, PortMapping) {
        let mapping = self.start();
        mapping.progress.recv().expect("the thread reports");
        (mapping.watch().borrow().clone(), mapping)
    }

    fn ports(&self) -> Vec<String> {
        self.table.lock().keys().map(|(protocol, port)| format!("{protocol} {port}")).collect()
    }
}

fn own_sockets() -> Vec<(Transport, SocketAddr)> {
    [Transport::Tcp, Transport::Quic].map(|transport| (transport, SocketAddr::from(([0; 4], 3610)))).into()
}

fn respond_to_packets(socket: UdpSocket, response: impl Fn(&[u8]) -> Vec<u8> + Send + 'static) {
    let sender = socket.try_clone().expect("a copy");
    respond_to_packets_from(socket, sender, response);
}

fn respond_to_packets_from(
    socket: UdpSocket,
    sender: UdpSocket,
    response: impl Fn(&[u8]) -> Vec<u8> + Send + 'static,
) {
    std::thread::spawn(move || {
        let mut packet = [0; 2048];
        while let Ok((length, from)) = socket.recv_from(&mut packet) {
            let _ = sender.send_to(&response(&packet[..length]), from);
        }
    });
}

fn serve(mut stream: TcpStream, habits: &Habits, table: &Mutex<Table>, granted_leases: &AtomicUsize) {
    let mut reader = BufReader::new(&stream);
    let head: Vec<String> =
        (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    let mut body = String::new();
    reader.take(header("Content-Length: ").parse().unwrap_or(0)).read_to_string(&mut body).expect("a body");
    let action = header("Soapaction: ").trim_matches('"').split_once('#').map(|(_, action)| action);
    let xml = match (action, &habits.describes) {
        (None, Some(describes)) => return describes(&mut stream),
        (None, None) => description(habits),
        (Some(action), _) if head[0].starts_with("POST /first ") => {
            let (outer, status) = habits.first_connection.unwrap_or_default();
            format!(
                "<{action}Response><NewExternalIPAddress>{outer}</NewExternalIPAddress>\
                 <NewConnectionStatus>{status}</NewConnectionStatus></{action}Response>"
            )
        }
        (Some(_), _) if !head[0].starts_with("POST /control?a&b ") => String::new(),
        (Some(action), _) => match act(action, &body, habits, &mut table.lock()) {
            Ok(fields) => {
                if action == "AddPortMapping" {
                    granted_leases.fetch_add(1, Ordering::SeqCst);
                }
                format!("<s:Body><u:{action}Response>{fields}</u:{action}Response></s:Body>")
            }
            Err(code) => format!(
                "<s:Body><s:Fault><UPnPError><errorCode>{code}</errorCode></UPnPError></s:Fault></s:Body>"
            ),
        },
    };
    let _ = write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{xml}", xml.len());
}

fn description(habits: &Habits) -> String {
    let kind = habits.service.unwrap_or("urn:schemas-upnp-org:service:WANIPConnection:1");
    let service = |url: &str| {
        format!("<service><serviceType>{kind}</serviceType><controlURL>{url}</controlURL></service>")
    };
    let first = habits.first_connection.map(|_| service("first")).unwrap_or_default();
    let host = habits.control.as_ref().map(|host| format!("http://{host}")).unwrap_or_default();
    let main = service(&format!("{host}/control?a&amp;b"));
    format!("<root><device><serviceList>{first}{main}</serviceList></device></root>")
}

/// Like some real routers, it replaces the mapping of another machine without a word.
fn act(action: &str, body: &str, habits: &Habits, table: &mut Table) -> Result<String, u16> {
    let given = |name: &str| {
        body.split_once(&format!("<New{name}>"))
            .and_then(|(_, rest)| rest.split('<').next())
            .unwrap_or_default()
    };
    let key = (given("Protocol").to_owned(), given("ExternalPort").parse().unwrap_or(0));
    if action == "AddPortMapping" {
        std::thread::sleep(habits.delay);
    }
    match action {
        _ if habits.unknown_action == Some(action) => return Err(401),
        "GetStatusInfo" => return Ok("<NewConnectionStatus>Connected</NewConnectionStatus>".to_owned()),
        "GetExternalIPAddress" => {
            return Ok(format!(
                "<NewExternalIPAddress>{}</NewExternalIPAddress>",
                habits.outer.unwrap_or(PUBLIC)
            ));
        }
        "GetSpecificPortMappingEntry" => {
            let (inner, description) = table.get(&key).ok_or(714_u16)?;
            let (host, port) = inner.split_once(':').expect("a socket");
            return Ok(format!(
                "<NewInternalPort>{port}</NewInternalPort><NewInternalClient>{host}</NewInternalClient>\
                 <NewPortMappingDescription>{description}</NewPortMappingDescription>"
            ));
        }
        "AddPortMapping"
            if given("LeaseDuration") != "0"
                && let Some(error) = habits.lease_error =>
        {
            return Err(error);
        }
        "AddPortMapping" => table.insert(
            key,
            (
                format!("{}:{}", given("InternalClient"), given("InternalPort")),
                given("PortMappingDescription").to_owned(),
            ),
        ),
        _ => table.remove(&key),
    };
    Ok(String::new())
}

#[test]
fn each_protocol_maps_the_port_and_removes_the_mapping_at_the_end() {
    let permanent = Habits { lease_error: Some(725), ..Habits::default() };
    for home in
        [Home::with_upnp(Habits::default()), Home::with_upnp(permanent), Home::with_pmp(0), Home::with_pmp(2)]
    {
        let (state, mapping) = home.map();
        assert_eq!(state, OPEN);
        mapping.leave();
        let (state, mapping) = home.map();
        assert_eq!((state, home.ports()), (OPEN, ["TCP 3610", "UDP 3610"].map(str::to_owned).into()));
        drop(mapping);
        assert_eq!(home.ports(), [""; 0]);
    }
}

#[test]
fn mappings_of_a_housemate_and_of_the_operator_stay_as_they_are() {
    for (inner, outer) in [("192.168.0.9:3610", 52_823), ("127.0.0.1:3610", 3610)] {
        let home = Home::with_upnp(Habits::default());
        let before = Table::from([(("TCP".to_owned(), 3610), (inner.to_owned(), "by hand".to_owned()))]);
        home.table.lock().clone_from(&before);
        assert_eq!(home.map().0, Mapping::Open { ip: PUBLIC, tcp: outer, udp: Some(outer) });
        assert_eq!(*home.table.lock(), before);
    }
}

#[test]
fn a_private_outer_address_is_not_announced() {
    let outer = Ipv4Addr::new(100, 64, 0, 2);
    let (state, _) = Home::with_upnp(Habits { outer: Some(outer), ..Habits::default() }).map();
    assert_eq!((state.addresses(), state), (Vec::new(), Mapping::Translated(outer)));
}

#[test]
fn no_response_leads_to_another_host() {
    let other = TcpListener::bind("127.0.0.1:0").expect("a port");
    other.set_nonblocking(true).expect("it can be polled");
    let host = other.local_addr().expect("bound").to_string();
    let redirect = format!("HTTP/1.1 302 Found\r\nLocation: http://{host}/\r\nContent-Length: 0\r\n\r\n");
    let mut homes = Vec::new();
    for habits in [
        Habits { location: Some(host.clone()), ..Habits::default() },
        Habits { control: Some(host), ..Habits::default() },
        Habits {
            describes: Some(Arc::new(move |stream| drop(stream.write_all(redirect.as_bytes())))),
            ..Habits::default()
        },
    ] {
        homes.push(Home::with_upnp(habits));
    }
    std::thread::scope(|scope| {
        for home in &homes {
            scope.spawn(|| assert_eq!(home.map().0, Mapping::None));
        }
    });
    assert_eq!(other.accept().expect_err("nobody has connected").kind(), std::io::ErrorKind::WouldBlock);
}

#[test]
#[ignore = "takes over five seconds"]
fn a_router_that_hangs_or_responds_without_end_maps_nothing() {
    const HEAD: &[u8] = b"HTTP/1.1 200 OK\r\n\r\n";
    let hangs: fn(&mut TcpStream) = |stream| drop(stream.read(&mut [0]));
    let never_ends = |stream: &mut TcpStream| while stream.write_all(&HEAD.repeat(1000)).is_ok() {};
    let nests = |stream: &mut TcpStream| drop(stream.write_all(&[HEAD, &b"<a>".repeat(80_000)].concat()));
    for describes in [hangs, never_ends, nests] {
        assert_eq!(
            Home::with_upnp(Habits { describes: Some(Arc::new(describes)), ..Habits::default() }).map().0,
            Mapping::None
        );
    }
}

#[test]
fn a_node_on_loopback_starts_no_thread() {
    let mapping = PortMapping::start(
        &["/ip4/127.0.0.1/tcp/3610", "/ip6/::1/tcp/3610"].map(|text| text.parse().expect("a multiaddr")),
    );
    assert_eq!(mapping.progress.try_recv(), Err(mpsc::TryRecvError::Disconnected));
}
