"""The mock beacon node's HTTP server and event stream. It counts requests and response bytes by route."""

import asyncio
import json
import re
import urllib.parse
from collections import Counter
from contextlib import closing, suppress
from dataclasses import dataclass
from http import HTTPStatus

from blocks import root
from chain import Chain
from encoding import Json, quoted
from routes import Request, respond
from spec import EPOCH_SLOTS, SLOT_SECONDS, seconds_until


@dataclass(frozen=True)
class Subscriber:
    writer: asyncio.StreamWriter
    topics: list[str]


class BeaconNode:
    """Serves all nodes of one cluster. Each block arrives `block_delay` seconds into its slot."""

    def __init__(self, chain: Chain, block_delay: float) -> None:
        self.chain = chain
        self.block_delay = block_delay
        self.subscribers: list[Subscriber] = []

        # By route. Neither counts the event stream.
        self.requests: Counter[str] = Counter()
        self.response_bytes: Counter[str] = Counter()

    async def start(self, port: int) -> None:
        self.server = await asyncio.start_server(self.serve, "127.0.0.1", port)
        self.producer = asyncio.create_task(self.produce_blocks())

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError, EOFError):
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).decode()
                body = await read_body(reader, head)
                path, _, query = head.split()[1].partition("?")

                if path == "/eth/v1/events":
                    self.subscribe(writer, query)
                else:
                    writer.write(self.handle(parse_request(path, query, head.lower(), body)))

    def handle(self, request: Request) -> bytes:
        if request.has_ssz_body:
            status, body = HTTPStatus.UNSUPPORTED_MEDIA_TYPE, b'{"code":415,"message":"send JSON"}'
        elif (found := respond(self.chain, request)) is None:
            status, body = HTTPStatus.NOT_FOUND, b'{"code":404,"message":"not found"}'
        else:
            status, body = HTTPStatus.OK, found

        route = re.sub(r"0x\w+|(?<=/)\d+", "{id}", request.path)
        if not status.is_success:
            route += f" ({status.value})"
        self.requests[route] += 1
        self.response_bytes[route] += len(body)

        content_type = "octet-stream" if request.wants_ssz and status.is_success else "json"
        head = (
            f"HTTP/1.1 {status.value} {status.phrase}\r\n"
            f"content-type: application/{content_type}\r\n"
            "eth-consensus-version: fulu\r\n"
            f"content-length: {len(body)}\r\n\r\n"
        )
        return head.encode() + body

    def subscribe(self, writer: asyncio.StreamWriter, query: str) -> None:
        writer.write(b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\nconnection: close\r\n\r\n")

        # Clients either repeat the parameter or separate the topics with commas.
        topics = re.split("[=&,]", urllib.parse.unquote(query))
        self.subscribers.append(Subscriber(writer, topics))

    async def produce_blocks(self) -> None:
        while True:
            slot = self.chain.head + 1
            await asyncio.sleep(seconds_until(slot + self.block_delay / SLOT_SECONDS))
            self.chain.add_block()

            for topic, event in block_events(slot).items():
                self.publish(topic, event)

    def publish(self, topic: str, event: Json) -> None:
        message = f"event: {topic}\ndata: {json.dumps(quoted(event))}\n\n".encode()
        for subscriber in self.subscribers:
            if topic in subscriber.topics and not subscriber.writer.is_closing():
                subscriber.writer.write(message)


def block_events(slot: int) -> dict[str, Json]:
    epoch_start = slot - slot % EPOCH_SLOTS
    block = {"slot": slot, "block": root(slot), "execution_optimistic": False}
    head = block | {
        "state": root(slot),
        "epoch_transition": slot == epoch_start,
        "previous_duty_dependent_root": root(epoch_start - EPOCH_SLOTS - 1),
        "current_duty_dependent_root": root(epoch_start - 1),
    }
    return {"block": block, "head": head}


async def read_body(reader: asyncio.StreamReader, head: str) -> bytes:
    if "transfer-encoding: chunked" not in head.lower():
        length = re.search(r"content-length: (\d+)", head.lower())
        return await reader.readexactly(int(length[1]) if length else 0)

    body = b""
    while True:
        size = int(await reader.readuntil(b"\r\n"), 16)
        body += (await reader.readexactly(size + 2))[:size]
        if size == 0:
            return body


def parse_request(path: str, query: str, lowercase_head: str, body: bytes) -> Request:
    is_full_block = re.fullmatch(r"/eth/v2/beacon/blocks/\w+", path) is not None
    return Request(
        path=path,
        query=dict(urllib.parse.parse_qsl(query)),
        body=body,
        has_ssz_body=bool(body) and "content-type: application/octet-stream" in lowercase_head,
        wants_ssz=is_full_block and "accept: application/octet-stream" in lowercase_head,
    )
