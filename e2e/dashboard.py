"""Opens a node's dashboard in headless Chromium while another node is dead, and compares it with the devnet's report.

dashboard.py [PICTURE [NARROW_PICTURE]]: writes pictures of the page, wide and light, and narrow and dark.
PHALANX names the program.
"""

import base64
import json
import os
import re
import shutil
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from html.parser import HTMLParser
from pathlib import Path
from typing import Any

# An epoch has 8 slots, and the page shows two: the whole run until slot 15.
SLOTS = 15
DEAD_FROM = 5
# The name of a duty on the page, and how the devnet's line of a slot counts it.
COUNTED = {
    "Blocks": r"block (ok)",
    "Attestations": r"attested +(\d+/\d+)",
    "Aggregates": r"aggregated +(\d+/\d+)",
    "Sync messages": r"sync +(\d+/\d+)",
    "Contributions": r"contributed +(\d+/\d+)",
}

# What the node looks for in blocks, and how many slots later the page shows it.
INCLUDED = ["Blocks", "Attestations", "Sync messages"]
INCLUDED_AFTER = 3
SECTIONS = ["Last two epochs", "Operators", "Beacon nodes", "Clients", "Next", "Missed duties", "Validators"]
# Shows the last state with markup in every text. Returns the parts of the page that do not show it as text.
WITH_MARKUP = """
const markup = "<b>bold</b>", status = structuredClone(latest);
status.node.operator = status.node.network = status.verdict.detail = status.next.lines[0] = markup;
status.peers.forEach((peer) => { peer.operator = markup; });
status.duties.forEach((duty) => { duty.reasons = { markup }; });
const real = latest;
show(status);
const wrong = ["name", "about", "detail", "duty", "peers", "peers-chart", "next", "missed"]
  .filter((id) => document.querySelector(`#${id} b`) || !document.getElementById(id).textContent.includes(markup));
show(real);
return wrong;
"""
# Shows the last state in two full epochs of mainnet. Returns whether labels and newest slot are in view.
ON_MAINNET = """
const status = structuredClone(latest), shift = 63 - status.slot;
status.duties.forEach((duty) => { duty.slot += shift; });
show({ ...status, slots_per_epoch: 32, epoch: 1, slot: 63 });
const row = document.querySelector(".row"), width = document.documentElement.clientWidth;
return row.offsetWidth > width && document.documentElement.scrollWidth <= width
  && row.firstChild.getBoundingClientRect().left >= 0 && row.lastChild.getBoundingClientRect().right <= width;
"""


class Page(HTMLParser):
    """What a reader finds: the label of each cell of the grid, and the text of each element with an id."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.cells: dict[tuple[str, int], str] = {}
        self.included: dict[tuple[str, int], str] = {}
        self.texts: dict[str, str] = {}
        self.inside = ""
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        found = dict(attrs)
        self.inside = found.get("id") or self.inside
        label = re.fullmatch(r"(.+), slot (\d+): (\d+) of (\d+)(?:, (\d+) included)?", found.get("aria-label") or "")
        if label:
            self.cells[label[1], int(label[2])] = f"{label[3]}/{label[4]}"
            self.included[label[1], int(label[2])] = f"{label[5] or 0}/{label[4]}"

    def handle_data(self, data: str) -> None:
        self.texts[self.inside] = self.texts.get(self.inside, "") + data.strip() + " "


class Browser:
    """Headless Chromium, driven by the W3C's WebDriver protocol."""

    def __init__(self, driver: str) -> None:
        self.process = subprocess.Popen(
            [driver, "--port=0"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
        )
        assert self.process.stdout is not None
        port = next(found[1] for line in self.process.stdout if (found := re.search(r"on port (\d+)\.", line)))
        self.url = f"http://127.0.0.1:{port}/session"
        arguments = ["--headless", "--disable-gpu", "--hide-scrollbars", "--window-size=900,850"]
        arguments += [
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
        ]
        if os.geteuid() == 0:
            # Chromium does not start as root with its sandbox.
            arguments.append("--no-sandbox")
        wanted = {"alwaysMatch": {"goog:chromeOptions": {"args": arguments}, "goog:loggingPrefs": {"browser": "ALL"}}}
        self.url += "/" + self.call("POST", "", {"capabilities": wanted})["sessionId"]

    def call(self, method: str, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"}, method=method)
        with urllib.request.urlopen(request, timeout=60) as answer:
            return json.load(answer)["value"]

    def read(self) -> Page:
        """The page as it is now."""
        return Page(self.call("GET", "/source"))

    def run(self, script: str) -> Any:
        return self.call("POST", "/execute/sync", {"script": script, "args": []})

    def devtools(self, command: str, **parameters: object) -> Any:
        return self.call("POST", "/goog/cdp/execute", {"cmd": command, "params": parameters})

    def picture(self, width: int, scheme: str) -> bytes:
        """The page down to its list of validators, on a screen of this width."""
        self.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        self.devtools("Emulation.setDeviceMetricsOverride", width=width, height=2000, deviceScaleFactor=1, mobile=False)
        self.run("return new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))")
        height = self.run("return document.querySelector('section:last-child').offsetTop - 8")
        clip = {"x": 0, "y": 0, "width": width, "height": height, "scale": 1}
        return base64.b64decode(self.devtools("Page.captureScreenshot", clip=clip)["data"])

    def close(self) -> None:
        self.call("DELETE", "")
        self.process.terminate()
        self.process.wait()


def compare(page: Page, lines: dict[int, str]) -> list[str]:
    """Where the page and the devnet differ."""
    wrong = []
    for slot, line in lines.items():
        for name, pattern in COUNTED.items():
            counted = re.search(pattern, line)
            expected = "no such count" if counted is None else counted[1].replace("ok", "1/1")
            shown = page.cells.get((name, slot), "nothing")
            if shown != expected:
                wrong.append(f"{name} of slot {slot}: the page shows {shown}, the devnet counted {expected}")
            included = page.included.get((name, slot))
            if name in INCLUDED and slot <= max(lines) - INCLUDED_AFTER and included != expected:
                wrong.append(f"{name} of slot {slot}: the page shows {included} as included, not {expected}")
    if "included" not in page.texts.get("duty", ""):
        wrong.append(f"the time line is: {page.texts.get('duty')}")
    if "Safe and earning" not in page.texts.get("verdict", ""):
        wrong.append(f"the page says: {page.texts.get('verdict')}")
    if page.texts.get("peers", "").count("not connected") != 1:
        wrong.append(f"one operator is dead, and the page says: {page.texts.get('peers')}")
    return wrong


def settled(faults: Callable[[], list[str]]) -> list[str]:
    """The page follows the node by itself, some seconds behind."""
    until = time.monotonic() + 10
    while (wrong := faults()) and time.monotonic() < until:
        time.sleep(0.5)
    return wrong


def examine_living(browser: Browser, lines: dict[int, str]) -> list[str]:
    wrong = settled(lambda: compare(browser.read(), lines))
    if browser.run("return [...document.querySelectorAll('h2')].map((it) => it.textContent)") != SECTIONS:
        wrong.append("the sections are in another order")
    if browser.run("return [...document.images].filter((it) => it.naturalWidth > 0).length") != 2:
        wrong.append("a chart is missing")
    # What the content security policy blocks is logged here too.
    log = browser.call("POST", "/se/log", {"type": "browser"})
    wrong += [entry["message"] for entry in log if "favicon" not in entry["message"]]
    pictures = [browser.picture(900, "light"), browser.picture(390, "dark")]
    for name, picture in zip(sys.argv[1:], pictures, strict=False):
        Path(name).write_bytes(picture)
    return wrong


def examine_dead(browser: Browser) -> list[str]:
    def verdict() -> list[str]:
        said = browser.read().texts["verdict"]
        return [] if "does not answer" in said else [f"the node has ended, and the page says: {said}"]

    wrong = settled(verdict)
    wrong += [f"markup in {part} does not stay text" for part in browser.run(WITH_MARKUP)]
    if not browser.run(ON_MAINNET):
        wrong.append("a phone does not show the newest slot of mainnet with its labels")
    return wrong


def main() -> int:
    driver = shutil.which("chromedriver")
    if driver is None:
        print("SKIPPED: there is no chromedriver (Debian: chromium-driver)")
        return 77
    program = os.environ.get("PHALANX", "target/release/phalanx")
    command = [program, "devnet", "--signer", "own", "--slots", str(SLOTS), "--slot-ms", "6000"]
    command += ["--kill", f"3@{DEAD_FROM}"]
    browser = Browser(driver)
    lines: dict[int, str] = {}
    wrong: list[str] | None = None
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as devnet:
        assert devnet.stdout is not None
        for line in devnet.stdout:
            print(line, end="")
            if found := re.search(r"shows itself at (\S+)", line):
                browser.call("POST", "/url", {"url": found[1]})
            if found := re.match(r"slot +(\d+) ", line):
                lines[int(found[1])] = line
            if len(lines) == SLOTS - 2 and wrong is None:
                wrong = examine_living(browser, lines)
    if wrong is not None:
        wrong += examine_dead(browser)
    browser.close()
    if wrong is None:
        print("the devnet ended early")
        return 1
    print(*wrong, sep="\n")
    print("the page shows something else" if wrong else f"the page shows what the devnet counted in {len(lines)} slots")
    return 1 if wrong or devnet.returncode else 0


if __name__ == "__main__":
    sys.exit(main())
