"""Reads and validates kube-apiserver's TracingConfiguration.

The semantics follow k8s.io/component-base/tracing/api/v1. Upstream accepts only gRPC endpoints; this module
also accepts OTLP/HTTP URLs.
"""

from collections.abc import Iterator
from importlib.util import find_spec
from typing import Final
from urllib.parse import urlsplit

from msgspec import Struct

from kube.apimachinery.config_files import ConfigFile, ConfigurationError
from kube.apimachinery.field import FieldError, Path, aggregate_error_messages, invalid
from kube.base.extras import build_pip_install_command
from kube.tracing.options import TracingOptions

MILLION: Final = 1_000_000
_KIND: Final = "TracingConfiguration"
_VERSIONS: Final = tuple(f"apiserver.config.k8s.io/{version}" for version in ("v1", "v1beta1", "v1alpha1"))
_SCHEMES: Final = ("dns", "unix", "unix-abstract", "http", "https")
_DEFAULTS: Final = TracingOptions()


class _TracingConfiguration(Struct, rename="camel"):
    api_version: str = ""
    kind: str = ""
    endpoint: str = _DEFAULTS.endpoint
    sampling_rate_per_million: int = _DEFAULTS.sampling_rate_per_million


def read(data: bytes, source: str = "") -> TracingOptions:
    """Parses a YAML or JSON configuration. Raises ConfigurationError if it is invalid."""
    file = ConfigFile(data, source)
    found = file.decode_versioned_config(_TracingConfiguration, _KIND, _VERSIONS)
    options = TracingOptions(
        endpoint=found.endpoint, sampling_rate_per_million=found.sampling_rate_per_million
    )
    file.raise_for_errors(_validate_tracing_options(options))
    validate_options(options)
    return options


def build_always_sample_options(endpoint: str) -> TracingOptions:
    """Returns options that trace every request. Raises ConfigurationError if the endpoint is invalid."""
    options = TracingOptions(endpoint=endpoint, sampling_rate_per_million=MILLION)
    validate_options(options)
    return options


def validate_options(options: TracingOptions) -> None:
    """Raises ConfigurationError if the options are invalid or the endpoint needs a package that is not installed."""
    if errors := _validate_tracing_options(options):
        raise ConfigurationError(aggregate_error_messages(errors))
    if not is_http_endpoint(options.endpoint) and find_spec("grpc") is None:
        raise ConfigurationError(
            f"{options.endpoint} is an endpoint for gRPC, which needs a package: {build_pip_install_command('grpcio')} "
            "(the URL of an endpoint for HTTP begins with http://)"
        )


def is_http_endpoint(endpoint: str) -> bool:
    return endpoint.startswith(("http://", "https://"))


def _validate_tracing_options(options: TracingOptions) -> list[FieldError]:
    return [*_sampling_rate_errors(options.sampling_rate_per_million), *_endpoint_errors(options.endpoint)]


def _sampling_rate_errors(rate: int) -> Iterator[FieldError]:
    path = Path("samplingRatePerMillion")
    if rate < 0:
        yield invalid(path, rate, "sampling rate must be positive")
    if rate > MILLION:
        yield invalid(path, rate, "sampling rate per million must be less than or equal to one million")


def _endpoint_errors(endpoint: str) -> Iterator[FieldError]:
    path = Path("endpoint")
    try:
        url = urlsplit(endpoint if "//" in endpoint else f"dns://{endpoint}")
        _ = url.port  # raises ValueError if the port is not a number
    except ValueError as error:
        yield invalid(path, endpoint, str(error))
        return
    if url.scheme not in _SCHEMES:
        known = f"{', '.join(_SCHEMES[:-1])}, or {_SCHEMES[-1]}"
        yield invalid(path, endpoint, f"unsupported scheme: {url.scheme}.  Options are none, {known}.")
    elif url.scheme in ("http", "https") and not url.hostname:
        yield invalid(path, endpoint, "the URL has no host")
