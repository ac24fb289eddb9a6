"""Sends an ARP probe for an address on a bridge every 20 ms, until its input ends.

Prints for how many milliseconds two machines answered the same probes. Probes change nobody's table of neighbours.
"""

import select
import socket
import sys
import time

ARP = 0x0806
ROUND = 0.02

bridge, address = sys.argv[1], socket.inet_aton(sys.argv[2])
link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ARP))
link.bind((bridge, ARP))
own = link.getsockname()[4]
probe = b"\xff" * 6 + own + bytes([8, 6, 0, 1, 8, 0, 6, 4, 0, 1]) + own + bytes(10) + address
overlap = 0.0
while not select.select([sys.stdin], [], [], 0)[0]:
    begun, owners = time.monotonic(), set()
    link.send(probe)
    while select.select([link], [], [], max(0.0, begun + ROUND - time.monotonic()))[0]:
        frame = link.recv(128)
        if frame[:6] == own and frame[21] == 2 and frame[28:32] == address and frame[38:42] == bytes(4):
            owners.add(frame[22:28])
    if len(owners) > 1:
        overlap += time.monotonic() - begun
print(round(overlap * 1000))
