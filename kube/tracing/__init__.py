"""OpenTelemetry tracing. Only ``options`` is imported unless tracing is enabled for a cluster.

Traces are propagated through ``Cause`` objects (``kube.base.cause``). Each write has a cause, which is passed
on to the write's watch event, and from there to every controller and kubelet that reacts to the event.
``tracer`` stores the span context in the cause, so the context never appears in API objects.
"""
