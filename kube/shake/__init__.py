"""``kube shake`` runs an operator's test repeatedly, injects one fault in each run, and reports runs that end
in a different state.

``shaker`` drives the overall process, ``workers`` hands trials to other processes, and ``trial`` executes one
run. Planning, timing and evaluation are in ``core``.
"""
