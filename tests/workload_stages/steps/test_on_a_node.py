"""Steps with real images on a real node, where exec needs the API server's connection to the kubelet."""

import subprocess

import pytest

from tests.conftest import NEWEST

POD = """
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  terminationGracePeriodSeconds: 60
  containers:
    - name: app
      image: lab.local/busybox:1
      command: [sh, -c, "trap 'echo signal=TERM; exit 0' TERM; while :; do sleep 1; done"]
      resources: {requests: {cpu: 100m}, limits: {cpu: 1, memory: 64Mi}}
      readinessProbe: {exec: {command: [cat, /tmp/ready]}, periodSeconds: 2, timeoutSeconds: 30}
      envFrom: [{secretRef: {name: db}}]
---
apiVersion: v1
kind: Secret
metadata: {name: db}
stringData: {PASSWORD: correct-horse-battery}
"""
CASES = """
node.real_images = true
steps = [
  { name = "start", apply = "web", until = "pod web started" },
  { name = "ready", exec = { pod = "web", command = "touch /tmp/ready; echo done; exit 3" }, until = "pod web Ready" },
  { name = "grow", resize = { pod = "web", limits = { cpu = "1500m", memory = "128Mi" } } },
  { name = "print", exec = { pod = "web", command = "echo $PASSWORD" } },
  { name = "escape", exec = { pod = "web", command = "nc -w 20 10.0.2.15 22 </dev/null" } },
  { name = "stop", delete = "web" },
]
"""
CLAIM = """
```yaml
id: as-written
stage: steps
title: The pod keeps its probe and its signal handler
when: "True"
predict: >-
  steps.ready.became_ready == ['web']
  and steps.ready.exit_code == 3 and steps.ready.output == 'done' and steps.ready.error_output == ''
  and steps.stop.pods.web.containers.app.log.signal == 'TERM'
falsify: not steps.ready.pods.web.ready
```

```yaml
id: resized
stage: steps
title: New limits reach the kernel without a restart
when: "True"
predict: >-
  steps.ready.pods.web.containers.app.cpu_max == '100000 100000'
  and steps.grow.pods.web.containers.app.cpu_max == '150000 100000'
  and steps.grow.pods.web.containers.app.memory_max == '128Mi' and steps.grow.pods.web.restarts == 0
falsify: steps.grow.pods.web.restarts > 0
```

```yaml
id: isolated
stage: steps
title: The pod cannot reach the SSH server of its node
when: "True"
predict: steps.escape.exit_code == 1 and 'refused' in steps.escape.error_output
falsify: "'SSH' in steps.escape.output"
```
"""


@pytest.mark.exhaustive
def test_a_pod_runs_as_written_and_a_command_and_a_resize_change_it(engine, tmp_path, artifacts, cache, monkeypatch):
    monkeypatch.setenv("LAB_CACHE", str(cache))
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests/web.yaml").write_text(POD)
    (tmp_path / "manifests/cases.toml").write_text(CASES)
    (tmp_path / "CLAIM.md").write_text(CLAIM)
    flags = ["--versions", NEWEST, "--provider=local", "--quick", f"--artifacts={artifacts}"]

    argv = [*engine.lab, "run", str(tmp_path), *flags]
    result = subprocess.run(argv, capture_output=True, text=True, timeout=600 * engine.slowdown)

    assert "3 claims: 3 held" in result.stdout, result.stdout + result.stderr[-3000:]
    stored = "".join(path.read_text() for path in (tmp_path / "results").rglob("*") if path.is_file())
    assert "***[db/PASSWORD]***" in stored
    assert "correct-horse-battery" not in stored + result.stdout + result.stderr
