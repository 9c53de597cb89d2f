"""The watch of the pods, against an API server that keeps its changes as the watch cache does."""

import json
import threading
from urllib.parse import parse_qsl, urlsplit

import pytest

from lab.core.model import CommandError
from lab.workload_stages.steps import pod_watch
from lab.workload_stages.steps.pod_watch import PodWatch, watch_pods


class Server:
    def __init__(self):
        self.version = 10
        self.oldest = 10
        self.events = []
        self.failures = 0
        self.batch = 100
        self.is_compacted = False
        self.was_watched = threading.Event()

    def write(self, phase, kind="MODIFIED", name="web"):
        self.version += 1
        metadata = {"name": name, "uid": name, "resourceVersion": str(self.version), "managedFields": []}
        spec = {"containers": [{"name": "app", "env": [{"name": "A", "value": "b"}]}]}
        self.events.append((self.version, kind, {"metadata": metadata, "spec": spec, "status": {"phase": phase}}))

    def restart(self):
        """Other objects, such as leases, advance the version too."""
        self.version += 5
        self.oldest = self.version

    def list(self, version=None):
        version = version or self.version
        last = {pod["metadata"]["uid"]: (kind, pod) for written, kind, pod in self.events if written <= version}
        pods = [pod for kind, pod in last.values() if kind != "DELETED"]
        return json.dumps({"metadata": {"resourceVersion": str(version)}, "items": pods})

    def raw(self, path):
        query = dict(parse_qsl(urlsplit(path).query))
        version = int(query.get("resourceVersion", 0))
        if "watch" not in query:
            if version and self.is_compacted:
                raise CommandError("The resourceVersion for the provided list is too old.")
            return self.list(version)
        self.was_watched.set()
        if self.failures:
            self.failures -= 1
            raise CommandError("connection refused")
        if version < self.oldest:
            status = {"code": 410, "message": f"too old resource version: {version} ({self.oldest})"}
            return json.dumps({"type": "ERROR", "object": status}) + "\n"
        events = [{"type": kind, "object": pod} for written, kind, pod in self.events if written > version]
        return "".join(json.dumps(event) + "\n" for event in events[: self.batch])


@pytest.fixture
def server():
    return Server()


@pytest.fixture
def watch(server):
    watch = PodWatch(server)
    server.write("Pending", "ADDED")
    assert take(watch, server) == (["Pending"], False)
    return watch


def take(watch, server):
    changes = json.loads(watch.take_changes(server.list()))
    return [item["status"]["phase"] for item in changes["items"]], bool(changes["gaps"])


@pytest.mark.parametrize(("failures", "batch"), [(0, 100), (2, 100), (0, 1)])
def test_every_change_arrives_once_although_the_watch_breaks(server, watch, failures, batch):
    server.failures = failures
    server.batch = batch
    server.write("Running")
    server.write("Failed")
    server.write("Failed", "DELETED")

    assert take(watch, server) == (["Running", "Failed", "Failed"], False)
    assert take(watch, server) == ([], False)


def test_the_changes_after_a_restart_of_the_api_server_are_complete(server, watch):
    server.restart()
    server.write("Running")
    server.write("Failed")

    assert take(watch, server) == (["Running", "Failed"], False)


@pytest.mark.parametrize(("kind", "phases"), [("MODIFIED", ["Running"]), ("DELETED", [])])
def test_a_change_that_only_the_old_api_server_had_is_a_gap(server, watch, kind, phases):
    server.write("Running", kind)
    server.restart()

    assert take(watch, server) == (phases, True)
    assert take(watch, server) == ([], False)


def test_without_the_old_version_only_the_current_state_is_known(server, watch):
    server.restart()
    server.is_compacted = True
    server.write("Running")
    server.write("Failed")

    assert take(watch, server) == (["Failed"], True)


def test_a_watch_that_keeps_failing_is_a_gap(server, watch):
    server.failures = pod_watch.TRIES

    assert take(watch, server) == ([], True)


def test_the_spec_is_not_stored_again(server, watch):
    server.write("Running")
    [item] = json.loads(watch.take_changes(server.list()))["items"]

    assert item["spec"]["containers"] == [{"name": "app"}]
    assert "managedFields" not in item["metadata"]


def test_the_watch_is_resumed_during_a_long_step(server, monkeypatch):
    monkeypatch.setattr(pod_watch, "RESUME_S", 0.01)
    with watch_pods(server):
        assert server.was_watched.wait(60)
