import pytest

from lab.rules.qos import classify
from tests.helpers.pod_shapes import BEHAVIOURS, BY_HAND, SHAPES


@pytest.mark.parametrize("shape", SHAPES, ids=lambda shape: shape.name)
def test_class_of_each_shape(shape):
    expected = BY_HAND[shape.name]
    assert tuple(classify(shape.spec, behaviour, shape.limit_ranges) for behaviour in BEHAVIOURS) == expected
