"""The disruption controller, which computes how many pods each PodDisruptionBudget allows to be evicted.
``scale`` finds the expected pod count, ``budget`` computes the status, and ``controller`` performs the
writes.
"""
