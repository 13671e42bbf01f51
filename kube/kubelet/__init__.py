"""The kubelet's logic. Its actor is in ``kube.actors.node``, and container runtimes are in ``kube.cri``.

Each package imports only from packages later in this list: ``server``, ``stats``, ``runtimes``, ``pods``,
``node``, ``volumes``, ``containers``, ``objects``. Start reading at ``pods.worker``.
"""
