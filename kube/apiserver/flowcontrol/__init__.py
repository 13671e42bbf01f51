"""API Priority and Fairness: decides which requests run first when the server is overloaded.

A FlowSchema assigns each request to a priority level, which has a share of the server's seats. Source of the
semantics: KEP-1040 and k8s.io/apiserver/pkg/util/flowcontrol. Upstream lends unused seats for ten seconds at
a time; here a level borrows a seat whenever it needs one.
"""
