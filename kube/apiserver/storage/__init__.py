"""The Kubernetes storage layer on top of ``kube.store.kv``. It stores objects as JSON and has a watch cache
per resource.

Resource-specific logic, such as strategies and admission, does not belong here.
"""
