"""Small servers for homes.sh. Each runs in a network namespace of the test, and reaches nothing else."""

import asyncio
import collections
import ctypes
import fcntl
import http.server
import json
import os
import pty
import re
import select
import socket
import socketserver
import struct
import subprocess
import sys
import threading
import time


def terminal(*command: str) -> None:
    """Runs a command with a keyboard on which the operator has typed yes."""
    keyboard, device = pty.openpty()
    os.write(keyboard, b"yes\n")
    os.set_inheritable(keyboard, True)
    os.dup2(device, 0)
    os.execv(command[0], command)


def line(milliseconds: str) -> None:
    """Holds back each packet that is routed into the device `line`."""
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, 0x400454CA, struct.pack("16sH", b"line", 0x1001))
    waiting: collections.deque[tuple[float, bytes]] = collections.deque()
    while True:
        pause = max(0.0, waiting[0][0] - time.monotonic()) if waiting else None
        if select.select([device], [], [], pause)[0]:
            waiting.append((time.monotonic() + int(milliseconds) / 1000, os.read(device, 65536)))
        while waiting and waiting[0][0] <= time.monotonic():
            os.write(device, waiting.popleft()[1])


def beacon(prefix: str, *machines: str) -> None:
    """Shows the one chain at 127.0.0.1:5052 of each machine, so that no router lies between a node and its beacon node.

    A real beacon node learns its home's public address from its peers. Here that record is in the file `MACHINE.record`.
    """

    def enter(namespace: str) -> None:
        with open(f"/run/netns/{prefix}-{namespace}") as file:
            if ctypes.CDLL(None).setns(file.fileno(), 0):
                sys.exit(f"cannot enter {namespace}")

    def identity(record: str) -> str:
        with open(record) as file:
            return json.dumps({"data": {"peer_id": "", "enr": file.read().strip(), "p2p_addresses": []}})

    async def copy(
        source: asyncio.StreamReader, sink: asyncio.StreamWriter, back: asyncio.StreamWriter, record: str
    ) -> None:
        try:
            while data := await source.read(65536):
                if data.startswith(b"GET /eth/v1/node/identity") and os.path.exists(record):
                    body = identity(record)
                    head = f"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: {len(body)}\r\n\r\n"
                    back.write((head + body).encode())
                else:
                    sink.write(data)
                    await sink.drain()
        except OSError:
            pass
        sink.close()

    async def serve(machine: str, listener: socket.socket) -> None:
        async def connected(asked: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
            client.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            answered, chain = await asyncio.open_connection("127.0.0.1", 5052)
            await asyncio.gather(copy(asked, chain, client, f"{machine}.record"), copy(answered, client, chain, ""))

        await (await asyncio.start_server(connected, sock=listener)).serve_forever()

    async def serve_all() -> None:
        await asyncio.gather(*(serve(machine, listener) for machine, listener in listeners.items()))

    listeners = {}
    for machine in machines:
        enter(machine)
        listeners[machine] = socket.create_server(("127.0.0.1", 5052))
    enter("net")
    print("ready", flush=True)
    asyncio.run(serve_all())


def mapper(inner: str) -> None:
    """A router's port mapping by UPnP and NAT-PMP. It fills the nftables map `ports`, and accepts any outer address."""
    service = "urn:schemas-upnp-org:service:WANIPConnection:1"
    began = time.monotonic()

    def outer() -> str:
        shown = subprocess.run(["ip", "-j", "-4", "address", "show", "wan"], capture_output=True, check=True).stdout
        return str(json.loads(shown)[0]["addr_info"][0]["local"])

    def put(protocol: str, port: int, host: str, inner_port: int, seconds: int | None) -> None:
        """Without seconds it only removes the mapping. With 0 the mapping has no end."""
        key, end = f"{protocol} . {port}", f"timeout {seconds}s" if seconds else ""
        subprocess.run(["nft", f"delete element inet router ports {{ {key} }}"], capture_output=True, check=False)
        if seconds is not None:
            subprocess.run(
                ["nft", f"add element inet router ports {{ {key} {end} : {host} . {inner_port} }}"], check=True
            )
        print("removed" if seconds is None else "mapped", protocol, port, host, inner_port, seconds, flush=True)

    def arguments(names: str, direction: str) -> str:
        return "".join(
            f"<argument><name>New{name}</name><direction>{direction}</direction></argument>" for name in names.split()
        )

    key = "RemoteHost ExternalPort Protocol"
    actions = {
        "GetExternalIPAddress": arguments("ExternalIPAddress", "out"),
        "AddPortMapping": arguments(
            f"{key} InternalPort InternalClient Enabled PortMappingDescription LeaseDuration", "in"
        ),
        "DeletePortMapping": arguments(key, "in"),
    }

    def device(kind: str, name: str, rest: str) -> str:
        return (
            f"<device><deviceType>urn:schemas-upnp-org:device:{kind}:1</deviceType><serviceList><service>"
            f"<serviceType>urn:schemas-upnp-org:service:{name}:1</serviceType><serviceId>urn:upnp-org:serviceId:{name}</serviceId>"
            f"<SCPDURL>/actions</SCPDURL><controlURL>/control</controlURL><eventSubURL>/events</eventSubURL></service></serviceList>"
            f"<deviceList>{rest}</deviceList></device>"
        )

    class Web(http.server.BaseHTTPRequestHandler):
        def answer(self, status: int, xml: str) -> None:
            body = f'<?xml version="1.0"?>{xml}'.encode()
            self.send_response(status)
            self.send_header("Content-Type", "text/xml")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def do_GET(self) -> None:
            if self.path == "/actions":
                listed = "".join(
                    f"<action><name>{n}</name><argumentList>{a}</argumentList></action>" for n, a in actions.items()
                )
                return self.answer(
                    200, f'<scpd xmlns="urn:schemas-upnp-org:service-1-0"><actionList>{listed}</actionList></scpd>'
                )
            tree = device("WANDevice", "WANCommonInterfaceConfig", device("WANConnectionDevice", "WANIPConnection", ""))
            tree = device("InternetGatewayDevice", "Layer3Forwarding", tree)
            self.answer(200, f'<root xmlns="urn:schemas-upnp-org:device-1-0">{tree}</root>')

        def do_POST(self) -> None:
            action = self.headers["SOAPAction"].strip('"').split("#")[-1]
            given = dict(
                re.findall(r"<New(\w+)>([^<]*)<", self.rfile.read(int(self.headers["Content-Length"])).decode())
            )
            results = {
                "GetExternalIPAddress": f"<NewExternalIPAddress>{outer()}</NewExternalIPAddress>",
                "GetStatusInfo": "<NewConnectionStatus>Connected</NewConnectionStatus><NewUptime>1</NewUptime>",
                "AddPortMapping": "",
                "DeletePortMapping": "",
            }
            if action in ("AddPortMapping", "DeletePortMapping"):
                seconds = int(given["LeaseDuration"]) if action == "AddPortMapping" else None
                protocol = "tcp" if given["Protocol"] == "TCP" else "udp"
                put(
                    protocol,
                    int(given["ExternalPort"]),
                    self.client_address[0],
                    int(given.get("InternalPort", 0)),
                    seconds,
                )
            body = f'<u:{action}Response xmlns:u="{service}">{results.get(action)}</u:{action}Response>'
            if action not in results:
                error = "<errorCode>401</errorCode><errorDescription>Invalid Action</errorDescription>"
                body = f"<s:Fault><detail><UPnPError>{error}</UPnPError></detail></s:Fault>"
            envelope = (
                f'<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"><s:Body>{body}</s:Body></s:Envelope>'
            )
            self.answer(200 if action in results else 500, envelope)

    # HTTPServer would ask a name server for this address, and the test has none.
    socketserver.TCPServer.allow_reuse_address = True
    threading.Thread(target=socketserver.TCPServer((inner, 5000), Web).serve_forever, daemon=True).start()
    search, pmp = (socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(2))
    search.bind(("", 1900))
    search.setsockopt(
        socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton("239.255.255.250") + socket.inet_aton(inner)
    )
    pmp.bind((inner, 5351))
    print("ready", flush=True)
    while True:
        for asked in select.select([search, pmp], [], [])[0]:
            data, sender = asked.recvfrom(2048)
            age = int(time.monotonic() - began)
            if asked is search:
                if wanted := re.search(rb"(?im)^ST: *(\S+)", data):
                    kind = wanted[1].decode()
                    text = f"HTTP/1.1 200 OK\r\nST: {kind}\r\nUSN: uuid:1::{kind}\r\nLOCATION: http://{inner}:5000/root\r\n\r\n"
                    search.sendto(text.encode(), sender)
            elif data[:2] == b"\0\0":
                pmp.sendto(struct.pack("!BBHI", 0, 128, 0, age) + socket.inet_aton(outer()), sender)
            elif data[:2] in (b"\0\1", b"\0\2") and len(data) == 12:
                inner_port, port, seconds = struct.unpack("!HHI", data[4:])
                put("udp" if data[1] == 1 else "tcp", port or inner_port, sender[0], inner_port, seconds or None)
                pmp.sendto(
                    struct.pack("!BBHIHHI", 0, 128 + data[1], 0, age, inner_port, port or inner_port, seconds), sender
                )
            elif len(data) > 1:
                # This answers PCP with "unsupported version", after which a client tries NAT-PMP.
                pmp.sendto(struct.pack("!BBHI", 0, 128 | data[1], 1, age), sender)


if __name__ == "__main__":
    {"terminal": terminal, "line": line, "beacon": beacon, "mapper": mapper}[sys.argv[1]](*sys.argv[2:])  # type: ignore[operator]
