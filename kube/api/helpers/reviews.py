"""The review resources, which clients use for authentication and authorization checks."""

from typing import Final

REVIEWS: Final = frozenset(
    (
        ("authentication.k8s.io", "selfsubjectreviews"),
        ("authentication.k8s.io", "tokenreviews"),
        ("authorization.k8s.io", "localsubjectaccessreviews"),
        ("authorization.k8s.io", "selfsubjectaccessreviews"),
        ("authorization.k8s.io", "selfsubjectrulesreviews"),
        ("authorization.k8s.io", "subjectaccessreviews"),
    )
)
"""The (group, plural) of each review resource. Webhooks and policies skip them, so that a broken one can't
block authentication or authorization.
"""
