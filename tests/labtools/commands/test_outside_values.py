"""`lab scan --render` tries a values file outside its chart if that may add an empty block."""

import re
import shlex

import pytest

from tests.helpers.programs import needs_helm
from tests.labtools.commands.charts import CLEAN, NEEDS_TAG, TAKES_FIELDS, chart, folder  # noqa: F401
from tests.labtools.commands.input_folder import run, run_json, write

pytestmark = needs_helm
BLOCK = "pod: {resources: {}}"
STRICT = TAKES_FIELDS.replace(CLEAN, NEEDS_TAG)
PROD = "envs/prod/values.yaml"
DEFAULTS = "pod: {}\nresources: {}\nworker: {resources: {limits: {cpu: 1}}}\nsidecars: []"


def open_chart(name="shop"):
    return chart(f"charts/{name}", web=TAKES_FIELDS) | {f"charts/{name}/values.yaml": DEFAULTS}


def strict_chart(name="shop"):
    """Return a chart that renders only with a tag, which one of its own values files has."""
    files = {f"charts/{name}/values.yaml": DEFAULTS, f"charts/{name}/values-dev.yaml": "tag: dev"}
    return chart(f"charts/{name}", web=STRICT) | files


def test_the_block_of_an_environment_is_a_possible_finding():
    write(open_chart() | {PROD: BLOCK})

    code, output = run("scan . --render")

    assert (code, f"helm renders it with {PROD}" in " ".join(output.split())) == (1, True)
    assert run_json("scan . --render")["unused_values"] == []
    assert run("scan . --render --exclude /envs/")[0] == 0


@pytest.mark.parametrize("file", [PROD, "charts/values-prod.yaml", "envs/testnet/values.yaml"])
def test_such_values_fail_the_scan_if_they_do_not_render_and_the_remedies_hide_nothing(file):
    write(strict_chart() | {file: BLOCK, "secret/tag.txt": "tag: a"})

    code, output = run("scan . --render")

    [command] = re.findall(r"lab (scan \S+ -f \S+) -f FILE", output)
    assert (code, shlex.split(command)) == (3, ["scan", "charts/shop", "-f", file])
    assert run(f"{command} -f secret/tag.txt")[0] == 1
    assert run(f"scan . --render --exclude /{file}")[0] == 0
    assert run("scan . --render --templates")[0] == 0


HARMLESS = {
    "at the top": {PROD: "resources: {}"},
    "over a mapping of the defaults": {PROD: "worker: {resources: {}}"},
    "over defaults without values": {
        "charts/shop/values.yaml": "worker: {resources: {limits: {}, requests: {}}}",
        PROD: "worker: {resources: {}}",
    },
    "below an unknown key": {PROD: "pod: {}\nredis: {resources: {}}"},
    "in a container": {PROD: "sidecars: [{name: a, image: a, resources: {}}]"},
    "next to an image": {PROD: "worker: {mail: {image: a, resources: {}}}"},
    "not empty": {PROD: "pod: {resources: {requests: {cpu: 1}}}"},
    "in a file of another program": {"envs/prod/agent.yaml": f"{BLOCK}\nlisten: a\nlog: b"},
    "in values of another chart": {PROD: f"{BLOCK}\nauth: {{user: a, database: b}}"},
    "encrypted": {PROD: f"{BLOCK}\nsops: {{}}"},
    "of a test": {"e2e-tests/cases/values.yaml": BLOCK},
    "of an example": {"examples/small/values.yaml": BLOCK, "envs/prod/values.example.yaml": BLOCK},
    "of the documentation": {"docs/values.yaml": BLOCK},
    "over a mapping of a subchart": chart("charts/shop/charts/db")
    | {"charts/shop/charts/db/values.yaml": "primary: {resources: {}}", PROD: "db: {primary: {resources: {}}}"},
}


@pytest.mark.matrix("at the top", "over a mapping of the defaults", "of an example")
@pytest.mark.parametrize("files", HARMLESS.values(), ids=HARMLESS)
def test_other_values_need_not_render(files):
    write(strict_chart() | files)
    assert run("scan . --render")[0] == 0


@pytest.mark.parametrize("requests", ["null", "{cpu: null, memory: null}"])
def test_a_file_that_deletes_all_defaults_of_a_block_is_tried_and_named(requests):
    defaults = "pod: {resources: {requests: {cpu: 1, memory: 1Gi}, limits: {cpu: 1}}}"
    environment = f"pod: {{resources: {{requests: {requests}, limits: null}}}}"
    write(open_chart() | {"charts/shop/values.yaml": defaults, PROD: environment})

    code, output = run("scan . --render")

    assert (code, f"helm renders it with {PROD}" in " ".join(output.split())) == (1, True)


def test_a_file_that_leaves_a_default_of_a_block_need_not_render():
    defaults = {"charts/shop/values.yaml": "pod: {resources: {requests: {cpu: 1, memory: 1Gi}}}"}
    write(strict_chart() | defaults | {PROD: "pod: {resources: {requests: {cpu: null}}}"})
    assert run("scan . --render")[0] == 0


def test_a_chart_that_the_path_names_does_not_hide_a_block_that_it_does_not_know():
    other = chart("charts/api", web=CLEAN) | {"charts/api/values.yaml": "sidecars: []"}
    write(open_chart() | other | {"services/billing-api/values.yaml": f"{BLOCK}\nsidecars: []"})
    assert run("scan . --render")[0] == 1


def test_a_block_in_a_list_is_tried():
    write(strict_chart() | {PROD: "sidecars: [{image: a, pod: {resources: {}}}]"})
    assert run("scan . --render")[0] == 3


def test_a_folder_above_the_argument_excuses_nothing():
    write({f"tests/repo/{name}": text for name, text in (strict_chart() | {PROD: BLOCK}).items()})
    assert run("scan tests/repo --render")[0] == 3


def test_a_path_with_the_name_of_a_chart_is_only_for_that_chart():
    write(open_chart("shop") | open_chart("blog") | {"envs/blog/prod.yaml": BLOCK})

    findings = run_json("scan . --render")["findings"]

    assert [finding["file"].split("/")[1] for finding in findings] == ["blog"]


def test_one_environment_that_renders_does_not_excuse_the_defaults():
    write(chart("charts/shop", web=NEEDS_TAG + "# {{ .Values.pod }}\n") | {PROD: f"{BLOCK}\ntag: a"})
    assert run("scan . --render")[0] == 3


def test_passed_values_replace_those_of_the_environments():
    write(open_chart() | {PROD: BLOCK, "envs/dev/values.yaml": "pod: {}"})
    assert run("scan . -f envs/dev/values.yaml")[0] == 0


@pytest.mark.parametrize(
    ("name", "code"), [("test-values.yaml", 0), ("examples/a.yaml", 0), ("testnet.yaml", 3), ("exampleco/a.yaml", 3)]
)
def test_only_whole_words_excuse_a_file_in_a_chart(name, code):
    write(strict_chart() | {f"charts/shop/{name}": "pod: {}"})
    assert run("scan . --render")[0] == code
