"""``kube shake``: runs an operator's test again and again, each time with one fault, and reports what ends differently.

``shaker`` has the steps in their order, and ``trial`` is one run. What plans, times and judges is in ``core``.
"""
