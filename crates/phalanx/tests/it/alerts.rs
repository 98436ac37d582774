//! Alerts and the verdict, with real nodes and receivers on loopback.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::beacon_node;
use crate::process::wait_until;
use crate::program::{Running, create_arguments, finish, node_directory, phalanx, run, run_in};
use crate::run_ends::free_address;
use crate::web::{HttpResponse, serve};

const SECRET: &str = "Hunter2";

struct Inbox {
    url: String,
    bodies: Arc<Mutex<Vec<String>>>,
}

impl Inbox {
    /// `form` is its address, with HOST for its host and port.
    fn new(form: &str) -> Inbox {
        let bodies = Arc::new(Mutex::new(Vec::new()));
        let kept = Arc::clone(&bodies);
        let url = serve(move |body| {
            kept.lock().expect("no thread panics").push(body.to_owned());
            HttpResponse::good("")
        });
        Inbox { url: form.replace("http://HOST", &url), bodies }
    }

    fn bodies(&self) -> Vec<String> {
        self.bodies.lock().expect("no thread panics").clone()
    }

    /// The bodies about the cluster. Whether the disk of this machine is full is no matter of a test.
    fn messages(&self) -> Vec<String> {
        self.bodies().into_iter().filter(|body| !body.contains("Free up disk space")).collect()
    }
}

fn in_directory(directory: &Path, arguments: &[&str]) -> Command {
    let mut command = phalanx();
    command.current_dir(directory).args(arguments).arg("--data-dir=.");
    command
}

/// The validators have no deposits, so no duty can be missed on a busy machine.
#[test]
#[ignore = "takes over five seconds"]
fn each_service_is_notified_once_of_a_killed_node_and_once_of_its_return() {
    let slots = format!("--slot-ms={}", crate::pace::choose_slot_ms(3_000));
    let (place, chain) = (tempfile::tempdir().expect("a directory"), free_address());
    let _chain = Running::start(phalanx().args(["rehearsal", "chain", &slots, "--address", &chain]));
    wait_until(|| std::net::TcpStream::connect(&chain).is_ok());
    let peers = [(); 4].map(|()| free_address());
    let arguments = create_arguments(&place.path().join("cluster")).into_iter();
    let arguments = arguments.map(|argument| argument.replace("=hoodi", "=rehearsal"));
    run(arguments.chain([format!("--p2p-addresses={}", peers.join(","))])).well();
    let directory = |node: usize| place.path().join(format!("cluster/node{node}"));

    let inboxes = [
        "http://HOST/Hunter2",
        "ntfy+http://HOST/Hunter2",
        "telegram+http://HOST/botHunter2/sendMessage?chat_id=1",
        "discord+http://HOST/api/webhooks/1/Hunter2",
        "slack+http://HOST/services/Hunter2",
    ]
    .map(Inbox::new);
    let (heartbeats, of_killed) = (Inbox::new("http://HOST/Hunter2"), Inbox::new("http://HOST/"));
    let hung = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let mut urls = vec![format!("http://{}/{SECRET}", hung.local_addr().expect("it is bound"))];
    urls.extend(inboxes.iter().map(|inbox| inbox.url.clone()));
    let settings = format!("notify = {urls:?}\nheartbeat = {:?}\n", heartbeats.url);
    fs::write(directory(0).join("phalanx.toml"), settings).expect("written");
    fs::write(directory(2).join("phalanx.toml"), format!("notify = {:?}\n", of_killed.url)).expect("written");

    let start = |node: usize| {
        let mut command = in_directory(&directory(node), &["run", "--no-validator-api", "--log-level=debug"]);
        command.args(["--beacon-node", &format!("http://{chain}"), "--validator-keys-dir=validator_keys"]);
        command.args(["--p2p-tcp-address", &peers[node], "--monitoring-address", &free_address()]);
        let mut running = Running::start(command.arg(format!("--nickname=@node{node}")));
        running.wait_for("Node started");
        running
    };
    let send = |command| finish(&mut in_directory(&directory(0), &[command]));
    let [first, _second, third, fourth] = [0, 1, 2, 3].map(start);
    wait_until(|| send("status").stdout.contains("4 of 4 nodes online") && !heartbeats.bodies().is_empty());
    let all_have = |count: usize| {
        let began = Instant::now();
        wait_until(|| inboxes.iter().all(|inbox| inbox.messages().len() >= count));
        assert!(began.elapsed() < Duration::from_secs(60));
    };

    third.end("KILL");
    all_have(1);
    assert!(send("status").well().stdout.starts_with("Degraded: 3 of 4 nodes online."));
    wait_until(|| {
        fs::read_to_string(directory(0).join("alerts.json")).is_ok_and(|reported| reported.contains("node/2"))
    });
    let (_, log) = first.end("TERM");
    assert!(!log.contains(SECRET), "{log}");
    let [_first, third] = [0, 2].map(start);
    all_have(2);

    for inbox in &inboxes {
        let [down, back] = &inbox.messages()[..] else { panic!("{:?}", inbox.messages()) };
        assert!(
            down.contains("3 of 4 nodes online, one more failure will stop the cluster")
                && !down.contains('@'),
            "{down}"
        );
        assert!(back.contains("4 of 4 nodes") && back.contains("Resolved after"), "{back}");
    }
    let alerts = |body: &String| {
        let message: Value = serde_json::from_str(body).expect("JSON");
        let of = |alert: &Value| format!("{} {}", alert["key"], alert["state"]);
        message["alerts"].as_array().expect("a list").iter().map(of).collect::<String>()
    };
    assert_eq!(
        Vec::from_iter(inboxes[0].messages().iter().map(alerts)),
        [r#""node/2" "begun""#, r#""node/2" "ended""#]
    );
    assert_eq!(of_killed.messages(), [""; 0], "a start is no alarm");

    // A frozen node keeps its connections open, and the node is ready for six more slots.
    third.end("KILL");
    assert!(
        Command::new("kill").args(["-STOP", &fourth.id().to_string()]).status().expect("it runs").success()
    );
    wait_until(|| send("status").code == Some(1));
    assert!(send("status").stdout.starts_with("Cluster down: 2 of 4 nodes online, 3 needed\n"));
    let checked = send("check");
    assert!(checked.code == Some(1) && checked.stdout.contains("FAIL  Cluster       Cluster down"));
}

#[test]
#[ignore = "takes over five seconds"]
fn a_node_that_waits_for_its_beacon_node_says_so_and_sends_no_heartbeat() {
    let (place, [inbox, heartbeats]) = (node_directory(), ["http://HOST/Hunter2"; 2].map(Inbox::new));
    let mut command = run_in(place.path(), &beacon_node::nowhere());
    command.env("PHALANX_NOTIFY", &inbox.url).args(["--heartbeat", &heartbeats.url, "--log-level=trace"]);
    let mut running = Running::start(&mut command);
    running.wait_for("Alert sent");
    let (_, log) = running.end("TERM");
    assert!(!log.contains(SECRET), "{log}");
    assert!(
        matches!(&inbox.bodies()[..], [one] if one.contains("No beacon node is responding")),
        "{:?}",
        inbox.bodies()
    );
    assert_eq!(heartbeats.bodies(), [""; 0]);
}

#[test]
fn a_test_names_each_receiver_with_its_outcome_and_no_output_has_a_secret() {
    let (place, inbox) = (tempfile::tempdir().expect("a directory"), Inbox::new("ntfy+http://HOST/Hunter2"));
    let refusing =
        serve(|_| HttpResponse { status: "404 Not Found", ..HttpResponse::good("there is no /Hunter2") });
    let command = |arguments: &[&str]| {
        let said = finish(phalanx().current_dir(place.path()).args(arguments));
        assert!(
            !said.stdout.contains(SECRET) && !said.stderr.contains(SECRET),
            "{}{}",
            said.stdout,
            said.stderr
        );
        said
    };
    command(&["notify", "test"]).refused(&["no alert destination is configured", "--notify URL"]);
    let shown = inbox.url.replace(SECRET, "…");
    assert_eq!(
        command(&["notify", "test", "--notify", &inbox.url]).well().stdout,
        format!("sent    {shown}\n")
    );
    assert_eq!(inbox.bodies(), ["Alerts are working. No action needed.\nFrom phalanx notify test."]);

    let settings =
        format!("notify = [{:?}, \"{refusing}/Hunter2\"]\nheartbeat = \"{refusing}/Hunter2\"", inbox.url);
    fs::write(place.path().join("phalanx.toml"), settings).expect("written");
    let said = command(&["notify", "test"]);
    assert_eq!(said.code, Some(1));
    assert_eq!(
        said.stdout,
        format!(
            "sent    {shown}\nFAILED  json+{refusing}/…: HTTP 404 Not Found: check the URL and its credentials\nFAILED  \
             heartbeat {refusing}/…: the server returned 404 Not Found; check the path in the URL\n"
        )
    );
    assert!(command(&["config", "check", "--beacon-node=http://127.0.0.1:1"]).stdout.contains(&shown));
    assert_eq!(command(&["notify", "test", "--notify=https://api.telegram.org/botHunter2"]).code, Some(2));
    let many = [&inbox.url[..]; 9].join(",");
    command(&["notify", "test", "--notify", &many]).refused(&["the limit is 8"]);
}

#[test]
fn a_heartbeat_that_the_service_drops_with_status_200_fails_the_test() {
    for (body, code, text) in [
        ("OK", 0, "sent "),
        ("OK (not found)\n", 1, "does not recognise"),
        ("OK (rate limited)", 1, "rate limited"),
        ("OK (Hunter2)", 1, "did not count"),
    ] {
        let said = run(["notify", "test", "--heartbeat", &serve(move |_| HttpResponse::good(body))]);
        assert!(
            said.code == Some(code) && said.stdout.contains(text) && !said.stdout.contains(SECRET),
            "{}",
            said.stdout
        );
    }
}
