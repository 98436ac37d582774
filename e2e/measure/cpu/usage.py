"""Measures what the clusters use over a range of slots."""

import asyncio
import subprocess
from collections import Counter
from dataclasses import dataclass

import procfs
from cluster import Cluster, Role
from network import traffic_bytes
from spec import seconds_until

# Readings are taken so many slots before a slot's start and middle, when no duty is running.
LEAD_SLOTS = 0.04


@dataclass(frozen=True)
class Counters:
    """Totals of all four nodes."""

    node_cpu_ns: int
    client_cpu_ns: int
    written_bytes: int
    peer_bytes: int
    # By thread name.
    wake_ups: Counter[str]
    thread_cpu_ns: Counter[str]
    # By route.
    requests: Counter[str]
    response_bytes: Counter[str]


@dataclass(frozen=True)
class Usage:
    cluster: Cluster
    slots: range
    counters: Counters
    # The largest node's, at the end.
    private_memory_bytes: int


def pids(parents: list[subprocess.Popen[bytes]]) -> list[int]:
    return [pid for parent in parents for pid in procfs.family(parent.pid)]


def difference(before: Counters, after: Counters) -> Counters:
    return Counters(**{name: value - getattr(before, name) for name, value in vars(after).items()})


class Meter:
    """Reads one cluster's counters.

    Linux forgets a thread's context switches when the thread exits, so the meter keeps each thread's last sample. Tokio's blocking
    threads idle for 10 s before they exit, so two samples per slot miss only their last wake-up.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.threads: dict[int, procfs.Thread] = {}
        self.wake_ups: Counter[str] = Counter()
        self.thread_cpu_ns: Counter[str] = Counter()

    def sample_threads(self) -> None:
        self.cluster.check_running()
        if self.cluster.program.role is Role.CHARON:
            return

        previous, self.threads = self.threads, {}
        for keeper in self.cluster.nodes:
            for pid in procfs.family(keeper.pid):
                process = "keeper" if pid == keeper.pid else "node"

                for thread_id, thread in procfs.threads(pid).items():
                    last = previous.get(thread_id, procfs.Thread(thread.name, wake_ups=0, cpu_ns=0))
                    self.wake_ups[f"{process}: {thread.name}"] += thread.wake_ups - last.wake_ups
                    self.thread_cpu_ns[f"{process}: {thread.name}"] += thread.cpu_ns - last.cpu_ns
                    self.threads[thread_id] = thread

    def read(self, peer_bytes: int) -> Counters:
        self.sample_threads()
        nodes = pids(self.cluster.nodes)
        return Counters(
            node_cpu_ns=sum(map(procfs.cpu_ns, nodes)),
            client_cpu_ns=sum(map(procfs.cpu_ns, pids(self.cluster.clients))),
            written_bytes=sum(map(procfs.written_bytes, nodes)),
            peer_bytes=peer_bytes,
            wake_ups=self.wake_ups.copy(),
            thread_cpu_ns=self.thread_cpu_ns.copy(),
            requests=self.cluster.beacon_node.requests.copy(),
            response_bytes=self.cluster.beacon_node.response_bytes.copy(),
        )


def read_all(meters: list[Meter]) -> list[Counters]:
    traffic = traffic_bytes()
    return [meter.read(traffic[meter.cluster.name]) for meter in meters]


def largest_private_memory(cluster: Cluster) -> int:
    return max(sum(map(procfs.private_memory_bytes, procfs.family(node.pid))) for node in cluster.nodes)


async def measure(clusters: list[Cluster], slots: range) -> list[Usage]:
    meters = [Meter(cluster) for cluster in clusters]

    await asyncio.sleep(seconds_until(slots.start - LEAD_SLOTS))
    before = read_all(meters)

    for half_slots in range(1, 2 * len(slots)):
        await asyncio.sleep(seconds_until(slots.start + half_slots / 2 - LEAD_SLOTS))
        for meter in meters:
            meter.sample_threads()

    await asyncio.sleep(seconds_until(slots.stop - LEAD_SLOTS))
    after = read_all(meters)

    return [
        Usage(cluster, slots, difference(start, end), largest_private_memory(cluster))
        for cluster, start, end in zip(clusters, before, after, strict=True)
    ]
