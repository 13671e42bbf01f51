"""The load generator's HTTP client, which does far less work for a request than ``kube.client``."""
