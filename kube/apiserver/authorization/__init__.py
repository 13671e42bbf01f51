"""Authorization: decides whether a user may make a request. RBAC is one of the authorizers.

Decisions are made from in-memory state. If a webhook must be called first, the caller awaits it and then
retries. The user comes from `kube.apiserver.authentication`. Rules about the content of objects are in
`kube.apiserver.admission`.
"""
