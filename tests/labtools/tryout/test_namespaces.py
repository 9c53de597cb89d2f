"""Where `lab try --real-images` runs pods that have Services, and which hosts they can reach."""

from dataclasses import replace

import pytest
import yaml

from lab.core.model import UsageError
from lab.manifest.workloads import PROGRAM_KINDS, ScopeWarning
from labtools.pods.finder import PodFinder
from labtools.pods.load import collect_workloads
from labtools.tryout import adhoc
from labtools.tryout.namespaces import merge_warnings
from tests.labtools.manifests import open_input, parse_workloads


def build_pod(name, namespace=None, hosts=(), **container):
    env = [{"name": "URL", "value": f"http://{host}/"} for host in hosts]
    spec = {"containers": [{"name": "app", "image": f"{name}:1", "env": env, **container}]}
    metadata = {"name": name, "namespace": namespace, "labels": {"app": name}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def build_object(kind, name, namespace=None, **fields):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


def build_service(name, namespace=None, **spec):
    return build_object("Service", name, namespace, spec={"selector": {"app": name}, **spec})


@pytest.fixture
def load(tmp_path):
    def load_files(files):
        for name, objects in files.items():
            (tmp_path / name).parent.mkdir(exist_ok=True)
            (tmp_path / name).write_text(yaml.safe_dump_all(objects))
        finder = PodFinder(open_input(tmp_path), "try", PROGRAM_KINDS)
        workloads = collect_workloads(finder, finder.stream(), "input")
        experiment = adhoc.build_experiment(workloads, tmp_path, node={"real_images": True})
        return experiment, adhoc.add_namespace_warnings(workloads)

    return load_files


def list_namespaces(experiment):
    return [experiment.cases[name].namespace for name in experiment.pods]


def list_unreachable(experiment, pod):
    changes = experiment.substitute(pod).changes
    return [host for row, hosts in changes.items() if row.name == "Services and DNS" for host in hosts]


def test_pods_of_several_files_share_their_own_namespace_and_all_its_objects(load):
    settings = {"envFrom": [{"configMapRef": {"name": "settings"}}]}
    experiment, workloads = load(
        {
            "app.yaml": [build_pod("app", **settings), build_object("ConfigMap", "settings")],
            "db.yaml": [build_pod("db"), build_object("LimitRange", "small")],
            "service.yaml": [build_service("db")],
        }
    )
    assert experiment.uses_services
    assert list_namespaces(experiment) == ["default", "default"]
    kinds = sorted(obj["kind"] for obj in experiment.cases["default.objects"].objects)
    assert kinds == ["ConfigMap", "LimitRange", "Namespace"]
    assert experiment.cases["default.service.db"].is_optional
    assert "LimitRange small" in workloads[0].warnings[0].text
    assert workloads[1].warnings == ()


def test_overlays_that_define_an_object_differently_stay_apart(load):
    def overlay(name, port):
        kustomization = {"kind": "Kustomization", "namespace": "shop", "resources": ["../base", "service.yaml"]}
        service = build_service("db", ports=[{"port": port}])
        return {f"{name}/kustomization.yaml": [kustomization], f"{name}/service.yaml": [service]}

    base = {"base/kustomization.yaml": [{"resources": ["db.yaml"]}], "base/db.yaml": [build_pod("db")]}
    experiment, workloads = load({**base, **overlay("one", 1), **overlay("two", 2)})
    assert list_namespaces(experiment) == ["shop", "lab-try-1"]
    assert "it runs in namespace lab-try-1" in workloads[1].warnings[-1].text


def test_only_hosts_without_a_service_and_a_pod_are_named(load):
    reachable = ["db.data", "db.data.svc", "db.data.svc.cluster.local", "app"]
    others = ["cache", "db", "db-1.db.data", "example.com"]
    objects = [build_pod("app", "shop", [*reachable, *others]), build_pod("db", "data")]
    objects += [build_service("app", "shop"), build_service("cache", "shop"), build_service("db", "data")]
    experiment, _ = load({"all.yaml": objects})
    assert list_namespaces(experiment) == ["shop", "data"]
    assert list_unreachable(experiment, "app-1") == others


def test_a_service_loses_what_another_cluster_allocated(load):
    ports = [{"port": 80, "nodePort": 80}]
    services = [build_service("a", clusterIP="172.20.0.9", clusterIPs=["172.20.0.9"], ports=ports)]
    services.append(build_service("b", clusterIP="None"))
    experiment, _ = load({"all.yaml": [build_pod("a"), *services]})
    specs = [experiment.cases[f"default.service.{name}"].objects[0]["spec"] for name in "ab"]
    assert specs == [
        {"selector": {"app": "a"}, "ports": [{"port": 80}]},
        {"selector": {"app": "b"}, "clusterIP": "None"},
    ]


@pytest.mark.parametrize(
    "obj", [build_service("kubernetes", "default"), build_service("a") | {"apiVersion": "serving.knative.dev/v1"}]
)
def test_other_objects_named_service_need_no_cluster_dns(load, obj):
    experiment, _ = load({"all.yaml": [build_pod("a"), obj]})
    assert not experiment.uses_services
    assert list_namespaces(experiment) == ["lab"]


def test_an_archive_that_no_pod_uses_is_only_for_a_kept_cluster(load):
    experiment, _ = load({"all.yaml": [build_pod("a")]})
    archives = {"docker.io/library/a:1": "a.tar", "b:1": "b.tar"}
    kept, others = adhoc.add_archives(experiment, archives, keep=True)
    assert [path.name for path in (*kept.images.values(), *others.values())] == ["a.tar", "b.tar"]
    assert list(kept.images) == ["docker.io/library/a:1"]
    assert adhoc.add_archives(experiment, archives, keep=False)[1] == {}
    with pytest.raises(UsageError, match="two archives"):
        adhoc.add_archives(experiment, {"b:1": "b.tar", "docker.io/library/b:1": "c.tar"}, keep=True)


def test_a_warning_that_workloads_share_is_kept_once():
    pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec: {containers: [{name: app, image: app}]}"
    first, second, third = parse_workloads("\n---\n".join(pod % name for name in "abc"), "pods.yaml")
    shared = ScopeWarning("shared")
    workloads = [
        replace(first, warnings=(shared,)),
        replace(second, warnings=(shared, ScopeWarning("own"))),
        replace(third, warnings=(shared,)),
    ]
    texts = [[warning.text for warning in workload.warnings] for workload in merge_warnings(workloads)]
    assert texts == [["shared (also for b, c)"], ["own"], []]
