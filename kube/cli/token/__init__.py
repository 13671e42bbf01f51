"""The commands that create tokens: ``kube token`` for joining machines, and ``kube env`` for HTTP clients."""
