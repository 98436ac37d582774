"""The benchmark's network namespace, and its nftables counters for the traffic between peers."""

import json
import os
import subprocess

# Nodes use QUIC only on a non-loopback address. This one exists only in the namespace.
P2P_HOST = "192.168.77.1"


def enter_own_network() -> None:
    """Moves this process and its future children into a new network namespace, whose only interface is loopback."""
    os.unshare(os.CLONE_NEWNET)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "address", "add", f"{P2P_HOST}/32", "dev", "lo"], check=True)


def count_traffic(name: str, ports: range) -> None:
    """Starts counting the TCP and UDP packets from or to these ports, with their IP headers."""
    packets = f"ip daddr {P2P_HOST} meta l4proto {{ tcp, udp }}"
    span = f"{ports[0]}-{ports[-1]}"

    # `accept` ends the chain, so a packet between two of the ports counts once.
    rules = f"""
        add table ip peers
        add chain ip peers output {{ type filter hook output priority 0; }}
        add counter ip peers {name}
        add rule ip peers output {packets} th dport {span} counter name {name} accept
        add rule ip peers output {packets} th sport {span} counter name {name} accept
    """
    subprocess.run(["nft", "--file", "-"], input=rules, text=True, check=True)


def traffic_bytes() -> dict[str, int]:
    """Reads all counters, by name."""
    listing = json.loads(subprocess.check_output(["nft", "--json", "list", "counters"]))
    counters = (entry["counter"] for entry in listing["nftables"] if "counter" in entry)
    return {counter["name"]: counter["bytes"] for counter in counters}
