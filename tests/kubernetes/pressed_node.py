"""A fake 4 GB droplet whose kubelet counts page cache as used, and whose condition outlasts a shortage."""

import json
import math
from unittest.mock import Mock

from lab.core.formatting import MIB
from lab.experiment.schema import NAMESPACE, NODE
from lab.nodes import page_cache
from lab.nodes.host import Completed

CAPACITY_MIB = 4000
THRESHOLD_MIB = 2048


class PressedNode:
    def __init__(self, clock, *, used_mib=1200, cache_mib=0, transition_s=30, setting="evictionHard"):
        self.clock = clock
        self.used_mib = used_mib
        self.cache_mib = cache_mib
        self.transition_s = transition_s
        self.setting = setting
        self.drop_error = ""
        self.short_at_s = -math.inf
        self.node = Mock(host=self, provider="digitalocean", facts={"memory_mib": "4096"})

    @property
    def available_mib(self):
        return CAPACITY_MIB - self.used_mib - self.cache_mib

    @property
    def has_pressure(self):
        if self.available_mib < THRESHOLD_MIB:
            self.short_at_s = self.clock.now
        return self.clock.now - self.short_at_s < self.transition_s

    def describe_node(self):
        conditions = [{"type": "Ready", "status": "True"}, {"type": "MemoryPressure", "status": str(self.has_pressure)}]
        return {"kind": "Node", "metadata": {"name": NODE}, "spec": {}, "status": {"conditions": conditions}}

    def list_objects(self, *args):
        items = [self.describe_node()]
        for namespace in (NAMESPACE, "kube-system"):
            items.append({"kind": "ServiceAccount", "metadata": {"name": "default", "namespace": namespace}})
        return {"items": items}

    def describe_memory(self):
        used_mib = CAPACITY_MIB - self.available_mib
        memory = {"time": "T", "availableBytes": self.available_mib * MIB, "workingSetBytes": used_mib * MIB}
        return json.dumps({"node": {"memory": memory}})

    def run(self, command):
        last = command.argv[-1]
        output = "active"
        if last == page_cache.DROP and self.drop_error:
            return Completed(exit_status=1, stdout="", stderr=self.drop_error, seconds=0)
        if last == page_cache.DROP:
            self.cache_mib = 0
        elif "stats/summary" in last:
            output = self.describe_memory()
        elif last.endswith("configz"):
            output = json.dumps({"kubeletconfig": {self.setting: {"memory.available": f"{THRESHOLD_MIB}Mi"}}})
        return Completed(exit_status=0, stdout=output, stderr="", seconds=0)
