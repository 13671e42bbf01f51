"""Custom resources in the API server: ``controller`` watches CRDs and writes their status, ``serving`` serves
the kinds they define, ``strategy`` prepares and validates custom objects, and ``conversion`` converts them to
the requested version.
"""
