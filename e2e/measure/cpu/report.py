"""Prints the results as tables. Each figure is the mean of a cluster's four nodes, except memory."""

from dataclasses import dataclass

from cluster import NODES, Role
from spec import EPOCH_SLOTS, SLOT_SECONDS
from usage import Usage
from verdict import Performance

SECOND = 1
EPOCH = EPOCH_SLOTS * SLOT_SECONDS
DAY = 86_400
MONTH = 30 * DAY


@dataclass(frozen=True)
class Result:
    usage: Usage
    performance: Performance

    def per(self, period_seconds: int, total: int) -> float:
        """Scales a cluster's total to one node and this period."""
        return total / len(NODES) / (len(self.usage.slots) * SLOT_SECONDS) * period_seconds

    @property
    def node_cpu(self) -> float:
        return self.per(EPOCH, self.usage.counters.node_cpu_ns) / 1e9

    @property
    def client_cpu(self) -> float:
        return self.per(EPOCH, self.usage.counters.client_cpu_ns) / 1e9


# By number of validators, then by program.
Results = dict[int, dict[Role, Result]]
Row = dict[str, str]


def print_report(results: Results, *, verbose: bool) -> None:
    everyone = [result for by_role in results.values() for result in by_role.values()]
    phalanx = [result for result in everyone if result.usage.cluster.program.role is not Role.CHARON]

    print_table(f"CPU seconds per node and epoch ({EPOCH} s)", [cpu_row(result) for result in everyone])
    print_table("CPU ratios", [ratio_row(size, by_role) for size, by_role in results.items() if len(by_role) > 1])
    print_table("Other resources per node", [resource_row(result) for result in phalanx])

    if verbose:
        for result in phalanx:
            name = result.usage.cluster.name
            print_table(f"{name}: beacon node requests per node", route_rows(result), labels=1)
            print_table(f"{name}: threads per node", thread_rows(result), labels=1)


def cluster_columns(result: Result) -> Row:
    cluster = result.usage.cluster
    return {"validators": str(cluster.size), "program": cluster.program.role}


def cpu_row(result: Result) -> Row:
    performance = result.performance
    return cluster_columns(result) | {
        "node": f"{result.node_cpu:.2f}",
        "client": f"{result.client_cpu:.2f}" if result.usage.cluster.clients else "-",
        "attestations": f"{len(performance.attestations)}/{performance.attestations_due}",
        "aggregates": str(len(performance.aggregates)),
        "ms after head": "-" if performance.median_delay_ms is None else f"{performance.median_delay_ms:.0f}",
    }


def ratio_row(size: int, by_role: dict[Role, Result]) -> Row:
    row = {"validators": str(size)}
    current = by_role[Role.CURRENT].node_cpu

    if previous := by_role.get(Role.PREVIOUS):
        row["current/previous"] = f"{current / previous.node_cpu:.2f}"

    if charon := by_role.get(Role.CHARON):
        with_client = charon.node_cpu + charon.client_cpu
        for column, cpu in {"Charon/current": charon.node_cpu, "(Charon + client)/current": with_client}.items():
            row[column] = f"{cpu / current:.1f}" if charon.performance.has_attested else "missed duties"

    return row


def resource_row(result: Result) -> Row:
    counters = result.usage.counters
    return cluster_columns(result) | {
        "wake-ups/s": f"{result.per(SECOND, counters.wake_ups.total()):.1f}",
        "private MiB": f"{result.usage.private_memory_bytes / 2**20:.1f}",
        "to peers GB/month": f"{result.per(MONTH, counters.peer_bytes) / 1e9:.2f}",
        "disk MB/day": f"{result.per(DAY, counters.written_bytes) / 1e6:.0f}",
        "requests/slot": f"{result.per(SLOT_SECONDS, counters.requests.total()):.1f}",
        "responses MB/epoch": f"{result.per(EPOCH, counters.response_bytes.total()) / 1e6:.2f}",
    }


def route_rows(result: Result) -> list[Row]:
    counters = result.usage.counters
    return [
        {
            "route": route,
            "requests/slot": f"{result.per(SLOT_SECONDS, count):.2f}",
            "responses MB/epoch": f"{result.per(EPOCH, counters.response_bytes[route]) / 1e6:.3f}",
        }
        for route, count in counters.requests.most_common()
    ]


def thread_rows(result: Result) -> list[Row]:
    counters = result.usage.counters
    return [
        {
            "thread": name,
            "wake-ups/s": f"{result.per(SECOND, counters.wake_ups[name]):.2f}",
            "CPU s/epoch": f"{result.per(EPOCH, cpu_ns) / 1e9:.3f}",
        }
        for name, cpu_ns in counters.thread_cpu_ns.most_common()
    ]


def print_table(title: str, rows: list[Row], labels: int = 0) -> None:
    """The first `labels` columns are aligned left, and the others right."""
    if not rows:
        return

    lines = [list(rows[0]), *(list(row.values()) for row in rows)]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    formats = [f"{'<' if number < labels else '>'}{width}" for number, width in enumerate(widths)]

    print(title)
    for line in lines:
        print("  ".join(map(format, line, formats)))
    print()
