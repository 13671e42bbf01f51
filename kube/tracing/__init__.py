"""OpenTelemetry tracing. While tracing is off, only the ``options`` module is imported.

The span context travels in ``Cause`` objects (``kube.base.cause``), never in API objects. A ``Cause`` passes
from a write to its watch event, and on to the controllers and kubelets that react.
"""
