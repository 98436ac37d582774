"""The HTTP server of the beacon nodes. All of them show one chain, and one request at a time may use it."""

import json
import queue
import re
import threading
import traceback
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NoReturn
from urllib.parse import parse_qsl, urlsplit

from chain import Chain, now_ms
from encoding import Refused, to_json
from forks import SPECS, izar
from judge import Judge


@dataclass
class Site:
    """What all beacon nodes share."""

    chain: Chain
    judge: Judge
    lock: threading.Lock = field(default_factory=threading.Lock)
    subscribers: list[queue.Queue] = field(default_factory=list)
    # The JSON of accepted messages. Every node submits the same ones, and decoding them is slow.
    accepted_texts: set[str] = field(default_factory=set)
    # What fails a run although the specification has not refused it.
    faults: Counter[str] = field(default_factory=Counter)
    unknown_routes: Counter[str] = field(default_factory=Counter)

    def send_events(self) -> None:
        for event in self.chain.events:
            for subscriber in self.subscribers:
                subscriber.put(event)
        self.chain.events.clear()


@dataclass(frozen=True)
class Request:
    site: Site
    node: int
    came_ms: int
    query: dict[str, str]
    headers: Any
    body: bytes

    @property
    def chain(self) -> Chain:
        return self.site.chain

    def json(self) -> Any:
        if self.headers["Content-Type"] == "application/octet-stream":
            raise Refused(415, "this route takes only JSON")
        return json.loads(self.body)

    def fail(self, fault: str) -> NoReturn:
        """Refuses the request, and fails the run."""
        self.site.faults[fault] += 1
        raise Refused(400, fault)

    def named_fork(self) -> Any:
        return {spec.fork: spec for spec in SPECS}[self.headers["Eth-Consensus-Version"]]

    def require_fork_of(self, slot: int, what: str) -> None:
        """Fails the run unless the request's header names the fork of this slot."""
        named, expected = self.named_fork(), self.chain.spec_at(slot)
        if named is not expected:
            self.fail(f"{what}: the header names {named.fork} for a slot of {expected.fork}")

    def require_before_izar(self, slot: int, what: str) -> None:
        if self.chain.spec_at(slot) is izar:
            self.fail(f"Izar has no {what}")


@dataclass(frozen=True)
class Answer:
    status: int = 200
    headers: dict[str, Any] = field(default_factory=dict)
    body: bytes = b""


# A handler gets the request and the groups of its pattern. It returns an `Answer`, a dictionary for JSON, or None.
Handler = Callable[..., Any]
ROUTES: list[tuple[list[str], re.Pattern, Handler]] = []


def route(methods: str, pattern: str) -> Callable[[Handler], Handler]:
    """Registers a handler for the paths below /eth/ that match."""

    def register(handler: Handler) -> Handler:
        ROUTES.append((methods.split(), re.compile("/eth/" + pattern), handler))
        return handler

    return register


def error_answer(status: int, message: str, **details: Any) -> Answer:
    return Answer(status, body=json.dumps({"code": status, "message": message, **details}).encode())


def dispatch(method: str, path: str, request: Request) -> Answer:
    for methods, pattern, handler in ROUTES:
        match = pattern.fullmatch(path)
        if method in methods and match:
            with request.site.lock:
                request.chain.tick()
                result = handler(request, *match.groups())
                request.site.send_events()
                return as_answer(result)
    request.site.unknown_routes[re.sub(r"0x\w+|\b\d+", "_", path)] += 1
    raise Refused(404, "no such route")


def as_answer(result: Any) -> Answer:
    if not isinstance(result, dict):
        return result or Answer()
    headers = {"Eth-Consensus-Version": result["version"]} if "version" in result else {}
    return Answer(200, headers, json.dumps(to_json(result)).encode())


class BeaconNode(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, site: Site, node: int, port: int) -> None:
        super().__init__(("127.0.0.1", port), Connection)
        self.site = site
        self.node = node

    def handle_error(self, request: Any, client_address: Any) -> None:
        """A caller that hangs up is no error."""


class Connection(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: BeaconNode

    def log_message(self, format: str, *args: Any) -> None:
        """Requests are not logged."""

    def do_GET(self) -> None:
        came_ms = now_ms()
        url = urlsplit(self.path)
        query = parse_qsl(url.query)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if url.path == "/eth/v1/events":
            self.stream_events([topic for _, topics in query for topic in topics.split(",")])
            return
        request = Request(self.server.site, self.server.node, came_ms, dict(query), self.headers, body)
        try:
            answer = dispatch(self.command, url.path, request)
        except Refused as refusal:
            answer = error_answer(refusal.status, str(refusal))
        except Exception as error:  # noqa: BLE001 - The report names the error, and the run fails.
            traceback.print_exc()
            self.server.site.faults[f"the server failed: {error!r}"[:200]] += 1
            answer = error_answer(500, "the server failed")
        self.send(answer)

    do_POST = do_GET

    def send(self, answer: Answer) -> None:
        self.send_response(answer.status)
        headers = {"Content-Type": "application/json", "Content-Length": len(answer.body), **answer.headers}
        for name, value in headers.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(answer.body)

    def stream_events(self, topics: list[str]) -> None:
        self.close_connection = True
        events: queue.Queue = queue.Queue()
        self.server.site.subscribers.append(events)
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nConnection: close\r\n\r\n")
        while True:
            topic, data = events.get()
            if topic in topics:
                self.wfile.write(f"event: {topic}\ndata: {json.dumps(to_json(data))}\n\n".encode())
