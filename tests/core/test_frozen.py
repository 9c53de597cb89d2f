"""The oracle of the lab's decorator is a frozen dataclass with the same fields."""

import copy
import dataclasses

from hypothesis import given
from hypothesis import strategies as st

from lab.core.frozen import frozen


def define(decorator):
    class Pod:
        name: object
        restarts: object = 0
        note: object = dataclasses.field(default=0, compare=False)
        log: object = dataclasses.field(default=0, repr=False)

    pod = decorator(Pod)
    return pod, decorator(type("StaticPod", (pod,), {}))


OURS = define(frozen())
STANDARD = define(dataclasses.dataclass(frozen=True, slots=True))
OBJECTS = st.tuples(st.integers(0, 1), st.lists(st.sampled_from([0, 1, 1.0, None]), min_size=1, max_size=4))


def observe(classes, descriptions):
    first, second = (classes[index](*values) for index, values in descriptions)
    return first == second, len({first, second}), repr(first), copy.deepcopy(first) == first, first == (0, 0, 0)


@given(st.tuples(OBJECTS, OBJECTS))
def test_objects_compare_hash_and_print_as_those_of_a_frozen_dataclass(descriptions):
    assert observe(OURS, descriptions) == observe(STANDARD, descriptions)
