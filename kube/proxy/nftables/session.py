"""A helper process that runs nftables scripts in a node's network namespace. It exits when its standard input
is closed.

Calling libnftables is about twenty times as fast as running ``nft`` for each change, because the library
caches the kernel's state. The calling process must run in the node's network namespace, because the library
opens its own netlink socket.

Each message is a four-byte big-endian length followed by that many bytes. The response to a script is an
error message, which is empty if the kernel accepted the whole script.
"""

import ctypes
import struct
import sys
from typing import BinaryIO, Final

LIBRARY: Final = "libnftables.so.1"


class Libnftables:
    """A ctypes wrapper for libnftables. Raises OSError if the library is not installed."""

    def __init__(self) -> None:
        library = ctypes.CDLL(LIBRARY)
        library.nft_ctx_new.restype = ctypes.c_void_p
        context = library.nft_ctx_new(0)
        if not context:
            raise OSError("libnftables can't reach the kernel")
        self._context = ctypes.c_void_p(context)
        self._run = library.nft_run_cmd_from_buffer
        self._error = library.nft_ctx_get_error_buffer
        self._error.restype = ctypes.c_char_p
        library.nft_ctx_buffer_error(self._context)

    def run(self, script: bytes) -> bytes:
        failed = self._run(self._context, script)
        message: bytes = self._error(self._context)
        return (message or b"unknown error") if failed else b""


def main(requests: BinaryIO, responses: BinaryIO) -> None:
    try:
        nftables = Libnftables()
    except OSError as error:
        sys.exit(str(error))
    while len(header := requests.read(4)) == 4:
        script = requests.read(struct.unpack("!I", header)[0])
        message = nftables.run(script)
        responses.write(struct.pack("!I", len(message)) + message)
        responses.flush()


if __name__ == "__main__":
    main(sys.stdin.buffer, sys.stdout.buffer)
