"""Makes each container behave like a process, by replacing parts of the standard library during a run.

``table`` lists every replacement, and ``install`` applies and undoes them. A replacement is called with the real
function and its arguments, and only in the simulation's own threads. ``loop`` and ``scheduler`` decide what runs next.
Nothing outside of this package replaces anything.
"""
