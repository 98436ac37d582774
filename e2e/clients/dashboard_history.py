"""Compares the dashboard in Chromium with `phalanx report`, on a node with over a year of generated earnings. Needs root."""

import argparse
import asyncio
import json
import re
import sqlite3
import sys
import tempfile
import time
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "measure/cpu"))

from browser import DOWN, ENTER, LEFT, UP, Browser
from chain import FIRST_INDEX
from history import DAY_EPOCHS, DAY_SECONDS, OldCluster, add_block, first_epoch_of
from network import enter_own_network
from spec import EPOCH_SLOTS, WITHDRAWAL_ADDRESS

VALIDATORS = 45
DAYS = 400
PERIODS = {"today": 1, "week": 7, "month": 30, "all": 367}
EXPLORER = "https://hoodi.beaconcha.in"
MISSES = 20
EXITING = [FIRST_INDEX + 2, FIRST_INDEX + 30]

# Stops the page's updates, and lets the script that follows change the state `told` before it is shown.
TOLD = """
window.fetch = () => new Promise(() => {});
return Promise.all([import("./dashboard.js"), import("./dashboard/parts.js")]).then(([{ show }, { status }]) => {
  const told = structuredClone(status);
  %s;
  show(told);
});
"""
# A day of Gnosis Chain, with single misses.
SHORT_EPOCHS = f"""
Object.assign(told, {{ slots_per_epoch: 16, slot_ms: 5000 }});
const attestations = Array.from({{ length: 1080 }}, (_, at) => [1, at % {1080 // MISSES} === 7 ? 0 : 1, 0]);
told.earnings.last_day = {{ first_epoch: told.epoch - 1079, attestations }}
"""
# The block has a slot of its own.
DUTIES = """
const duty = (kind, ago) => ({ kind, slot: told.slot - ago, outcome: "done", expected: 1, done: 1, signers: [] });
told.duties = [duty("attester", 1), duty("payload_attestation", 1), duty("proposer", 2), duty("attester", 3)]
"""


def utc_today() -> date:
    return datetime.now(UTC).date()


def add_special_blocks(file: sqlite3.Connection) -> None:
    """Adds a block on each side of midnight UTC, and a missed one in the last day."""
    midnight = first_epoch_of(int(time.time()) // DAY_SECONDS) * EPOCH_SLOTS
    add_block(file, midnight - 1, 3, 7_500_999)
    add_block(file, midnight, 4, 0)

    (last,) = file.execute("SELECT max(epoch) FROM epochs").fetchone()
    add_block(file, last * EPOCH_SLOTS + 5, 5, None)


def eth(gwei: int) -> str:
    """As the page shows it: cut off, and with fewer digits the larger it is."""
    if gwei == 0:
        return "0 ETH"
    decimals = 4 if gwei >= 10**9 else 6
    return f"{gwei // 10**9}.{f'{gwei % 10**9:09}'[:decimals]} ETH"


class Examination:
    def __init__(self, browser: Browser, old: OldCluster) -> None:
        self.browser, self.old = browser, old
        self.checks = 0
        self.faults = 0

    def fault(self, text: str) -> None:
        self.faults += 1
        print(f"WRONG: {text}", flush=True)

    def compare(self, what: str, found: Callable[[], object], expected: Callable[[], object]) -> None:
        """The page follows the node some seconds behind, and the node keeps adding epochs."""
        self.checks += 1
        until = time.monotonic() + 15
        while (pair := (found(), expected()))[0] != pair[1]:
            if time.monotonic() > until:
                self.fault(f"{what}: {pair[0]!r} instead of {pair[1]!r}")
                return
            time.sleep(0.5)

    def expect(self, selector: str, pattern: str, expected: Callable[[], str]) -> None:
        def found() -> str:
            text = self.browser.text(selector)
            return match[1] if (match := re.search(pattern, text)) else text

        self.compare(selector, found, expected)

    def require(self, script: str, expected: object = True) -> None:
        self.compare(script, lambda: self.browser.run(f"return {script}"), lambda: expected)

    def all_of(self, selector: str, field: str) -> Any:
        script = "return [...document.querySelectorAll(arguments[0])].map((it) => it[arguments[1]])"
        return self.browser.run(script, selector, field)

    def report(self, days: int) -> Any:
        return json.loads(self.old.run("report", "--json", f"--from={utc_today() - timedelta(days - 1)}"))

    def open(self, fragment: str = "") -> None:
        self.browser.open("about:blank")
        self.browser.open(f"http://{self.old.address}/{fragment}")
        self.expect("#found", "(.*)", lambda: f"1–10 of {VALIDATORS}")

    def period(self, name: str) -> None:
        def total(field: str) -> int:
            return int(self.report(PERIODS[name])["total"][field])

        self.browser.press(f"#period-{name}", ENTER)
        self.expect("#earned .total p", "(.*)", lambda: eth(total("earned_gwei")))
        self.expect("#earned .facts", r"Execution rewards (.*)", lambda: eth(total("execution_reported_gwei")))
        self.expect("#earned .facts", r"Blocks (\d+)", lambda: str(total("blocks")))
        self.expect(
            "#earned .facts", r"Total (\S+ ETH)", lambda: eth(total("earned_gwei") + total("execution_reported_gwei"))
        )

    def chart(self, name: str) -> None:
        def bars() -> list[str]:
            days = self.report(PERIODS[name])["days"]
            dates = [date.fromisoformat(day["date"]) for day in days]
            return [f"{it.day} {it:%b}: {eth(day['earned_gwei'])}" for it, day in zip(dates, days, strict=True)]

        def titles() -> list[str]:
            shown = (" ".join(title.split()).replace("Sept", "Sep") for title in self.all_of(".plot > div", "title"))
            return [title.partition(" of ")[0] for title in shown]

        self.browser.press(f"#period-{name}", ENTER)
        self.compare(f"the chart of the {name}", titles, bars)

    def year(self) -> None:
        def weeks() -> list[str]:
            days = [day["earned_gwei"] for day in self.report(PERIODS["all"])["days"]]
            return [eth(sum(days[max(end - 7, 0) : end])) for end in reversed(range(len(days), 0, -7))]

        def amounts() -> list[str]:
            titles = (" ".join(title.split()) for title in self.all_of(".plot > div", "title"))
            return [title.partition(": ")[2].partition(" of ")[0] for title in titles]

        self.browser.press("#period-all", ENTER)
        self.compare("the chart of the year", amounts, weeks)

    def tabs(self) -> None:
        """A browser has six connections to one server."""
        first = self.browser.call("GET", "/window")
        for _ in range(7):
            self.browser.call("POST", "/window", {"handle": self.browser.call("POST", "/window/new", {})["handle"]})
            self.open()
        self.browser.call("POST", "/window", {"handle": first})

    def earnings(self) -> None:
        # At any time, one of these zones has another date than UTC.
        for zone in ("Pacific/Kiritimati", "Pacific/Pago_Pago"):
            self.browser.devtools("Emulation.setTimezoneOverride", timezoneId=zone)
            self.open()
            for name in PERIODS:
                self.period(name)
            for name in ("week", "month"):
                self.chart(name)

        self.year()

        totals = {self.report(days)["total"]["earned_gwei"] for days in PERIODS.values()}
        self.compare("different periods", lambda: len(totals), lambda: len(PERIODS))
        self.expect("#proposals", r"fees (0\.007500) ETH", lambda: "0.007500")
        self.expect("#proposals .explanation", r"(built the block too slowly)", lambda: "built the block too slowly")
        self.expect("#tiles", r"Missed blocks, last 24 h (\d+)", lambda: "1")
        self.compare("status", lambda: "\nMissed block  slot " in self.old.run("status"), lambda: True)

    def apr(self) -> None:
        def expected() -> str:
            month = self.report(30)["total"]
            balance = json.loads(self.old.get("status.json"))["stake"]["balance_gwei"] / VALIDATORS
            validator_years = month["attestations"] / DAY_EPOCHS / 365
            return f"{int(10_000 * month['earned_gwei'] / validator_years / balance) / 100:g}"

        self.expect("#tiles", r"Consensus APR ([\d.]+)%", expected)

    def validators(self) -> None:
        def listed() -> list[int]:
            return [int(index) for index in self.all_of("#list .who strong", "innerText")]

        def best(figure: Callable[[Any], float]) -> list[int]:
            return [it["index"] for it in sorted(self.report(30)["validators"], key=figure, reverse=True)[:3]]

        self.browser.press("#sort-earned", ENTER + ENTER)
        self.compare("the highest earnings", lambda: listed()[:3], lambda: best(lambda it: it["earned_gwei"]))
        self.browser.press("#sort-index", ENTER)
        self.browser.press("#page-Last", ENTER)
        self.compare("the last page", listed, lambda: list(range(FIRST_INDEX + 40, FIRST_INDEX + VALIDATORS)))

        self.browser.press("#search", str(FIRST_INDEX + 10)[:-1])
        self.compare("a search by index", listed, lambda: list(range(FIRST_INDEX + 10, FIRST_INDEX + 20)))
        self.open()
        self.browser.press("#search", self.old.cluster.pubkeys[7][20:40])
        self.compare("a search by key", listed, lambda: [FIRST_INDEX + 7])

        links = self.all_of("main a", "href")
        block = self.report(30)["proposals"][0]["slot"]
        paths = (f"validator/{FIRST_INDEX + 7}", f"address/{WITHDRAWAL_ADDRESS}", f"slot/{block}")
        self.compare("missing links", lambda: {f"{EXPLORER}/{path}" for path in paths} - set(links), set)

    def stages(self) -> None:
        self.open()
        self.browser.press("#stage-exiting", ENTER)
        self.expect("#found", "(.*)", lambda: f"{len(EXITING)} validators found")
        exited = [str(index) for index in EXITING]
        self.compare("the exiting validators", lambda: self.all_of("#list .who strong", "innerText"), lambda: exited)

    def phone(self) -> None:
        self.browser.screen(390, 844, "light")
        self.open("#validators")
        self.require("Math.abs(document.getElementById('validators').getBoundingClientRect().top) < 30")
        self.require(
            "[...document.querySelectorAll('a')].every((it) => [0, undefined].includes(it.offsetHeight) || it.offsetHeight >= 24)"
        )

        command = "phalanx suggest builders " + "https://builder.example " * 20
        self.browser.run(
            TOLD % f"told.banner.problems = [{{ severity: 'warn', cause: 'A.', help: 'Run `{command}`.' }}]"
        )
        self.browser.press("#problems code", "")
        self.require("getSelection().toString().trim()", command.strip())
        self.require(
            "[...document.querySelector('#problems code').getClientRects()].every((it) => it.right <= innerWidth)"
        )
        self.require("document.documentElement.scrollWidth <= innerWidth")

        self.browser.run(TOLD % SHORT_EPOCHS)
        marks = "[...document.querySelectorAll('.strip .missed')]"
        self.require(f"{marks}.filter((it) => it.getBoundingClientRect().width >= 1).length", MISSES)
        self.browser.press("#epoch", LEFT)
        self.expect("#epoch-details", r"^(Epochs) \d+ to \d+, .* included$", lambda: "Epochs")

        chosen = self.browser.text("#epoch-details").partition(",")[0]
        for _ in range(5):
            self.browser.run(TOLD % "told.epoch += 1")
        self.expect("#epoch-details", "^([^,]*)", lambda: chosen)

    def grid(self) -> None:
        focused = "document.activeElement.value?.split('/')[1]"
        self.browser.run(TOLD % DUTIES)
        self.require("[...document.querySelectorAll('#grid .label')].every((it) => it.scrollWidth <= it.clientWidth)")
        self.require("document.querySelector('#grid button').offsetWidth >= 24")

        self.browser.press("#grid [value$='/attester']", UP)
        self.require(focused, "proposer")
        self.browser.press("#grid [value$='/proposer']", DOWN + DOWN + UP + UP)
        self.require(focused, "proposer")
        self.browser.run(TOLD % "told.duties = told.duties.filter((it) => it.kind !== 'proposer')")
        self.require(focused, "attester")

        self.browser.run(
            TOLD
            % "told.duties = Array.from({ length: 30 }, (_, ago) => ({ ...told.duties[0], slot: told.slot - ago }))"
        )
        self.browser.press("#grid .row .slot:last-child button", LEFT * 15)
        self.require(
            "document.activeElement.getBoundingClientRect().left + 1 >= document.querySelector('#grid .label').getBoundingClientRect().right"
        )

    def next_duty(self) -> None:
        self.browser.run(TOLD % "told.next = { attestation: told.slot + 9, proposals: [[told.slot + 2, 1]] }")
        self.expect("#tiles", r"Next duty (\w+ in \d+ seconds \w+)", lambda: "Proposal in 24 seconds Attestation")

    def run(self) -> None:
        self.browser.screen(1440, 900, "light")
        self.earnings()
        self.apr()
        self.validators()
        self.stages()
        for complaint in self.browser.complaints():
            self.fault(complaint)

        self.tabs()
        self.next_duty()
        self.phone()
        self.grid()


async def examine(program: Path, driver: str, work: Path) -> Examination:
    old, browser = OldCluster(program, VALIDATORS, DAYS, work), Browser(driver)
    old.chain.exiting.update(EXITING)
    try:
        await old.start(nodes=4, add_more=add_special_blocks)
        await old.until(lambda status: status["verdict"]["state"] != "stopped")
        examination = Examination(browser, old)
        await asyncio.to_thread(examination.run)
        return examination
    finally:
        browser.close()
        old.cluster.stop()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("--driver", default="chromedriver")
    arguments = parser.parse_args()

    enter_own_network()
    with tempfile.TemporaryDirectory() as work:
        examination = asyncio.run(examine(arguments.program.resolve(), arguments.driver, Path(work)))

    print(f"{examination.checks} checks, {examination.faults} faults")
    return 1 if examination.faults else 0


if __name__ == "__main__":
    sys.exit(main())
