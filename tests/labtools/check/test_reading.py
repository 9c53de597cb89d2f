"""Every object of the input is submitted or named."""

import pickle
from dataclasses import replace

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from lab.core.model import Cell, UsageError
from labtools.check import gitops
from labtools.check.server_answers import ServerAnswer
from labtools.check.subjects import build_subject
from labtools.helm.values_files import ValuesFile
from labtools.reader.parts import Role
from labtools.reader.sources import Source
from labtools.unjudged.gaps import Gap, Unjudged
from tests.helpers.programs import needs_helm, needs_kubectl
from tests.labtools.check.fakes import build_exchange
from tests.labtools.check.samples import DEFINITION, SETTINGS, join, write_chart, write_files, write_object
from tests.labtools.manifests import keep_input

SERVICE = write_object("Service", "web")


@pytest.fixture
def read(tmp_path, monkeypatch):
    """Return a function that writes files and reads them."""
    monkeypatch.chdir(tmp_path)

    def write_and_read(files, exclude=(), **options):
        write_files(files)
        return keep_input(".", exclude=exclude, **{"renders": True, **options})

    return write_and_read


def describe(parts):
    return [(part.file if isinstance(part, Unjudged) else build_subject(part).cite(), part.gap) for part in parts]


def render(source):
    return build_exchange(
        source, Cell(distro="upstream", version="v1.37.1"), lambda entry: ServerAnswer()
    ).questions.parts


def test_objects_of_any_kind_have_their_lines_and_keys(read):
    listed = '{"apiVersion": "v1", "kind": "List", "items": [\n{"apiVersion": "a.b/v1", "kind": "C", "metadata": {}}]}'
    parts = read({"a.yaml": join(SERVICE, SERVICE), "b.json": listed, "sizes.yaml": "kind: large"}).parts

    assert describe(parts) == [
        ("Service web (a.yaml:1)", None),
        ("Service web (a.yaml:6)", None),
        ("C without a name (b.json:2)", None),
    ]
    assert len({part.key for part in parts}) == 3


@pytest.mark.parametrize(
    ("files", "name", "gap"),
    [
        ({"broken.yaml": f"{SERVICE}spec: ["}, "broken.yaml", Gap.UNREADABLE),
        ({"a.yaml": f"{SERVICE}{{{{- if .ports }}}}\nspec: {{}}\n{{{{- end }}}}\n"}, "a.yaml", Gap.TEMPLATE),
        ({"service.yaml.j2": SERVICE}, "service.yaml.j2", Gap.TEMPLATE),
        ({"half.yaml": "kind: Service\nmetadata: {name: web}\n"}, "Service web (half.yaml:1)", Gap.NO_HEADER),
        ({"kustomization.yaml": "resources: ["}, "kustomization.yaml", Gap.UNREADABLE),
        (write_chart(a=SERVICE), "app", Gap.NOT_RENDERED),
        ({"service.yaml.bak": SERVICE}, "service.yaml.bak", Gap.OTHER_FORMAT),
        ({"a.yaml": f" {SERVICE}"}, "a.yaml", Gap.UNREADABLE),
        ({"a.json": '{"kind": "Service", "metadata": {"na'}, "a.json", Gap.UNREADABLE),
        ({"a.yaml": "\x1b[36mapiVersion\x1b[0m: v1\n\x1b[36mkind\x1b[0m: Pod"}, "a.yaml", Gap.UNREADABLE),
        ({"a.yaml": "404: Not Found"}, "a.yaml", Gap.NO_OBJECT),
        ({"a.yaml": "version https://lfs.example/spec/v1\noid sha256:4d7a\nsize 9"}, "a.yaml", Gap.NO_OBJECT),
        ({"ci.yaml": "steps: ["}, "ci.yaml", Gap.NO_OBJECT),
        ({"prod.yaml": "extraObjects:\n- apiVersion: v1\n  kind: ConfigMap\n{{ end }}"}, "prod.yaml", Gap.NO_OBJECT),
        ({"main.jsonnet": "{}"}, "main.jsonnet", Gap.OTHER_FORMAT),
        ({".terraform/service.yaml": SERVICE}, ".terraform", Gap.NOT_ENTERED),
        ({"a.yaml": f"{SERVICE}sops: {{mac: 'ENC[AES256_GCM]'}}\n"}, "Service web (a.yaml:1)", Gap.ENCRYPTED),
        ({"vault.yaml": "$ANSIBLE_VAULT;1.1;AES256\n6162"}, "vault.yaml", Gap.ENCRYPTED),
        (
            {"kustomization.yaml": "resources: []", "patches/a.yaml": f"{SERVICE}$patch: delete"},
            "Service web (patches/a.yaml:1)",
            Gap.PATCH,
        ),
    ],
)
def test_what_may_have_an_object_and_is_not_sent_is_named(read, files, name, gap):
    assert describe(read(files, renders=False).parts) == [(name, gap)]


@pytest.mark.parametrize(
    "files",
    [
        {"admin.yaml": "apiVersion: v1\nkind: Config\nclusters: []\n"},
        {"README.md": SERVICE, "ci.yaml": "steps: []", "deploy.sh": f"#!/bin/sh\n{SERVICE}"},
    ],
)
def test_documentation_and_the_files_of_other_tools_are_no_parts(read, files):
    assert read(files).parts == []


@pytest.mark.parametrize(
    ("rest", "gaps"),
    [
        ("", []),
        ("patches: [{path: small.yaml}]", [("Service web (base/small.yaml:1)", Gap.PATCH), ("base", Gap.NOT_RENDERED)]),
    ],
)
def test_without_a_build_a_kustomization_still_sets_the_namespace(read, rest, gaps):
    files = {
        "base/kustomization.yaml": f"namespace: shop\nresources: [service.yaml]\n{rest}",
        "base/service.yaml": write_object("Service", "web, namespace: SET_BY_KUSTOMIZE"),
    }
    if rest:
        files["base/small.yaml"] = SERVICE
    service, *others = read(files, renders=False).parts

    assert (service.item.file, service.namespace) == ("base/service.yaml", "shop")
    assert describe(others) == gaps


def test_a_namespace_selects_objects_and_places_the_others(read):
    text = join(*(write_object("Service", f"web, namespace: {name}") for name in ("shop", "other", "null")))
    parts = read({"a.yaml": text}, namespace="shop").parts
    assert [(part.namespace, part.gap) for part in parts] == [
        ("shop", None),
        ("other", Gap.OTHER_NAMESPACE),
        ("shop", None),
    ]


@needs_kubectl
def test_every_object_of_a_base_and_of_its_overlay_is_judged(read):
    files = {
        "base/kustomization.yaml": "resources: [a.yaml]",
        "base/a.yaml": join(SERVICE, SETTINGS),
        "prod/kustomization.yaml": (
            "namePrefix: prod-\nresources: [../base, ../shared.yaml]\npatches: [{path: mode.yaml}]"
        ),
        "prod/mode.yaml": f"{SETTINGS}data: {{mode: fast}}",
        "shared.yaml": write_object("ServiceAccount", "web"),
    }
    assert sorted((part.title, part.role.name) for part in read(files).parts) == [
        ("ConfigMap prod-settings", "DEPLOYED"),
        ("ConfigMap settings", "BASE"),
        ("Service prod-web", "DEPLOYED"),
        ("Service web", "BASE"),
        ("ServiceAccount prod-web", "DEPLOYED"),
        ("ServiceAccount web", "BASE"),
    ]


def test_the_files_of_a_kustomization_with_a_remote_base_are_still_judged(read):
    service, failure = read(
        {"kustomization.yaml": "resources: [a.yaml, https://git.example/base]", "a.yaml": SERVICE}
    ).parts
    assert (service.title, service.role, failure.gap) == ("Service web", Role.BASE, Gap.REMOTE_BASE)


def test_what_a_controller_deploys_is_named(read):
    release = write_object("HelmRelease", "cache", "helm.toolkit.fluxcd.io/v2")
    chart = write_object("Application", "db", "argoproj.io/v1alpha1", "spec: {source: {repoURL: a, chart: db}}")
    source = write_object("Application", "web", "argoproj.io/v1alpha1", "spec: {source: {repoURL: a, path: web}}")
    parts = render(read({"a.yaml": join(release, chart, source)}))
    assert [part.gap for part in gitops.list_gaps(parts, ["."])] == [Gap.RELEASE, Gap.RELEASE, Gap.GIT_SOURCE]


def test_every_values_file_is_rendered_or_named(read):
    files = write_chart("deploy/app", a=SERVICE) | {
        "deploy/app/values.yaml": "size: 1",
        "deploy/app/prod.yaml": "size: 2\nglobal: {}",
        "deploy/app/ci/small.yaml": "size: 0",
        "deploy/app/secrets.yaml": "size: ENC\nsops: {mac: ENC}",
        "deploy/app/artifacthub-repo.yml": "owners: []",
        "deploy/values-staging.yaml": "size: 3",
        "environments/test/app.yaml": "size: 4",
    }
    source = read(files)

    assert [(variant.name, variant.role) for variant in source.charts[0].variants] == [
        ("", Role.DEPLOYED),
        ("deploy/app/prod.yaml", Role.DEPLOYED),
        ("deploy/values-staging.yaml", Role.DEPLOYED),
        ("deploy/app/ci/small.yaml", Role.BASE),
    ]
    assert describe(source.parts) == [
        ("environments/test/app.yaml", Gap.VALUES_UNUSED),
        ("deploy/app/secrets.yaml", Gap.ENCRYPTED),
    ]


@pytest.mark.parametrize(("files", "words"), [({"a.yaml": SERVICE}, "has no chart"), (write_chart(), "no such file")])
def test_values_that_cannot_be_used_are_invalid_input(read, files, words):
    with pytest.raises(UsageError, match=words):
        read(files, values=[ValuesFile("prod.yaml", "prod.yaml")])


@needs_helm
def test_a_chart_has_its_hooks_subcharts_and_definitions_and_a_subchart_is_also_rendered_alone(read):
    hook = write_object(
        "ConfigMap", "{{ .Capabilities.KubeVersion.Version }}, annotations: {helm.sh/hook: pre-install}"
    )
    files = write_chart(hook=hook, skipped=SERVICE) | {"app/crds/gauges.yaml": DEFINITION}
    files |= {
        "app/charts/db/Chart.yaml": "apiVersion: v2\nname: db\nversion: 1.0.0",
        "app/charts/db/templates/a.yaml": SERVICE,
    }
    assert describe(render(read(files, exclude=["skipped.yaml"]))) == [
        ("CustomResourceDefinition gauges.example.com (app/crds/gauges.yaml:1)", None),
        ("Service web (app/charts/db/templates/a.yaml)", None),
        ("ConfigMap v1.37.1 (app/templates/hook.yaml)", None),
        ("Service web (app/charts/db/templates/a.yaml)", None),
    ]


def test_an_input_can_be_sent_to_the_process_of_a_droplet(read):
    source = read({"kustomization.yaml": "resources: [a.yaml]", "a.yaml": SERVICE}, renders=False)
    assert describe(render(pickle.loads(pickle.dumps(source)))) == [("Service web (a.yaml:1)", None)]


VALUES = st.recursive(
    st.none() | st.integers() | st.sampled_from(["v1", "Secret", "web"]),
    lambda children: (
        st.lists(children, max_size=2) | st.dictionaries(st.sampled_from(["name", "namespace", "a"]), children)
    ),
    max_leaves=4,
)


@given(
    st.lists(
        st.fixed_dictionaries(
            {"apiVersion": st.just("v1"), "kind": st.sampled_from(["Secret", "Namespace"])},
            optional={"metadata": VALUES, "sops": VALUES},
        )
    )
)
def test_every_document_with_a_header_becomes_a_part_with_a_key_of_its_own(objects):
    parts = list(replace(Source.from_file(yaml.safe_dump_all(objects), "a.yaml"), key="a.yaml").list_parts())

    assert len({part.key for part in parts}) == len(objects)
    assert not [part for part in parts if "{" in build_subject(part).cite()]


@needs_kubectl
def test_a_secret_hides_neither_a_remote_base_nor_a_missing_file(read):
    address = "https://git.example/a/?timeout=9&ref=v1"
    generator = "secretGenerator: [{name: a, envs: [db.env], literals: [a=fetch]}]"
    far, near = read(
        {"far/kustomization.yaml": f"resources:\n- {address}\n{generator}", "near/kustomization.yaml": generator}
    ).parts
    assert (far.error, near.error) == (f"the lab does not fetch {address}", "near/db.env: no such file or directory")
