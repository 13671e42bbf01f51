"""OpenTelemetry tracing. While tracing is off, only the ``options`` module is imported.

The span context is never stored in API objects. It travels in memory, in a ``kube.base.cause.Cause``:

    write -> watch event -> the controllers and kubelets that react
"""
