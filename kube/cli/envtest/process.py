"""What the programs ``kube-apiserver`` and ``kind`` run in their process: a cluster until SIGTERM."""

import asyncio
import gc
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Any

from kube.actors.cluster.cluster import Cluster
from kube.apiserver.http.tls import server_context
from kube.apiserver.pki import CertificateAuthority, KeyPair
from kube.apiserver.server import ListenError
from kube.base.chance import Chance
from kube.base.clock import SystemClock
from kube.base.wire.pem import PEMError
from kube.cli.errors import CommandError
from kube.cli.runner import at_signals, until
from kube.cli.up.process import GC_THRESHOLDS
from kube.cri.interface import RuntimeServiceError, RuntimeUnavailableError


def serving_certificate(folder: Path, host: str) -> tuple[bytes, bytes]:
    """The certificate and the key in ``--cert-dir``. As upstream, it makes them if both are missing. Raises CommandError."""
    certificate, key = folder / "apiserver.crt", folder / "apiserver.key"
    try:
        if not certificate.exists() and not key.exists():
            now = SystemClock().now()
            authority = CertificateAuthority.create(now, Chance.system())
            made = authority.server(now, (host,))
            folder.mkdir(parents=True, exist_ok=True)
            KeyPair(made.certificate + authority.certificate, made.key).write(folder, "apiserver")
        pair = KeyPair(certificate.read_bytes(), key.read_bytes())
        server_context(pair, b"")  # to name the flag if they are damaged
    except (OSError, PEMError) as error:
        raise CommandError(f"--cert-dir {folder}: {error}") from None
    return pair.certificate, pair.key


async def serve(
    settings: dict[str, Any], when_ready: Callable[[Cluster], AbstractContextManager[object]] = nullcontext
) -> None:
    """``settings`` are the arguments of ``Cluster``, which runs in the context of ``when_ready``. Raises CommandError."""
    stopped = asyncio.Event()
    at_signals(stopped.set)
    try:
        cluster = Cluster(**settings)
    except ValueError as error:
        raise CommandError(str(error)) from None
    try:
        if await until(stopped, cluster.start()):
            gc.freeze()
            gc.set_threshold(*GC_THRESHOLDS)
            gc.enable()
            with when_ready(cluster):
                await until(stopped, cluster.wait())
    except (ListenError, TimeoutError, RuntimeServiceError, RuntimeUnavailableError) as error:
        raise CommandError(str(error)) from None
    finally:
        await cluster.stop()
