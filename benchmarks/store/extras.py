"""Checks for the packages of etcd's gRPC API. They are imported lazily, so that `--help` works without them."""

from importlib import import_module

from benchmarks.harness import BenchmarkError


def require_extras() -> None:
    try:
        for name in ("hpack", "google.protobuf"):
            import_module(name)
    except ImportError:
        raise BenchmarkError(
            "this benchmark speaks etcd's gRPC API, which needs: pip install hpack protobuf"
        ) from None
