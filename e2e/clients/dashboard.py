"""Opens a node's dashboard in headless Chromium on a devnet: healthy, with one and two dead nodes, and after the end.

PHALANX names the program.
"""

import argparse
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from browser import ENTER, LEFT, TAB, Browser

SCREENS = {"dark": (1440, 900, "dark"), "phone": (390, 844, "light"), "light": (1440, 900, "light")}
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
COMPARED_SLOTS = 6
LOAD_MS_MAX = 1000

# Runs before the page's own scripts, and notes when the first validator is drawn.
STOPWATCH = """
new MutationObserver((_, observer) => {
  if (!document.querySelector("#list td, #stake .details")) return;
  observer.disconnect();
  requestAnimationFrame(() => setTimeout(() => { window.loadedAfter = performance.now(); }));
}).observe(document, { childList: true, subtree: true });
"""
# Returns the texts whose contrast is below 4.5, which the Web Content Accessibility Guidelines demand.
LOW_CONTRAST = """
const light = (colour) => colour.match(/[\\d.]+/g).slice(0, 3).map((it) => it / 255)
  .map((it) => (it <= 0.04045 ? it / 12.92 : ((it + 0.055) / 1.055) ** 2.4))
  .reduce((sum, it, position) => sum + it * [0.2126, 0.7152, 0.0722][position], 0.05);
const behind = (it) => {
  const colour = getComputedStyle(it).backgroundColor;
  return colour === "rgba(0, 0, 0, 0)" ? behind(it.parentElement) : colour;
};
return [...document.querySelectorAll("body *")]
  .filter((it) => it.checkVisibility() && [...it.childNodes].some((child) => child.data?.trim()))
  .filter((it) => Math.abs(Math.log(light(getComputedStyle(it).color) / light(behind(it)))) < Math.log(4.5))
  .map((it) => it.textContent);
"""
# Shows the last state on mainnet with a suggestion, and with markup in each text that others can choose.
WITH_MARKUP = """
return Promise.all([import("./dashboard.js"), import("./dashboard/parts.js")]).then(([{ show }, { status }]) => {
  const markup = "<u>`<u>`</u>", told = structuredClone(status);
  told.node = { ...told.node, operator: markup, network: "mainnet" };
  told.verdict = { ...told.verdict, gloas_text: markup };
  told.banner = { headline: markup, problems: [{ severity: "warn", cause: markup, help: markup }] };
  told.peers.forEach((peer) => Object.assign(peer, { operator: markup, program: markup }));
  told.duties.forEach((duty) => { duty.reasons = { markup }; });
  told.beacon_nodes.own[0].clients = told.beacon_nodes.exposure.lines[0] = markup;
  told.earnings = { proposals: [{ slot: 7, time: 0, validator: 3, is_missed: true }], operators: [], note: markup,
    causes: [{ time: 0, what: "", why: "", reason: "", validator: null, lost_gwei: 1, missing: [markup] }] };
  told.changes = [{ title: markup, author: markup, state: markup, waits_for_me: true, approved: [markup], missing: [],
    expires_s: 0 }];
  show(told);
});
"""


class Devnet:
    """Four nodes that run until the examination is over."""

    def __init__(self, program: str, validators: int) -> None:
        # Earnings are known after three epochs. Thousands of validators load the machine too much to wait for them.
        self.is_brief = validators > 1000
        pace = (
            "--slot-ms 30000 --slots-per-epoch 32"
            if self.is_brief
            else "--signer own --slot-ms 8000 --slots-per-epoch 4"
        )
        flags = f"--slots 1000 --validators {validators} {pace}"
        self.process = subprocess.Popen([program, "devnet", *flags.split()], stdout=subprocess.PIPE, text=True)
        self.url = ""
        self.lines: list[tuple[int, str]] = []
        self.is_ripe = threading.Event()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self) -> None:
        for line in self.process.stdout or []:
            print(line, end="", flush=True)
            if found := re.search(r"Dashboard of node 0: (\S+)", line):
                self.url = found[1]
            if found := re.match(r"slot +(\d+) ", line):
                self.lines.append((int(found[1]), line))
                if len(self.lines) == (1 if self.is_brief else 19):
                    self.is_ripe.set()
        self.is_ripe.set()

    def kill(self, node: int) -> None:
        child = subprocess.check_output(["pgrep", "--parent", str(self.process.pid), "--full", f"/node{node}/"])
        os.kill(int(child), signal.SIGKILL)

    def end(self) -> None:
        self.process.terminate()
        self.process.wait()


def settled(faults: Callable[[], Iterator[str]]) -> list[str]:
    """The page follows the node by itself, some seconds behind."""
    until = time.monotonic() + 30
    while (wrong := list(faults())) and time.monotonic() < until:
        time.sleep(0.3)
    return wrong


class Examination:
    def __init__(self, browser: Browser, devnet: Devnet, arguments: argparse.Namespace) -> None:
        self.browser, self.devnet = browser, devnet
        self.validators, self.pictures, self.manual = arguments.validators, arguments.pictures, arguments.manual
        self.wrong: list[str] = []

    def expect(self, selector: str, pattern: str) -> None:
        def faults() -> Iterator[str]:
            if not re.search(pattern, text := self.browser.text(selector)):
                yield f"{selector} lacks {pattern!r}: {text!r}"

        self.wrong += settled(faults)

    def require(self, fault: str, script: str) -> None:
        if not self.browser.run(f"return {script}"):
            self.wrong.append(fault)

    def look(self, state: str) -> None:
        """Checks the page on each screen, and takes its pictures."""
        for name, screen in SCREENS.items():
            self.browser.screen(*screen)
            self.require(f"{state}, {name}: it scrolls sideways", "document.documentElement.scrollWidth <= innerWidth")
            self.wrong += [f"{state}, {name}: low contrast of {text!r}" for text in self.browser.run(LOW_CONTRAST)]
            if self.pictures:
                (self.pictures / f"{self.validators}-{state}-{name}.png").write_bytes(self.browser.picture("footer"))

    def cells(self) -> Iterator[str]:
        """Where the page and the devnet differ."""
        labels = self.browser.run("return [...document.querySelectorAll('#grid button')].map((it) => it.title)")
        found = [re.match(r"(.+), slot (\d+): (\d+) of (\d+)(?:, (\d+) included)?", label) for label in labels]
        cells = {(it[1], int(it[2])): (f"{it[3]}/{it[4]}", f"{it[5] or 0}/{it[4]}") for it in found if it}
        lines = self.devnet.lines[-COMPARED_SLOTS:]
        for slot, line in lines:
            for name, pattern in COUNTED.items():
                counted = re.search(pattern, line)
                expected = counted[1].replace("ok", "1/1") if counted else "0/0"
                done, included = cells.get((name, slot), ("0/0", "0/0"))
                if done != expected:
                    yield f"{name} of slot {slot}: the page shows {done}, the devnet counted {expected}"
                if name in INCLUDED and slot <= lines[-1][0] - INCLUDED_AFTER and included != expected:
                    yield f"{name} of slot {slot}: the page shows {included} as included, not {expected}"

    def load(self) -> None:
        """Opens the page three times, since the devnet takes the processor now and then."""
        times = []
        for _ in range(3):
            self.browser.open(self.devnet.url)
            self.expect("#validators", "Index")
            self.browser.screen(*SCREENS["light"])
            times.append(round(self.browser.run("return window.loadedAfter ?? performance.now()")))
        elements, size = self.browser.run(
            "return [document.querySelectorAll('*').length, performance.getEntriesByType('resource')"
            ".find((it) => it.name.includes('status.json')).decodedBodySize]"
        )
        print(f"PAGE: {self.validators} validators after {times} ms; {elements} elements, a state of {size} bytes")
        if sorted(times)[1] > LOAD_MS_MAX:
            self.wrong.append(f"the page took {times} ms")

    def use_the_keyboard(self) -> None:
        self.browser.run("document.getElementById('timing').open = true")
        before = self.browser.text("#duty h3")
        self.browser.press("#grid [tabindex='0']", LEFT)
        kind = before.partition(" in slot")[0]
        self.expect("#duty h3", f"^(?!{re.escape(before)}){kind}")
        if self.validators <= 10:
            return
        last = self.validators - 1
        self.browser.press("#page-Next", ENTER)
        self.expect("#found", f"^11–20 of {self.validators:,}$")
        self.require("turning a page takes the focus away", "document.activeElement.id === 'page-Next'")
        self.browser.press("#sort-index", ENTER)
        self.expect("#list tbody tr", f"^{last} ")
        self.browser.press("#search", str(last))
        self.expect("#found", "^1 validator found$")
        self.browser.press("#sort-share", TAB + ENTER)
        self.expect("#list .details", "Public key 0x[0-9a-f]{96} Withdrawal address .* Fee recipient 0x[0-9a-fA-F]{40}")
        self.browser.open(self.devnet.url)
        self.expect("#found", "^1–10 ")

    def healthy(self) -> None:
        self.load()
        self.expect("#state.good", "^Healthy: 4 of 4 nodes online")
        self.expect("#peers", r"node3 .*Phalanx \d.* Nimbus \+ Erigon online")
        self.expect("#tiles", "Next duty .* Restart .* Gloas fork")
        if not self.devnet.is_brief:
            self.expect("#earned", r"^[\d.,]*[1-9][\d.,]* (ETH|Gwei) Reward efficiency [\d.]+%.* \d\d:\d\d")
            if self.manual:
                self.manual.write_bytes(self.browser.picture("#validators"))
            self.require("the strip is empty", "document.querySelector('.strip .included')")
            self.require("the timing charts are not collapsed", "!document.getElementById('timing').open")
            self.browser.press("#timing summary", ENTER)
            self.expect("#duty", "included in slot")
            self.wrong += settled(self.cells)
            self.expect("#steps-chart", "consensus")
            self.browser.screen(*SCREENS["light"])
            self.require("a chart is missing", "[...document.images].every((it) => it.naturalWidth > 0)")
        self.require(
            "the first screen ends before the operators do",
            "document.getElementById('operators').getBoundingClientRect().bottom + scrollY <= innerHeight",
        )
        self.look("healthy")
        self.use_the_keyboard()
        self.wrong += self.browser.complaints()

    def one_dead(self) -> None:
        self.expect("#state.poor", r"^Degraded: 3 of 4 nodes online.* is offline.* Since \d\d:\d\d")
        self.expect("#peers tbody tr:last-child", r"^[^%]* offline [^%]*–( [\d.]+% in 30 days)?$")
        self.look("one-dead")

    def two_dead(self) -> None:
        self.expect("#state.wrong", "^Cluster down: 2 of 4 nodes online, 3 needed.* Contact the operators")
        self.expect("#missed", "Too few nodes were online")
        self.expect("#tiles", "^(?!.*Restart)")
        self.expect("#validators", "active, not attesting")
        self.look("two-dead")

    def ended(self) -> None:
        self.expect(".stale #state.wrong", "^Node not responding")
        self.require(
            "the page of a lost node advises on a restart", "document.getElementById('tiles').innerText === ''"
        )
        self.look("ended")
        self.browser.run(WITH_MARKUP)
        self.require("markup does not stay text", "!document.querySelector('u')")
        self.require(
            "mainnet has no link to an explorer", "document.querySelector('[href=\"https://beaconcha.in/slot/7\"]')"
        )
        self.browser.complaints()

    def run(self) -> list[str]:
        self.devnet.is_ripe.wait()
        if self.devnet.process.poll() is not None or not self.devnet.lines:
            return ["the devnet ended early"]
        self.healthy()
        self.devnet.kill(3)
        self.one_dead()
        self.devnet.kill(2)
        self.two_dead()
        self.devnet.end()
        self.ended()
        return self.wrong


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--validators", type=int, default=32)
    parser.add_argument("--pictures", type=Path, help="a directory for a picture of each state on each screen")
    parser.add_argument("--manual", type=Path, help="a file for the manual's picture")
    arguments = parser.parse_args()
    driver = shutil.which("chromedriver")
    if driver is None:
        print("SKIPPED: there is no chromedriver (Debian: chromium-driver)")
        return 77
    if arguments.pictures:
        arguments.pictures.mkdir(parents=True, exist_ok=True)
    browser = Browser(driver)
    devnet = Devnet(os.environ.get("PHALANX", "target/release/phalanx"), arguments.validators)
    try:
        browser.devtools("Page.addScriptToEvaluateOnNewDocument", source=STOPWATCH)
        browser.screen(*SCREENS["light"])
        wrong = Examination(browser, devnet, arguments).run()
    finally:
        devnet.end()
        browser.close()
    print(*wrong, "the page shows something else" if wrong else "the page shows what happened", sep="\n")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
