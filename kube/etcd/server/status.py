"""The status of failed calls: gRPC's codes with etcd's messages."""

from typing import Final

from kube.store.errors import StoreError, StoreErrorCode

DEADLINE_EXCEEDED: Final = "context deadline exceeded"


class RpcError(Exception):
    """A gRPC error status that has no corresponding StoreError."""

    def __init__(self, code: StoreErrorCode, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message


def to_grpc_status(error: StoreError | RpcError) -> tuple[StoreErrorCode, str]:
    """Returns the status code and message by which etcd clients recognize the error."""
    return error.code, error.message


def percent_encode(message: str) -> bytes:
    """Percent-encodes a message for the grpc-message trailer: percent signs and bytes outside of printable
    ASCII are escaped.
    """
    return b"".join(
        bytes((byte,)) if 0x20 <= byte <= 0x7E and byte != 0x25 else b"%%%02X" % byte
        for byte in message.encode()
    )
