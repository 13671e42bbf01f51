"""The ``RuntimeHelper`` subclasses for containers that need real files on disk: real containers, and
simulated containers that run a program on the host.
"""
