"""Signs and verifies with py-lean-pq. Each line of the input is a request, and gets one line as its answer.

    verify KEY MESSAGE SIGNATURE    answers 01 if the signature is valid, and 00 if not
    sign SEED LEAF MESSAGE          answers KEY SIGNATURE NANOSECONDS

All fields are hexadecimal, and numbers are little-endian. The time is the processor time of the signing alone.
"""

import functools
import sys
import time

import py_lean_pq


@functools.cache
def secret_key(seed: bytes) -> py_lean_pq.XmssSecretKey:
    return py_lean_pq.XmssSecretKey.from_seed(seed)


def sign(seed: bytes, leaf: bytes, message: bytes) -> list[bytes]:
    key = secret_key(seed)
    index = int.from_bytes(leaf, "little")
    key.prepare(index)
    start = time.process_time_ns()
    signature = key.sign(message, index)
    nanoseconds = time.process_time_ns() - start
    return [key.public_key, signature, nanoseconds.to_bytes(8, "little")]


def verify(key: bytes, message: bytes, signature: bytes) -> list[bytes]:
    try:
        py_lean_pq.xmss_verify(key, message, signature)
    except py_lean_pq.LeanPqError:
        return [b"\x00"]
    return [b"\x01"]


def main() -> None:
    for line in sys.stdin:
        request, *fields = line.split()
        handler = {"sign": sign, "verify": verify}[request]
        answer = handler(*(bytes.fromhex(field) for field in fields))
        print(" ".join(field.hex() for field in answer), flush=True)


if __name__ == "__main__":
    main()
