"""The HTTP server: connections, requests, responses and streams. Requests are interpreted by
`kube.apiserver.endpoints`.
"""
