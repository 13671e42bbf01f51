"""kube-proxy: forwards connections from a Service's addresses to one of its endpoints.

``change_tracker`` combines each Service port with its endpoints into a ``VirtualServer``. A proxier then
forwards the traffic: ``nftables`` in the kernel, or ``userspace`` in this process. The actor is
``kube.actors.network.kube_proxy``.
"""
