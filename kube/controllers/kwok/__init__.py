"""Support for the annotations and Stage objects of KWOK (kubernetes-sigs/kwok), which simulate nodes, pods
and other objects.

``controller`` watches the objects, ``lifecycle`` selects their next Stage, and ``go_template`` renders the
Stages' templates.
"""
