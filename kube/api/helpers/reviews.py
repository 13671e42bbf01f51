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
"""The (group, plural) of each review resource. Admission policies, and since 1.37 webhooks, skip these
resources, so that a broken webhook or policy can't block authentication or authorization.
"""
