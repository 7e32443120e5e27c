"""Ports on loopback for the servers that a test starts."""

import socket
import threading

_given: set[int] = set()
_lock = threading.Lock()


def free_port() -> int:
    """Returns a port that is free now, and never the same one twice."""
    with _lock:
        while True:
            with socket.create_server(("127.0.0.1", 0)) as listener:
                port = listener.getsockname()[1]
            if port not in _given:
                _given.add(port)
                return port


def free_address() -> str:
    return f"127.0.0.1:{free_port()}"


def is_listening(port: int) -> bool:
    with socket.socket() as client:
        client.settimeout(1)
        return client.connect_ex(("127.0.0.1", port)) == 0
