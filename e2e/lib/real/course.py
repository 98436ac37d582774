"""What the builder and the judge of relay.sh share."""

from pathlib import Path

BID_WEI = 5 * 10**16


def read_course(file: Path) -> dict[str, range]:
    """The slots of each part of the run. A line of the file has a part's name, its first slot and their number."""
    lines = [line.split() for line in file.read_text().splitlines()]
    return {name: range(int(first), int(first) + int(count)) for name, first, count in lines}
