"""Functions that read objects: readiness, requests, quality of service, taints.

Each module is named after the objects that it reads. For changing or checking objects, see ``defaults`` and
``validation``.
"""
