"""Puts the parts together for one cluster."""

import os

from kube.base.chance import Chance
from kube.base.clock import Clock
from kube.base.metrics import Metrics
from kube.tracing.configuration import MILLION, check, of_all_requests
from kube.tracing.environment import export_settings
from kube.tracing.exporter import Exporter
from kube.tracing.options import TracingOptions
from kube.tracing.receivers import receiver
from kube.tracing.tracer import SpanTracer, TracedCauses


class Tracing:
    """``causes`` are those of the traced cluster."""

    def __init__(self, wanted: TracingOptions | str, clock: Clock, chance: Chance, metrics: Metrics) -> None:
        """A string is the endpoint for traces of all requests. Raises ConfigurationError."""
        options = of_all_requests(wanted) if isinstance(wanted, str) else wanted
        check(options)
        settings = export_settings(os.environ)
        exporter = Exporter(receiver(options.endpoint, settings), metrics, settings.resource_attributes)
        self.causes = TracedCauses(
            SpanTracer(options.sampling_rate_per_million / MILLION, exporter.add, clock, chance)
        )
        self.aclose = exporter.aclose
        exporter.start()
