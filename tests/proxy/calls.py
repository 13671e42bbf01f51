import gc
import sys


def count_calls(function, *arguments):
    events = []
    gc.disable()  # finalizers would count too
    sys.setprofile(lambda _frame, event, _: events.append(event))
    try:
        function(*arguments)
    finally:
        sys.setprofile(None)
        gc.enable()
    return events.count("call") + events.count("c_call")
