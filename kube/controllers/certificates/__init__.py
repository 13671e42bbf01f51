"""The CertificateSigningRequest controllers, which approve kubelet requests, sign approved requests and
delete old ones.
"""
