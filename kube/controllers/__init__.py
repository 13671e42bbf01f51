"""The controllers, each in a module or package named as in Kubernetes. Their only I/O is through the client
they are given. ``kube.actors`` runs them with informers, work queues and retries.

To add a controller, create a module with a class that implements ``framework.interface.ManagedController``, and
register it in ``initializers.py``. Irregular upstream names go in ``names.py``.
"""
