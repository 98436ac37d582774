"""Reads what Linux has accounted to processes and their threads."""

import re
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Thread:
    name: str
    wake_ups: int
    cpu_ns: int


def family(pid: int) -> list[int]:
    """A process and its descendants. A Phalanx node is its keeper and the keeper's child."""
    children: list[int] = []
    for task in Path(f"/proc/{pid}/task").iterdir():
        # The thread may have exited since the listing.
        with suppress(FileNotFoundError, ProcessLookupError):
            children += map(int, (task / "children").read_text().split())

    return [pid, *(descendant for child in children for descendant in family(child))]


def cpu_ns(pid: int) -> int:
    """Linux derives the ID of a process's clock from its PID. That clock includes the threads that have exited."""
    return time.clock_gettime_ns((~pid << 3) | 2)


def written_bytes(pid: int) -> int:
    return int(field(Path(f"/proc/{pid}/io").read_text(), "write_bytes"))


def private_memory_bytes(pid: int) -> int:
    return int(field(Path(f"/proc/{pid}/status").read_text(), "RssAnon").removesuffix("kB")) * 1024


def threads(pid: int) -> dict[int, Thread]:
    """The running threads, by ID. A wake-up is a voluntary context switch."""
    found = {}
    for task in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            status = (task / "status").read_text()
            found[int(task.name)] = Thread(
                name=field(status, "Name"),
                wake_ups=int(field(status, "voluntary_ctxt_switches")),
                cpu_ns=int((task / "schedstat").read_text().split()[0]),
            )

    return found


def field(text: str, name: str) -> str:
    (value,) = re.findall(rf"^{name}:\s(.*)$", text, re.MULTILINE)
    return str(value)
