"""OpenTelemetry tracing. While tracing is off, only the ``options`` module is imported.

Each write carries a ``Cause`` object (``kube.base.cause``), which is passed on to the write's watch event,
and from there to every controller and kubelet that reacts to it. The span context travels in that object, so
it never appears in API objects.
"""
