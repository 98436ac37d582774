//! No test speaks to a real router.
//!
//! The program runs under `strace` in a network namespace whose default route leads to an interface with nothing behind it.

use std::fs;
use std::process::{Command, Stdio};

use super::written;
use crate::program::{Running, phalanx, variables};

const GATEWAY: &str = "192.168.77.1";

/// Runs the rest of its arguments in a home whose router does not exist.
fn in_empty_home() -> Command {
    let network = format!(
        "ip link set lo up && ip link add inner up type veth peer name outer && ip link set outer up && \
         ip address add 192.168.77.2/24 dev inner && ip route add default via {GATEWAY} && exec \"$@\""
    );
    let mut command = Command::new("unshare");
    command.env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
    command.args(["--map-root-user", "--net", "--pid", "--fork", "--kill-child", "sh", "-c", &network, "sh"]);
    command
}

/// The calls with which `up` has named another host than this one by the time it invites.
fn calls_to_other_hosts(program: &Command, flags: &str) -> Vec<String> {
    let place = tempfile::tempdir().expect("a directory");
    let script = format!(
        "\"$0\" rehearsal chain --slot-ms 4000 --address 127.0.0.1:5052 > chain & until grep -q 'is running at' chain; do sleep 0.1; \
         done; exec strace -f -o calls -e trace=connect,sendto,sendmsg,sendmmsg \"$0\" up --new --network rehearsal --nodes 4 \
         --insecure-keys --withdrawal-addresses 0x1111111111111111111111111111111111111111 --beacon-node http://127.0.0.1:5052 \
         --data-dir node {flags} > page 2>&1"
    );
    let mut command = in_empty_home();
    command
        .envs(variables(program))
        .current_dir(place.path())
        .stdin(Stdio::null())
        .args(["sh", "-c", &script]);
    let _running = Running::start(command.arg(program.get_program()));
    written(&place.path().join("page"), |text| text.contains("PHALANX1"));
    let calls = fs::read_to_string(place.path().join("calls")).expect("strace has written");
    assert!(calls.contains("inet_addr(\"127.0.0.1\")"), "the trace shows the beacon node: {calls}");
    let leaves = |call: &&str| {
        call.contains("sa_family=AF_INET") && !call.contains("\"127.0.0.1\"") && !call.contains("\"::1\"")
    };
    // The node looks up its route by connecting a UDP socket, which sends nothing. A TCP connect would return EINPROGRESS.
    let is_route_probe = |call: &&str| {
        let is_probe = call.contains("\"203.0.113.77\"") || call.contains("\"2001:db8:ffff:ffff::1\"");
        is_probe && call.contains(" connect(") && call.contains("htons(9)") && !call.contains("EINPROGRESS")
    };
    calls.lines().filter(leaves).filter(|call| !is_route_probe(call)).map(str::to_owned).collect()
}

#[test]
#[ignore = "needs network namespaces, ip and strace"]
fn nothing_leaves_loopback_unless_a_node_listens_beyond_it_with_port_mapping() {
    let tried = in_empty_home().args(["strace", "true"]).output().expect("unshare is installed");
    assert!(tried.status.success(), "this machine lacks network namespaces, ip or strace");
    let mut as_users_have_it = phalanx();
    as_users_have_it.env_clear();
    assert_eq!(calls_to_other_hosts(&phalanx(), ""), [""; 0]);
    assert_eq!(calls_to_other_hosts(&as_users_have_it, "--p2p-port-mapping false"), [""; 0]);
    assert_eq!(calls_to_other_hosts(&as_users_have_it, "--p2p-tcp-address 127.0.0.1:3610"), [""; 0]);
    let calls = calls_to_other_hosts(&as_users_have_it, "");
    for port in ["htons(1900)", "htons(5351)"] {
        assert!(calls.iter().any(|call| call.contains(port)), "{port}: {calls:?}");
    }
    assert!(
        calls
            .iter()
            .all(|call| call.contains(&format!("\"{GATEWAY}\"")) || call.contains("\"239.255.255.250\"")),
        "{calls:?}"
    );
}
