"""`lab scan` enters what a team deploys, and passes nothing that it could have seen and has not."""

import contextlib
import os
import random
import subprocess
from pathlib import Path

import pytest

from tests.helpers.programs import needs_helm, needs_kubectl
from tests.labtools.commands.charts import (
    AFFECTED,
    CLEAN,
    MAY_FAIL,
    NEEDS_TAG,
    TAKES_FIELDS,
    chart,
    list_findings,
    pack,
)
from tests.labtools.commands.input_folder import EMPTY_BLOCK, K, folder, run, run_json, write  # noqa: F401

pytestmark = [needs_helm, needs_kubectl]


def link(name, target):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).symlink_to(os.path.relpath(target, Path(name).parent))


def git(*arguments):
    subprocess.run(["git", *arguments], check=True, capture_output=True)


def test_hidden_folders_are_entered_unless_they_belong_to_a_tool_or_git_ignores_them():
    folders = (".helm", ".terraform", ".venv", ".cache", ".tracked", "rendered")
    write({f"{name}/web.yaml": AFFECTED for name in folders})
    write({".venv/pyvenv.cfg": "", ".gitignore": ".cache/\n.tracked/\nrendered/\n"})
    git("init")
    git("add", "--force", ".tracked")

    document = run_json("scan .")

    assert [finding["file"] for finding in document["findings"]] == [
        ".helm/web.yaml",
        ".tracked/web.yaml",
        "rendered/web.yaml",
    ]
    assert [entry["file"] for entry in document["not_evaluated"]] == [".cache", ".terraform"]
    assert run("scan .cache")[0] == 1


def test_a_folder_is_read_once_under_its_own_name():
    write({"repo/.git/HEAD": "", "repo/common/web.yaml": AFFECTED})
    link("repo/a", "repo/common")
    link("repo/prod/common", "repo/common")
    link("repo/common/loop", "repo/prod")

    assert list_findings("scan repo") == [("repo/common/web.yaml", 5, "yes")]
    assert list_findings("scan repo/prod") == [("repo/prod/common/web.yaml", 5, "yes")]
    assert list_findings("scan repo --exclude /common/ --exclude /a") == [("repo/prod/common/web.yaml", 5, "yes")]


def test_a_linked_chart_has_the_dependencies_beside_its_target():
    write({".git/HEAD": "", **chart("charts/shop"), **chart("charts/db", db=AFFECTED)})
    with open("charts/shop/Chart.yaml", "a") as file:
        file.write("dependencies: [{name: db, version: 1.0.0, repository: 'file://../db'}]")
    link("prod/shop", "charts/shop")

    assert run("scan prod --render")[0] == 1


@pytest.mark.parametrize(
    ("name", "target", "argument"),
    [
        ("prod/shop", "charts/shop", "."),
        ("prod/shop", "charts/shop", "prod"),
        ("prod/shop", "charts/shop", "prod/shop"),
        ("charts/shop/envs", "prod", "."),
        ("charts/shop/envs", "prod", "charts/shop"),
    ],
)
def test_a_link_to_a_folder_brings_a_chart_and_its_values_together(name, target, argument):
    write({".git/HEAD": "", **chart("charts/shop", web=TAKES_FIELDS)})
    write({"charts/shop/values.yaml": "pod: {}", "prod/values-prod.yaml": "pod: {resources: {}}"})
    link(name, target)

    code, output = run(f"scan {argument} --render --details")

    assert (code, "values-prod.yaml" in output) == (1, True)


def test_a_refused_link_to_a_folder_is_only_named():
    write({"build/web.yaml": AFFECTED, "repo/web.yaml": CLEAN})
    link("repo/result", "build")

    code, output = run("scan repo")

    assert (code, "repo/result" in output) == (0, True)


SHOP = chart("in/shop", web=MAY_FAIL) | {"in/shop/values.yaml": "fails: false"}


def test_helm_closes_the_gap_of_one_chart_and_leaves_the_values_of_the_others():
    write(chart("in/shop", web=NEEDS_TAG) | chart("in/blog", web=MAY_FAIL) | {"tag.yaml": "tag: a"})
    assert run("scan in --render --helm in/shop -f tag.yaml")[0] == 0

    write({"in/blog/values-prod.yaml": "fails: true", "fine.yaml": "fails: false"})
    assert run("scan in --render --helm in/shop -f tag.yaml")[0] == 3
    assert run("scan in/blog --render --helm in/blog -f in/blog/values-prod.yaml -f fine.yaml")[0] == 0


@pytest.mark.parametrize("command", ["scan in", "scan in --templates", "why in"])
@pytest.mark.parametrize("values", ["broken.yaml", "envs"])
def test_passed_values_that_helm_cannot_read_are_one_error(command, values):
    write({**SHOP, **chart("in/blog", web=CLEAN), "in/fine.yaml": CLEAN})
    write({"broken.yaml": "fails: [", "envs/prod.yaml": "fails: false"})

    code, output = run(f"{command} -f {values}")

    assert (code, output.count(f"error: {values}: "), "--exclude" in output) == (2, 1, False)


COMPLETED = chart("shop", web=NEEDS_TAG) | {"shop/values-prod.yaml": "tag: a"}
SEEN = {
    "empty chart": chart("shop", web="{{ if .Values.on }}kind: Service{{ end }}"),
    "empty build": {f"prod/{K}": "resources: []"},
    "component": {f"tls/{K}": "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\nnamePrefix: a-"},
    "completed defaults": COMPLETED,
    "values beside the chart": chart("shop", web=MAY_FAIL) | {"values-prod.yaml": "fails: true"},
    "values of a test": chart("shop", web=MAY_FAIL) | {"shop/tests/values.yaml": "fails: true"},
    "values for a newer version": COMPLETED
    | {"shop/Chart.yaml": COMPLETED["shop/Chart.yaml"] + "kubeVersion: '>=1.35.0'"},
    "release": {"db.yaml": "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {name: db}"},
}


@pytest.mark.parametrize("files", SEEN.values(), ids=SEEN)
def test_other_gaps_pass(files):
    write({"fine.yaml": CLEAN, **files})
    assert run("scan . --render")[0] == 0


def test_the_pods_of_completed_defaults_are_counted():
    write(COMPLETED)
    assert run_json("scan . --render")["answer"].startswith("Not affected: 1 pod spec")


def test_a_packaged_chart_counts_outside_of_a_chart():
    write({"fine.yaml": CLEAN})
    pack("backup.tgz", {"backup/web.yaml": CLEAN})
    assert run("scan . --render")[0] == 0

    pack("shop.tgz", chart("shop", web=CLEAN))

    assert run("scan . --render")[0] == 3
    assert run("scan . --render --helm shop.tgz")[0] == 0


@pytest.mark.parametrize("flags", ["", "--render", "--templates"])
def test_no_flag_excuses_a_refused_link_of_a_kustomization_but_a_hook_passes(flags):
    write({f"base/{K}": "resources: []", f"prod/{K}": "resources: [base]"})
    link("prod/base", "base")

    assert run(f"scan prod {flags}")[0] == 3
    assert run(f"scan prod/{K}")[0] == 0


def write_plain(place, manifest):
    write({f"{place}/web.yaml": manifest})
    return f"{place}/web.yaml"


def write_template(place, manifest):
    write(chart(f"{place}/shop", web=manifest.replace("resources: {}", '{{ print "resources" }}: {}')))
    return f"{place}/shop/templates/web.yaml"


def write_values(place, manifest):
    """Only a values file has the block, and the defaults are incomplete."""
    template = NEEDS_TAG + "{{ with .Values.pod }}{{ toYaml . | nindent 2 }}{{ end }}\n"
    block = "pod: {resources: {}}" if EMPTY_BLOCK in manifest else ""
    write(chart(f"{place}/shop", web=template) | {f"{place}/shop/values-prod.yaml": f"tag: a\n{block}"})
    return f"{place}/shop/values-prod.yaml"


def write_base(place, manifest):
    overlay = "resources: [../base]\nnamespace: prod"
    write(
        {f"{place}/base/web.yaml": manifest, f"{place}/base/{K}": "resources: [web.yaml]", f"{place}/prod/{K}": overlay}
    )
    return f"{place}/base/web.yaml"


def write_patch(place, manifest):
    write_base(place, CLEAN)
    operation = "/spec/resources, value: {}" if EMPTY_BLOCK in manifest else "/spec/hostname, value: a"
    overlay = "resources: [../base]\npatches: [{path: change.yaml, target: {kind: Pod}}]"
    write({f"{place}/prod/{K}": overlay, f"{place}/prod/change.yaml": f"- {{op: add, path: {operation}}}"})
    return f"{place}/prod/change.yaml"


WRITERS = (write_plain, write_template, write_values, write_base, write_patch)
STEPS = ("folder", "hidden", "link")


def choose_place(steps, name):
    """Return the real directory of a place that the walk reaches from ``repo/deploy`` by some steps."""
    place = f"repo/deploy/{name}"
    for number, step in enumerate(steps):
        if step == "link":
            target = f"repo/shared/{name}-{number}"
            link(f"{place}/linked", target)
            place = target
        else:
            place += "/.hidden" if step == "hidden" else "/folder"
    return place


def generate(seed, manifest):
    """Write a work tree in which one deployed pod has this manifest. Return the file that decides about its block."""
    rng = random.Random(seed)
    write({"repo/.git/HEAD": "", "repo/deploy/fine.yaml": CLEAN})
    rng.choice(WRITERS)(choose_place(rng.choices(STEPS, k=rng.randrange(3)), "other"), CLEAN)
    # Fifteen seeds give every way to deploy the pod behind every kind of step.
    steps = [STEPS[seed % len(STEPS)], *rng.choices(STEPS, k=rng.randrange(3))]
    rng.shuffle(steps)
    return WRITERS[seed % len(WRITERS)](choose_place(steps, "planted"), manifest)


@pytest.mark.matrix
@pytest.mark.parametrize("seed", range(len(WRITERS) * len(STEPS)))
def test_a_planted_block_is_found_wherever_it_is_deployed_and_never_passed(seed):
    codes = {}
    for case, manifest in {"planted": AFFECTED, "clean": CLEAN, "refused": AFFECTED}.items():
        os.mkdir(case)
        with contextlib.chdir(case):
            file = generate(seed, manifest)
            if case == "refused":
                os.rename(file, "outside.yaml")
                link(file, "outside.yaml")
            codes[case], _ = run("scan repo/deploy --render")

    assert codes == {"planted": 1, "clean": 0, "refused": 3}
