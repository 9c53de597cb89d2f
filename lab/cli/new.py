"""`lab new`: create a minimal experiment."""

import os
import shlex
from pathlib import Path
from typing import Annotated

import typer

from lab.core.model import UsageError
from lab.terminal import console

NEW_CLAIMS = """\
# Which QoS class does my pod get?

```yaml
id: web-is-burstable
stage: class
title: A pod with requests and no equal limits is Burstable
when: "True"
predict: pods['web'].status_class == 'Burstable'
falsify: pods['web'].status_class != 'Burstable'
headline: The pod is Burstable on Kubernetes {versions}
```

```yaml
id: resize-in-place
stage: steps
title: A higher CPU limit reaches the kernel without a restart
when: minor >= 33
predict: steps.grow.pods.resized.containers.main.cpu_max == '100000 100000' and steps.grow.pods.resized.restarts == 0
falsify: steps.grow.pods.resized.containers.main.cpu_max != '100000 100000' or steps.grow.pods.resized.restarts > 0
```

```yaml
id: stays-ready
stage: steps
title: The pod stays ready while it is resized
when: minor >= 33
predict: "'no longer ready' not in steps.grow.pods.resized.events"
falsify: "'no longer ready' in steps.grow.pods.resized.events"
```

<!-- The heading of this file is the title of the reports. The optional `headline` is their answer, if the claim holds.

With `stage: kernel`, a claim can also use pods['web'].pod.cpu_weight, .pod.memory_max,
.containers['app'].cpu_max and .oom_score_adj. `lab why` computes them.
The last two claims are about the steps in manifests/cases.toml. If you need no steps, delete them and that file.
See docs/reference/experiments.md and docs/reference/steps.md for other names. -->
"""
NEW_ATTRIBUTES = """\
# Stored results are checksummed: Git on Windows must not convert their line endings.
results/** -text
"""
NEW_POD = """\
apiVersion: v1
kind: Pod
metadata:
  name: web
spec:
  containers:
    - name: app
      image: any
      resources:
        requests: {cpu: 100m, memory: 64Mi}
        limits: {cpu: 500m, memory: 128Mi}
"""
NEW_STEPS = """\
# Steps change pods or the node over time. They can also apply the pods of manifests, such as "web".
# Other actions: delete, exec, patch, press, restart, upgrade, wait. See docs/reference/steps.md.

[cases.resized]
requests = { cpu = "100m" }
limits = { cpu = "500m" }

[[steps]]
name = "start"
apply = "resized"

[[steps]]
name = "grow"
resize = { pod = "resized", limits = { cpu = "1" } }
"""
NEW_FILES = {
    "CLAIM.md": NEW_CLAIMS,
    "manifests/web.yaml": NEW_POD,
    "manifests/cases.toml": NEW_STEPS,
    ".gitattributes": NEW_ATTRIBUTES,
}


def new(folder: Annotated[Path, typer.Argument(help="A new folder, or one without an experiment.")]) -> None:
    """Create an experiment with a pod, two steps and three claims, ready to run."""
    for path in (folder / "CLAIM.md", folder / "manifests"):
        if os.path.lexists(path):
            raise UsageError(f"{path} already exists: name a new folder")
    try:
        (folder / "manifests").mkdir(parents=True)
    except OSError as error:
        raise UsageError(f"cannot create an experiment in {folder}: {error.strerror}; name another folder") from None
    for name, text in NEW_FILES.items():
        try:
            with (folder / name).open("x", encoding="utf-8", newline="\n") as file:
                file.write(text)
        except FileExistsError:
            console.show_line(f"{folder / name} already exists and was not changed. Add these lines to it:\n{text}")
    console.show(f"Created three claims in {folder}/CLAIM.md, and a pod and two steps in {folder}/manifests/.")
    command = shlex.join(["lab", "run", str(folder), "--quick", "--versions", "1.36,1.37"])
    console.show(f"Try it: {command}. Commit CLAIM.md before a full run.")
