"""The kind-independent building blocks of API objects: meta types, scalars, selectors, errors, serialization
and patches.

Everything here is pure. The kinds themselves live in `kube.api`.
"""
