"""Pods and LimitRanges as input of `lab why`."""


def make(kind, name="web", **fields):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}


def pod(*resources, **fields):
    containers = [{"name": f"c{index}", "resources": entry} for index, entry in enumerate(resources)]
    return make("Pod", spec={"containers": containers, **fields})


def limit_range(scope, **fields):
    return make("LimitRange", "bounds", spec={"limits": [{"type": scope, **fields}]})
