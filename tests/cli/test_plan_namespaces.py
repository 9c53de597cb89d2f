"""The plan describes each pod as it runs in its own namespace."""

import pytest
import yaml

from lab.cli.main import main
from tests.e2e.oracles import format_claim
from tests.helpers.namespaced_objects import build, build_pod


@pytest.mark.parametrize(("host", "is_reachable"), [("db.data.svc", True), ("db.shop.svc", False), ("db", False)])
def test_a_host_is_missing_unless_its_namespace_has_the_service(experiment, node, capfd, host, is_reachable):
    server = build_pod("server", "data", {"image": "lab.local/busybox:1"})
    server["metadata"]["labels"] = {"app": "db"}
    service = build("Service", "db", "data", {"selector": {"app": "db"}})
    client = build_pod("web", "shop", {"image": "lab.local/busybox:1", "args": [f"http://{host}:8080/"]})
    (experiment.folder / "manifests/pods.yaml").write_text(yaml.safe_dump_all([server, service, client]))
    (experiment.folder / "manifests/cases.toml").write_text("node.real_images = true")
    experiment.write(format_claim("ready", "watch", "pods.web.ready"))

    assert main(["plan", "--versions", "v1.37.1", "--quick"]) == 0

    assert (f"Services and DNS ({host})" not in capfd.readouterr().out) == is_reachable
