"""A thin uplink that all probers share."""

import contextlib
import socket
import threading
import time

BYTES_PER_SECOND = 24_000 // 8


def in_background(work, *arguments):
    def quietly():
        with contextlib.suppress(OSError):
            work(*arguments)

    threading.Thread(target=quietly, daemon=True).start()


def serve(host, ports):
    """Forwards slowly to each port from the port that is 1000 higher, until the test ends."""
    wire = threading.Lock()

    def copy(source, sink, is_upward):
        with source, sink:
            while data := source.recv(300):
                if is_upward:
                    with wire:
                        time.sleep(len(data) / BYTES_PER_SECOND)
                sink.sendall(data)

    def accept(listener, port):
        while True:
            prober, _ = listener.accept()
            member = socket.create_connection((host, port))
            in_background(copy, prober, member, True)
            in_background(copy, member, prober, False)

    for port in ports:
        in_background(accept, socket.create_server((host, port + 1000)), port)
