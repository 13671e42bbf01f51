"""The API server's outgoing HTTPS requests to webhooks, extension API servers and identity providers.

``client`` sends the requests, and ``services`` resolves a Service to an address. Callers build the request
bodies.
"""
