"""The guard of an existing cluster, for ``pytest --kube-kubeconfig`` and for the operator of ``kube bench run``.

The code under test reaches the cluster through a local proxy. Afterwards, its objects are gone, and all others are as
their owners left them. "The test" stands for a benchmark's run too. The guard keeps four rules:

1. Without evidence, an object is someone else's. ``journal`` alone decides what belongs to the test, and it goes by
   UIDs, because a name can be reused.
2. A write to someone else's object is sent only if it can be undone (``recorder``, ``hazards``).
3. A write enters the journal before it is sent, and stays there until it is undone (``changes``, ``creations``,
   ``guard``). What can't be undone is reported by name.
4. The cleanup asks Kubernetes to delete, and waits. It forces only what can't finish by itself (``cleanup``, ``removal``).

``proxy`` serves the clients and logs their requests. It runs with the cleanup in a process of its own (``process``),
which outlives a killed pytest. ``handle`` starts that process and talks to it.

``objects``, ``journal``, ``changes``, ``creations``, ``hazards`` and ``removal`` do no I/O.
"""
