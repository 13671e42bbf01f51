"""Options that work alone can fail together, so a contract tries all pairs."""

from itertools import combinations, product


def cases(options):
    """No option, each value of each option, and each pair of values of two options. The keys are their descriptions."""
    return {
        tuple(zip(names, indexes, strict=True)): {
            name: options[name][index] for name, index in zip(names, indexes, strict=True)
        }
        for size in (0, 1, 2)
        for names in combinations(options, size)
        for indexes in product(*(range(len(options[name])) for name in names))
    }
