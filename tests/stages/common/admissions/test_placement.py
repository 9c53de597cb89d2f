"""A pod or object is created in the namespace that it names, and one that names none beside what it needs."""

from dataclasses import replace
from unittest.mock import Mock

import pytest
import yaml

from lab.core.model import Stamp, sha256_text
from lab.experiment.schema import ENFORCE
from lab.manifest.pods import MEASURED
from lab.results.identity import moved_objects, revisions
from lab.runner import claim_check
from lab.stages import by_name, written
from lab.stages.common.admissions import exemptions, placement
from tests.runner.test_surroundings import claim_that
from tests.stages.requests.scenarios import POLICY, Scenario

CLASS = by_name["class"]


def build(kind, name, namespace, spec=None):
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec}


def build_pod(name, namespace, container=(), **spec):
    return build("Pod", name, namespace, {"containers": [{"name": "app", "image": "any", **dict(container)}], **spec})


def build_reader(name, namespace, *config_maps):
    sources = [{"configMapRef": {"name": config_map}} for config_map in config_maps or ["settings"]]
    return build_pod(name, namespace, {"envFrom": sources})


def build_range(namespace):
    return build("LimitRange", "caps", namespace, {"limits": [{"type": "Pod"}]})


def build_quota(namespace, resource="pods"):
    return build("ResourceQuota", "few", namespace, {"hard": {resource: 1}})


def build_settings(namespace, name="settings"):
    return build("ConfigMap", name, namespace)


def build_namespace(name, level="privileged"):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": {ENFORCE: level}}}


def build_binding(selector):
    binding = build("ValidatingAdmissionPolicyBinding", "rule", "", {"matchResources": {"namespaceSelector": selector}})
    return binding | {"apiVersion": f"{exemptions.POLICY_GROUP}/v1"}


def load(folder, *objects, cases=""):
    folder.mkdir(exist_ok=True)
    return Scenario(cases=cases, manifests={"all.yaml": yaml.safe_dump_all(objects)}).load(folder)


def locate(experiment, stage="class"):
    """Return the namespaces in which a stage creates each pod and object, by name."""
    placed = placement.place(by_name[stage], experiment)
    names = [*placed.select_objects(stage), *by_name[stage].pods(placed)]
    return {name: " ".join(obj["metadata"]["namespace"] for obj in placed.load_documents(name)) for name in names}


def list_warnings(experiment, *stages):
    lines = [line for stage in stages or ["class"] for line in written.list_substitutions(by_name[stage], experiment)]
    return list(dict.fromkeys(lines))


@pytest.mark.parametrize("stage", ["class", "kernel", "quota", "cpu", "eviction"])
def test_each_stage_creates_pods_and_objects_where_they_say(tmp_path, stage):
    objects = build_range("shop"), build_range("blog"), build_pod("web", "shop"), build_pod("dns", "kube-system")
    assert locate(load(tmp_path, *objects), stage) == {"caps": "shop blog", "web": "shop", "dns": "kube-system"}


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([], "lab"),
        ([build_namespace("shop", "restricted"), build_pod("other", "shop")], "lab"),
        ([build_settings("shop", "unused"), build_quota("shop", "services")], "lab"),
        ([build_range("kube-system"), build_settings("kube-system")], "lab"),
        ([build_range("shop"), build_range("blog")], "lab"),
        ([build_settings("shop"), build_settings("blog")], "lab"),
        ([build_settings("shop"), build_settings("")], "lab"),
        ([build_range("shop")], "shop"),
        ([build_quota("shop"), build_settings("blog")], "shop"),
        ([build_settings("shop")], "shop"),
        ([build_quota(""), build_pod("other", "shop")], "shop"),
    ],
)
@pytest.mark.parametrize("namespace", ["", "${NAMESPACE}"])
def test_a_pod_without_a_namespace_leaves_lab_only_for_what_it_would_lose(tmp_path, namespace, objects, expected):
    experiment = load(tmp_path, build_reader("web", namespace), *objects)
    assert locate(experiment)["web"] == expected
    assert placement.place(CLASS, experiment).placement.guests == ({"web"} if expected == "shop" else set())


def test_a_pod_without_a_namespace_finds_the_objects_of_two(tmp_path):
    objects = build_settings("shop", "a"), build_settings("blog", "b"), build_reader("web", "", "a", "b")
    assert locate(load(tmp_path, *objects)) == {"a": "shop lab", "b": "blog lab", "web": "lab"}


def test_a_pod_from_cases_toml_follows_a_limit_range_only_in_the_stage_that_has_it(tmp_path):
    experiment = load(tmp_path, build_range("shop"), cases="cases.plain = {}\nstages.kernel.objects = []")
    assert (locate(experiment)["plain"], locate(experiment, "kernel")["plain"]) == ("shop", "lab")


@pytest.mark.parametrize(
    ("obj", "expected"),
    [
        (build_range(""), "shop kube-system lab"),
        (build_settings(""), "shop"),
        (build("PersistentVolumeClaim", "data", ""), "shop"),
    ],
)
def test_an_object_without_a_namespace_is_created_beside_each_pod_that_it_reaches(tmp_path, obj, expected):
    pods = build_reader("web", "shop"), build_pod("dns", "kube-system"), build_pod("loose", "")
    assert locate(load(tmp_path, obj, *pods))[obj["metadata"]["name"]] == expected


def test_a_copy_does_not_replace_the_object_of_a_namespace(tmp_path):
    objects = build_settings(""), build_settings("shop"), build_reader("web", "shop"), build_reader("db", "data")
    assert locate(load(tmp_path, *objects))["settings"] == "data shop"


def test_only_the_edited_pod_has_the_annotation_of_a_measured_one(tmp_path):
    pod = placement.place(CLASS, load(tmp_path, build_pod("web", "shop"))).substitute("web")
    assert pod.pod["metadata"]["annotations"] == {MEASURED: "true"}
    assert pod.original["metadata"] == {"name": "web", "namespace": "shop"}


@pytest.mark.parametrize(("namespace", "expected"), [("kube-system", "lab-system"), ("shop", "kube-system")])
def test_the_helper_pods_avoid_a_quota(tmp_path, namespace, expected):
    placed = placement.place(CLASS, load(tmp_path, build_quota(namespace), build_pod("web", namespace)))
    assert placed.render_metadata("critical") == {"name": "critical", "namespace": expected, "labels": {"lab": "pod"}}


DB_IN_LAB = build_pod("client", "shop", {"args": ["db.lab.svc.cluster.local"]})


def test_an_experiment_that_refers_to_lab_runs_there_with_the_policies_of_its_pods(tmp_path):
    objects = build_range("shop"), build_quota("blog"), build_settings("kube-system"), build("Service", "db", "shop")
    experiment = load(tmp_path, *objects, DB_IN_LAB, build_reader("dns", "kube-system"))

    assert locate(experiment) == {
        "caps": "shop lab",
        "few": "blog",
        "settings": "kube-system lab",
        "db": "lab",
        "client": "lab",
        "dns": "lab",
    }
    assert "all pods run in lab, so LimitRange caps of namespace shop also reaches dns" in list_warnings(experiment)


@pytest.mark.parametrize(
    ("objects", "cases", "is_set_apart"),
    [
        ([], "", False),
        ([build_range("shop"), build_namespace("shop"), build_pod("loose", "")], "", False),
        ([build_pod("unused", "blog")], "", False),
        ([build_namespace("shop"), build_settings("shop", "shop")], ', { name = "b", delete = "shop" }', False),
        ([build_range("blog")], "", True),
        ([build_settings("kube-system")], "", True),
        ([build_binding({"matchLabels": {"tier": "prod"}})], "", True),
        ([build_namespace("shop")], ', { name = "b", delete = "shop" }', True),
    ],
)
def test_only_attempts_that_depend_on_namespaces_are_set_apart(tmp_path, objects, cases, is_set_apart):
    steps = f'steps = [{{ name = "a", apply = "web" }}{cases}]'
    experiment = load(tmp_path, build_pod("web", "shop"), *objects, cases=steps)
    attempt = Mock(stage="steps", extra={revisions.REVISION: 14})

    changes = revisions.list_missed_changes(attempt, experiment)

    assert [(change.name, change.invalidates) for change in changes] == [("placement", False)] * is_set_apart
    assert (placement.STAMP_KEY in by_name["steps"].hash_inputs(experiment)) == is_set_apart


@pytest.mark.parametrize(("stage", "expected"), [("class", False), ("quota", True)])
def test_a_pod_from_cases_toml_was_moved_only_by_the_quota_stage(tmp_path, stage, expected):
    experiment = load(tmp_path, build_pod("web", ""), cases='cases.dns.namespace = "kube-system"')
    assert placement.depends_on_namespaces(by_name[stage], experiment) == expected


def test_a_stamp_has_the_namespaces_only_if_there_are_several(tmp_path):
    def hash_inputs(policy, pod):
        return CLASS.hash_inputs(load(tmp_path / f"{policy}-{pod}", build_range(policy), build_pod("web", pod)))

    unnamed = hash_inputs("", "")
    assert hash_inputs("shop", "shop") == unnamed
    assert unnamed != hash_inputs("shop", "blog") != hash_inputs("blog", "shop")


@pytest.mark.parametrize(("namespace", "is_edited"), [("blog", False), ("shop", True)])
def test_a_limit_range_that_was_left_out_looks_edited_only_if_it_now_applies(tmp_path, namespace, is_edited):
    experiment = load(tmp_path, build_range(namespace), build_pod("web", "shop"))
    then = sha256_text(experiment.render("caps") + "# LimitRange: None\n")
    extra = {revisions.REVISION: 14, revisions.SOURCES: "before an edit"}
    attempt = Mock(stage="class", stamp=Stamp(inputs={"manifest/caps": then}), extra=extra)

    updated = moved_objects.update_inputs(attempt, CLASS.hash_inputs(experiment), experiment)

    assert ("manifest/caps" not in updated) == is_edited


def test_an_attempt_whose_pod_lacked_an_object_of_kube_system_is_measured_again(tmp_path):
    experiment = load(tmp_path, build_settings("kube-system"), build_reader("web", "kube-system"))
    attempt = Mock(stage="class", stamp=Stamp(inputs=CLASS.hash_inputs(experiment)), extra={"revision": 13}, files=())
    changes = revisions.list_missed_changes(attempt, experiment)
    assert [change.name for change in changes if change.invalidates] == ["objects"]


@pytest.mark.parametrize(
    ("policy", "pod", "count"), [("shop", "", 1), ("", "shop", 1), ("", "", 0), ("default", "", 0), ("shop", "shop", 0)]
)
def test_an_assumed_namespace_is_declared(tmp_path, policy, pod, count):
    claim = claim_that("class", "pods['web'].status_class == 'BestEffort'")
    warnings = claim_check.list_warnings([claim], load(tmp_path, build_range(policy), build_pod("web", pod)))
    assert ["metadata.namespace" in line for line in warnings] == [True] * count


NAMES_SHOP = build_binding({"matchLabels": {"kubernetes.io/metadata.name": "shop"}})


@pytest.mark.parametrize(
    ("objects", "words"),
    [
        ([build_namespace("shop", "restricted"), build_pod("web", "")], 'web has no namespace: add "namespace: shop"'),
        ([build_namespace("shop", "baseline"), build_pod("web", "batch")], "no pod names the Namespace shop"),
        ([build_range("shop"), build_pod("web", "batch")], "LimitRange caps of namespace shop reaches no pod"),
        ([build_settings("kube-system"), build_reader("web", "")], 'add "namespace: kube-system"'),
        ([build_range("shop"), NAMES_SHOP, build_pod("web", "")], "rule treats each as a pod of that namespace"),
        (
            [build_range("a"), build_range("b"), build_pod("a", "a"), build_pod("b", "b"), build_pod("web", "")],
            "the LimitRanges and quotas of a and b do not apply to web",
        ),
        ([build_namespace("shop", "restricted"), build_pod("web", "shop")], ""),
        ([build_namespace("lab", "restricted"), build_pod("web", "")], ""),
        ([build_namespace("shop"), build_pod("web", "")], ""),
        ([build_range("shop"), build_pod("web", "")], ""),
        ([build_range("a"), build_range("b"), build_pod("a", "a"), build_pod("b", "b")], ""),
    ],
)
def test_what_the_namespaces_cause_is_named_once_for_all_stages(tmp_path, objects, words):
    lines = list_warnings(load(tmp_path, *objects), "class", "kernel", "quota")
    assert [words in line for line in lines] == [True] * bool(words)


@pytest.mark.parametrize(("real_images", "is_idle"), [("false", True), ("true", False)])
def test_a_webhook_is_left_out_unless_a_step_runs_its_server(tmp_path, real_images, is_idle):
    hook = {"name": "inject.example", "clientConfig": {"service": {"name": "injector", "namespace": "mesh"}}}
    configuration = build("MutatingWebhookConfiguration", "hooks", "") | {"webhooks": [hook]}
    server = build_pod("server", "mesh")
    server["metadata"]["labels"] = {"app": "server"}
    service = build("Service", "injector", "mesh", {"selector": {"app": "server"}})
    cases = f'node.real_images = {real_images}\nsteps = [{{ name = "a", apply = "server" }}]'
    experiment = load(tmp_path, configuration, server, service, cases=cases)

    idle = placement.place(by_name["steps"], experiment).placement.idle_webhooks
    (applied,) = yaml.safe_load(exemptions.exempt(experiment.render("hooks"), idle))["webhooks"]

    assert (applied["matchConditions"][0]["expression"] == "false") == is_idle
    assert ["inject.example" in line for line in list_warnings(experiment, "steps")] == [True] * is_idle


def test_an_admission_policy_keeps_its_own_conditions():
    manifest = exemptions.exempt(POLICY + "  matchConditions: [{name: mine, expression: 'true'}]\n")
    conditions = yaml.safe_load(manifest)["spec"]["matchConditions"]
    assert [condition["name"] for condition in conditions] == ["mine", "lab-helper-pods", "lab-requests"]


def test_the_experiments_of_lab_try_are_not_placed(tmp_path):
    experiment = replace(load(tmp_path, build_range("shop"), build_pod("web", "shop")), places_pods=False)
    assert placement.place(CLASS, experiment) is experiment


def build_parameter_policy():
    selector = {"matchExpressions": [{"key": "tier", "operator": "Exists"}]}
    spec = {"paramKind": {"apiVersion": "v1", "kind": "ConfigMap"}, "matchConstraints": {"namespaceSelector": selector}}
    return build("ValidatingAdmissionPolicy", "rule", "", spec) | {"apiVersion": f"{exemptions.POLICY_GROUP}/v1"}


@pytest.mark.parametrize(("namespace", "expected"), [("", "shop blog lab"), ("shop", "shop lab")])
def test_the_parameters_of_a_policy_are_beside_the_pods_that_it_judges(tmp_path, namespace, expected):
    pods = build_pod("web", "shop"), build_pod("post", "blog"), build_pod("loose", "")
    assert locate(load(tmp_path, build_parameter_policy(), build_settings(namespace), *pods))["settings"] == expected


def test_a_policy_with_parameters_does_not_select_the_helper_pods(tmp_path):
    placed = placement.place(CLASS, load(tmp_path, build_parameter_policy(), build_pod("web", "")))
    selector = yaml.safe_load(exemptions.exempt(placed.render("rule")))["spec"]["matchConstraints"]["namespaceSelector"]
    own, added = selector["matchExpressions"]
    assert own["key"] == "tier"
    assert (added["operator"], added["values"]) == ("NotIn", [placed.render_metadata("critical")["namespace"]])


@pytest.mark.parametrize(
    ("first", "second", "expected", "apart"),
    [("default", "blog", "default", "post"), ("shop", "blog", "lab", "web, post"), ("shop", "shop", "shop", "")],
)
def test_a_service_without_a_namespace_is_named_if_a_pod_cannot_find_it(tmp_path, first, second, expected, apart):
    server = build_pod("server", "")
    server["metadata"]["labels"] = {"app": "api"}
    service = build("Service", "api", "", {"selector": {"app": "api"}})
    clients = build_pod("web", first), build_pod("post", second)
    experiment = load(tmp_path, server, service, *clients, cases="node.real_images = true")

    assert locate(experiment, "watch")["api"] == expected
    assert [f"do not reach {apart}:" in line for line in list_warnings(experiment, "watch")] == [True] * bool(apart)


@pytest.mark.parametrize(("namespace", "count"), [("shop", 1), ("blog", 0)])
def test_a_claim_that_holds_up_the_deletion_of_its_namespace_is_named(tmp_path, namespace, count):
    objects = build_namespace("shop"), build("PersistentVolumeClaim", "data", namespace), build_pod("web", "shop")
    cases = 'steps = [{ name = "a", apply = "web" }, { name = "b", delete = "shop" }]'
    lines = list_warnings(load(tmp_path, *objects, cases=cases), "steps")
    assert ["may stay Terminating" in line for line in lines] == [True] * count


def test_an_unrelated_namespace_does_not_separate_a_service_from_the_only_pod(tmp_path):
    experiment = load(tmp_path, build_settings("policy"), build("Service", "db", "", {}), build_pod("web", "shop"))
    assert locate(experiment)["db"] == "shop"


EXEC = 'exec = { pod = "web", command = "env" }'
NODE_EXEC = 'exec = { node = true, command = "env" }'


@pytest.mark.parametrize(
    ("has_links", "action", "expected"),
    [(True, EXEC, "shop"), (False, EXEC, "lab"), (True, 'wait = "1 s"', "lab"), (True, NODE_EXEC, "lab")],
)
def test_a_pod_is_beside_the_services_if_a_step_can_read_its_service_links(tmp_path, has_links, action, expected):
    pod = build_pod("web", "")
    pod["spec"]["enableServiceLinks"] = has_links
    cases = f'steps = [{{ name = "a", apply = "web" }}, {{ name = "b", {action} }}]'
    experiment = load(tmp_path, build("Service", "db", "shop", {}), pod, cases=cases)

    assert locate(experiment, "steps")["web"] == expected
    assert list_warnings(experiment, "steps") == []


def test_a_pod_without_a_namespace_outlives_a_deleted_one_and_keeps_its_limit_range(tmp_path):
    limits = build_range("preview")
    objects = build_namespace("preview"), limits, build_pod("review", "preview"), build_pod("monitor", "")
    cases = 'steps = [{ name = "a", apply = ["review", "monitor"] }, { name = "b", delete = "preview" }]'
    experiment = load(tmp_path, *objects, cases=cases)

    places = locate(experiment, "steps")
    assert (places["review"], places["monitor"]) == ("preview", "lab")
    assert places[limits["metadata"]["name"]] == "preview lab"
    assert ["keeps monitor out of" in line for line in list_warnings(experiment, "steps")] == [True]


def test_an_object_without_a_namespace_outlives_a_deleted_one(tmp_path):
    objects = build_namespace("shop"), build_settings(""), build_pod("web", "shop")
    cases = 'steps = [{ name = "a", apply = "web" }, { name = "b", delete = "shop" }]'
    assert locate(load(tmp_path, *objects, cases=cases), "steps")["settings"] == "shop lab"


def load_service(folder, spec, namespaces, action='wait = "1 s"'):
    """Return an experiment whose Service names no namespace, and selects a pod in each of these."""
    pods = [build_pod(f"web-{index}", namespace) for index, namespace in enumerate(namespaces)]
    for pod in pods:
        pod["metadata"]["labels"] = {"app": "web"}
    service = build("Service", "front", "", spec | {"selector": {"app": "web"}})
    cases = f'steps = [{{ name = "a", apply = ["front", "web-0", "web-1"] }}, {{ name = "b", {action} }}]'
    return load(folder, service, *pods, cases=cases)


@pytest.mark.parametrize("order", [list, reversed])
@pytest.mark.parametrize(("own", "other"), [("blog", "shop"), ("default", "ci"), ("lab", "default")])
@pytest.mark.parametrize("spec", [{"clusterIP": "10.96.0.20"}, {"ports": [{"port": 80, "nodePort": 30080}]}])
def test_a_service_with_a_fixed_address_exists_once_whatever_the_order_of_pods(tmp_path, spec, own, other, order):
    experiment = load_service(tmp_path, spec, order([own, other]))

    (service,) = placement.place(by_name["steps"], experiment).load_documents("front")

    assert service["metadata"]["namespace"] == own
    assert service["spec"] == spec | {"selector": {"app": "web"}}
    assert [f"in {own}, and not in {other}:" in line for line in list_warnings(experiment, "steps")] == [True]
    assert list_warnings(experiment, "class") == []


def test_a_service_with_a_fixed_address_is_in_the_only_named_namespace_whose_quota_may_count_it(tmp_path):
    experiment = load_service(tmp_path, {"ports": [{"port": 80, "nodePort": 30080}]}, ["", "staging"])
    (service,) = placement.place(by_name["steps"], experiment).load_documents("front")
    assert service["metadata"]["namespace"] == "staging"
    assert list_warnings(experiment, "steps") == []


@pytest.mark.parametrize(
    ("patch", "expected"),
    [
        ('body = { spec = { type = "NodePort", ports = [{ port = 80, nodePort = 30080 }] } }', "blog"),
        ('type = "json", body = [{ op = "add", path = "/spec/ports/0/nodePort", value = 30080 }]', "blog"),
        ('type = "json", body = [{ op = "add", path = "/spec", value = { externalIPs = ["192.0.2.1"] } }]', "blog"),
        ('body = { spec = { type = "NodePort" } }', "shop blog"),
        ('body = { spec = { clusterIP = "None" } }', "shop blog"),
        ('body = { metadata = { annotations = { note = "needs no nodePort" } } }', "shop blog"),
        ('type = "json", body = [{ op = "remove", path = "/spec/ports/0/nodePort" }]', "shop blog"),
        ('type = "json", body = [{ op = "add", path = "/metadata/labels/nodePort", value = "no" }]', "shop blog"),
        ('type = "json", body = [{ op = "add", path = "/spec/ports/-", value = { nodePort = 30080 } }]', "blog"),
        ('type = "json", body = [{ op = "add", path = "/spec/externalIPs/0", value = "192.0.2.1" }]', "blog"),
    ],
)
def test_a_service_exists_once_if_a_patch_gives_it_a_fixed_address(tmp_path, patch, expected):
    experiment = load_service(tmp_path, {}, ["shop", "blog"], f'patch = {{ object = "svc/front", {patch} }}')
    copies = placement.place(by_name["steps"], experiment).load_documents("front")
    assert " ".join(copy["metadata"]["namespace"] for copy in copies) == expected
    assert len(list_warnings(experiment, "steps")) == (expected == "blog")


@pytest.mark.parametrize(
    ("spec", "namespaces"),
    [
        ({"clusterIP": "None", "clusterIPs": ["None"]}, ["shop", "blog"]),
        ({"clusterIP": "", "ipFamilyPolicy": "SingleStack", "ports": [{"nodePort": None}]}, ["shop", "blog"]),
        ({"clusterIP": "10.96.0.20"}, ["shop", "shop"]),
    ],
)
def test_a_service_that_can_be_beside_all_its_pods_is_unchanged_and_gets_no_warning(tmp_path, spec, namespaces):
    experiment = load_service(tmp_path, spec, namespaces)
    copies = placement.place(by_name["steps"], experiment).load_documents("front")
    expected = dict.fromkeys(namespaces, spec | {"selector": {"app": "web"}})
    assert {copy["metadata"]["namespace"]: copy["spec"] for copy in copies} == expected
    assert list_warnings(experiment, "steps") == []
