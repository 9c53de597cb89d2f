"""An edited script that starts or monitors a node is in the stamps of its distribution."""

import pytest

from lab.core.node_scripts import find_edited, hash_scripts, read_scripts


@pytest.mark.parametrize("distro", ["k3s", "upstream"])
@pytest.mark.parametrize(
    ("name", "users"),
    [
        ("k3s_start.sh", ["k3s"]),
        ("k3s_busybox.sh", ["k3s"]),
        ("kubelet_start.sh", ["upstream"]),
        ("uml_topology.sh", ["k3s", "upstream"]),
        ("cpu_waits.py", ["k3s", "upstream"]),
    ],
)
def test_an_edit_changes_the_stamp_where_the_script_runs(distro, name, users):
    scripts = read_scripts()
    scripts[name] += "# edited\n"
    expected = [f"script/{name}"] if distro in users else []

    assert list(hash_scripts((), distro, scripts, find_edited(scripts))) == expected
