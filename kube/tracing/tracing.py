"""Wires up the tracer and the exporter for one cluster."""

import os

from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.metrics import Metrics
from kube.tracing.configuration import MILLION, build_always_sample_options, validate_options
from kube.tracing.environment import read_export_settings
from kube.tracing.exporter import SpanExporter
from kube.tracing.options import TracingOptions
from kube.tracing.receivers import create_span_receiver
from kube.tracing.tracer import SpanInheritingCauseFactory, SpanTracer


class ClusterTracing:
    """Sets up tracing for one cluster. The cluster must create all its ``Cause`` objects with the factory in
    the ``causes`` attribute.
    """

    def __init__(
        self, wanted: TracingOptions | str, clock: Clock, rng: SeededRandom, metrics: Metrics
    ) -> None:
        """If ``wanted`` is a string, it is the endpoint and every request is traced. Raises ConfigurationError."""
        options = build_always_sample_options(wanted) if isinstance(wanted, str) else wanted
        validate_options(options)
        settings = read_export_settings(os.environ)
        exporter = SpanExporter(
            create_span_receiver(options.endpoint, settings), metrics, settings.resource_attributes
        )
        self.causes = SpanInheritingCauseFactory(
            SpanTracer(options.sampling_rate_per_million / MILLION, exporter.add, clock, rng)
        )
        self.aclose = exporter.aclose
        exporter.start()
