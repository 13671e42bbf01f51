"""The kubelet endpoints that the API server calls: logs, exec and port forwarding."""
