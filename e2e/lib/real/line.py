"""Delays what a machine sends to the other machines: line.py MILLISECONDS

Packets that are routed to the device `line` leave through `eth0` that much later. Not every kernel has netem.
"""

import fcntl
import os
import select
import socket
import struct
import sys
import time
from collections import deque

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000


def main() -> None:
    delay = float(sys.argv[1]) / 1000
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", b"line", IFF_TUN | IFF_NO_PI))
    out = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
    out.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
    under_way: deque[tuple[float, bytes]] = deque()
    while True:
        wait = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        if select.select([device], [], [], wait)[0]:
            packet = os.read(device, 2048)
            if packet[0] >> 4 == 4:
                under_way.append((time.monotonic() + delay, packet))
        while under_way and under_way[0][0] <= time.monotonic():
            packet = under_way.popleft()[1]
            try:
                out.sendto(packet, (socket.inet_ntoa(packet[16:20]), 0))
            except OSError:
                # A line that is cut loses the packet.
                continue


main()
