"""OpenTelemetry tracing. While tracing is off, only the ``options`` module is imported.

The span context is never stored in API objects. It travels in an in-memory ``Cause`` object
(``kube.base.cause``), from a write to its watch event and on to the controllers and kubelets that react.
"""
