"""`lab why --details` says where a value of the pod's cgroup comes from."""

import json

import pytest

from lab.cli.main import main


def limit(name, mib, **fields):
    return {"name": name, "image": "any", "resources": {"limits": {"memory": f"{mib}Mi", "cpu": f"{mib}m"}}, **fields}


PROXY = limit("proxy", 100, restartPolicy="Always")


@pytest.mark.parametrize(
    ("init", "expected"),
    [
        ([limit("copy", 700)], "the limit of init container copy: 700Mi"),
        ([limit("copy", 700)], "the request of init container copy"),
        ([PROXY, limit("copy", 700)], "init container copy plus earlier sidecars: 800Mi"),
        ([limit("copy", 250), PROXY], "sum of container limits: 300Mi"),
        ([limit("copy", 200)], "sum of container limits: 200Mi"),
    ],
)
def test_an_init_container_is_named_only_if_it_decides(tmp_path, capfd, init, expected):
    spec = {"initContainers": init, "containers": [limit("app", 200)]}
    file = tmp_path / "pod.json"
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec}))

    main(["why", str(file), "--details"])

    assert expected in " ".join(capfd.readouterr().out.replace("`", "").replace("│", "").split())


def test_the_details_say_that_an_oom_kill_ends_the_whole_container(tmp_path, capfd):
    file = tmp_path / "pod.json"
    spec = {"containers": [limit("app", 200)]}
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec}))

    main(["why", str(file), "--details"])

    assert "memory.oom.group 1 an OOM kill ends all its processes" in " ".join(capfd.readouterr().out.split())
