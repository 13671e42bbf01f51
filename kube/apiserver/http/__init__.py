"""The HTTP server: connections, requests, answers and streams. `kube.apiserver.endpoints` interprets the requests."""
