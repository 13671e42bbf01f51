"""Runs host programs for simulated pods whose image matches a configured rule.

``rules`` finds the program for an image, ``rewriting`` adapts a pod's arguments to the host, and ``runner``
starts and stops the programs. Pods can't add rules.
"""
