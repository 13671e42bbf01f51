"""The audit log records who made each request and its outcome. A policy selects the requests and the level of
detail.
"""
