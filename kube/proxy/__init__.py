"""kube-proxy: forwards connections from a Service's addresses to one of its endpoints.

``change_tracker`` turns Services and EndpointSlices into virtual servers. A proxier applies them:
``nftables`` in the kernel, ``userspace`` in this process. The actor is ``kube.actors.network.kube_proxy``.
"""
