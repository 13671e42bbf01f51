"""OpenTelemetry tracing. Only ``options`` is imported unless tracing is enabled for a cluster.

Traces follow causes (``kube.base.cause``): a write is stored with its cause, which is passed on to its watch
event and to the work of every controller and kubelet that receives the event. ``tracer`` stores the span
context in the cause, so it never appears in user-visible objects.
"""
