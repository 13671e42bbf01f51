"""Authentication: identifies the user of a request from its certificate or token.

Permissions are checked in `kube.apiserver.authorization`.
"""
