"""The flags of kube-apiserver, in all emulated versions, that this API server does not implement.

Each flag has one supported value, such as ``--storage-backend=etcd3``. Any other value causes a warning or an
error.
"""

import re
from collections.abc import Callable
from typing import Any, Final, cast

import click

from kube.cli.envtest import pflag
from kube.cli.errors import warn
lazy from kube.apimachinery.time import duration_seconds

_IGNORED_FLAGS_BY_REASON: Final = frozendict(
    {
        "the address of --bind-address is advertised": "advertise-address= external-hostname=",
        "the Service kubernetes always leads to this server": "endpoint-reconciler-type=lease apiserver-count=1",
        "each audit event is written immediately": """audit-log-mode=blocking audit-log-batch-buffer-size=10000
        audit-log-batch-max-size=400 audit-log-batch-max-wait=0s audit-log-batch-throttle-burst=0
        audit-log-batch-throttle-enable=false audit-log-batch-throttle-qps=0.0""",
        "old audit logs stay as they are": "audit-log-compress=false",
        "audit events are not truncated": """audit-log-truncate-max-batch-size=10485760 audit-log-truncate-max-event-size=102400
        audit-webhook-truncate-max-batch-size=10485760 audit-webhook-truncate-max-event-size=102400""",
        "batches of up to 400 audit events are sent one after the other": """audit-webhook-batch-buffer-size=10000
        audit-webhook-batch-max-size=400 audit-webhook-batch-throttle-burst=15 audit-webhook-batch-throttle-enable=true
        audit-webhook-batch-throttle-qps=10.0""",
        "the first retry comes after 10 s": "audit-webhook-initial-backoff=10s audit-webhook-batch-initial-backoff=10s",
        "the store is in this process": """etcd-cafile= etcd-certfile= etcd-keyfile= etcd-servers-overrides=
        etcd-compaction-interval=5m etcd-count-metric-poll-period=1m etcd-db-metric-poll-interval=30s
        etcd-healthcheck-timeout=2s etcd-readycheck-timeout=2s lease-reuse-duration-seconds=60
        storage-initialization-timeout=1m""",
        "objects are stored as JSON": "storage-media-type=application/json",
        "each resource has a watch cache that grows as needed": "watch-cache=true watch-cache-sizes= default-watch-cache-size=100",
        "one worker deletes a collection": "delete-collection-workers=1",
        "Services are always reached at their endpoints": "enable-aggregator-routing=true",
        "the redirects of extension servers are passed on": "aggregator-reject-forwarding-redirect=false",
        "there is no other server for a client to move to": "goaway-chance=0.0",
        "the port is always opened with SO_REUSEADDR alone": "permit-address-sharing=true permit-port-sharing=false",
        "the server stops immediately": """shutdown-delay-duration=0s shutdown-send-retry-after=false
        shutdown-watch-termination-grace-period=0s""",
        "/livez has no grace period": "livez-grace-period=0s",
        "there is no Go profiler": "profiling=false contention-profiling=false debug-socket-path=",
        "there is no /logs": "enable-logs-handler=false",
        "the kubelets run in this process": """kubelet-certificate-authority= kubelet-client-certificate= kubelet-client-key=
        kubelet-preferred-address-types= kubelet-timeout=5s kubelet-port=10250 kubelet-read-only-port=10255""",
        "this server has no peers": "peer-advertise-ip= peer-advertise-port= peer-ca-file=",
        "there is no coordinated leader election": """coordinated-leadership-lease-duration=15s
        coordinated-leadership-renew-deadline=10s coordinated-leadership-retry-period=2s""",
        "the metrics are always the same": """allow-metric-labels= allow-metric-labels-manifest= disabled-metrics=
        show-hidden-metrics-for-version=""",
        "the log is unbuffered text, and -v sets its level": """logging-format=text vmodule= log-flush-frequency=5s
        log-json-info-buffer-size= log-json-split-stream=false log-text-info-buffer-size= log-text-split-stream=false""",
    }
)
_FIXED_VALUE_FLAGS: Final = """
    admission-control= admission-control-config-file= allow-privileged=true
    audit-log-format=json audit-log-truncate-enabled=false audit-log-version=audit.k8s.io/v1 audit-webhook-mode=batch
    audit-webhook-truncate-enabled=false audit-webhook-version=audit.k8s.io/v1 authorization-policy-file=
    default-not-ready-toleration-seconds=300 default-unreachable-toleration-seconds=300
    egress-selector-config-file= emulation-forward-compatible=false enable-bootstrap-token-auth=true
    enable-garbage-collector=true encryption-provider-config-automatic-reload=false kubernetes-service-node-port=0
    max-connection-bytes-per-sec=0 min-compatibility-version= runtime-config-emulation-forward-compatible=false
    service-account-extend-token-expiration=true service-account-lookup=true
    service-account-signing-endpoint= storage-backend=etcd3 tls-cipher-suites=
    tls-curve-preferences= tls-min-version=VersionTLS12 tls-sni-cert-key=
"""
"""Flags that accept only the value listed here. A different value would change what clients see."""

FLAGS: Final = {
    name: (value, why)
    for why, flags in (*_IGNORED_FLAGS_BY_REASON.items(), ("", _FIXED_VALUE_FLAGS))
    for name, _, value in (each.partition("=") for each in flags.split())
}
"""Maps each flag to (supported value, warning for other values). An empty warning makes other values an
error.
"""


def is_boolean_flag(name: str) -> bool:
    return FLAGS[name][0] in ("true", "false")


def check_unsupported_flag(name: str, text: str) -> None:
    """Checks a kube-apiserver flag that this server does not implement. If the value asks for behavior that
    this server lacks, warns or raises UsageError.
    """
    value, why = FLAGS[name]
    kind = _infer_value_parser(value)
    if pflag.convert_flag_value(name, text, kind) == kind(value):
        return
    if why:
        warn([f"--{name} has no effect: {why}"])
        return
    problem = f"can only be {value}" if value else "is not supported"
    raise click.UsageError(
        f"--{name} {problem} here: leave it out, or run this suite with the real kube-apiserver"
    )


def _infer_value_parser(value: str) -> Callable[[str], Any]:
    if re.fullmatch(r"\d+[sm]", value):
        return cast("Callable[[str], Any]", duration_seconds)
    types: dict[str, Callable[[str], Any]] = {
        "true|false": pflag.parse_bool,
        r"\d+": pflag.parse_int,
        r"\d+\.\d+": pflag.parse_float,
    }
    return next((kind for pattern, kind in types.items() if re.fullmatch(pattern, value)), str)
