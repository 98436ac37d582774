"""Headless Chromium, driven by the W3C's WebDriver protocol."""

import base64
import json
import os
import re
import subprocess
import urllib.request
from typing import Any

# WebDriver's codes of keys without a character.
TAB, ENTER, LEFT, UP, DOWN = "\ue004", "\ue007", "\ue012", "\ue013", "\ue015"
FLAGS = [
    "--headless",
    "--disable-gpu",
    "--hide-scrollbars",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
]


class Browser:
    def __init__(self, driver: str) -> None:
        self.process = subprocess.Popen(
            [driver, "--port=0"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
        )
        assert self.process.stdout is not None
        port = next(found[1] for line in self.process.stdout if (found := re.search(r"on port (\d+)\.", line)))
        self.url = f"http://127.0.0.1:{port}/session"
        # Chromium does not start as root with its sandbox.
        flags = FLAGS + (["--no-sandbox"] if os.geteuid() == 0 else [])
        wanted = {"alwaysMatch": {"goog:chromeOptions": {"args": flags}, "goog:loggingPrefs": {"browser": "ALL"}}}
        self.url += "/" + self.call("POST", "", {"capabilities": wanted})["sessionId"]

    def call(self, method: str, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"}, method=method)
        with urllib.request.urlopen(request, timeout=60) as answer:
            return json.load(answer)["value"]

    def open(self, url: str) -> None:
        self.call("POST", "/url", {"url": url})

    def run(self, script: str, *arguments: object) -> Any:
        return self.call("POST", "/execute/sync", {"script": script, "args": arguments})

    def devtools(self, command: str, **parameters: object) -> Any:
        return self.call("POST", "/goog/cdp/execute", {"cmd": command, "params": parameters})

    def text(self, selector: str) -> str:
        """What a reader sees of an element, with plain spaces."""
        return " ".join(self.run("return document.querySelector(arguments[0])?.innerText ?? ''", selector).split())

    def press(self, selector: str, keys: str) -> None:
        """Puts the focus on an element and types."""
        self.run("document.querySelector(arguments[0]).focus()", selector)
        strokes = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.call("POST", "/actions", {"actions": [{"type": "key", "id": "keyboard", "actions": strokes}]})

    def complaints(self) -> list[str]:
        """The console since the last call. What the content security policy blocks is there too."""
        return [entry["message"] for entry in self.call("POST", "/se/log", {"type": "browser"})]

    def screen(self, width: int, height: int, scheme: str) -> None:
        self.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        self.resize(width, height)

    def resize(self, width: int, height: int) -> None:
        self.devtools(
            "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False
        )
        self.run("return new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))")
        self.run("return Promise.allSettled([...document.images].map((it) => it.decode())).then(() => null)")

    def picture(self, last: str) -> bytes:
        """The page from its top to the end of this element."""
        width, height, end = self.run(
            "scrollTo(0, 0);"
            "return [innerWidth, innerHeight, document.querySelector(arguments[0]).getBoundingClientRect().bottom]",
            last,
        )
        self.resize(width, round(end) + 10)
        picture = base64.b64decode(self.devtools("Page.captureScreenshot")["data"])
        self.resize(width, height)
        return picture

    def close(self) -> None:
        self.call("DELETE", "")
        self.process.terminate()
        self.process.wait()
