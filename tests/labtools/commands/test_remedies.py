"""No remedy that `lab scan` prints hides a finding."""

import random
import re
import shlex

import pytest

from lab.cli.main import main
from tests.helpers.programs import needs_helm, needs_kubectl
from tests.labtools.commands.charts import (  # noqa: F401
    CLEAN,
    MAY_FAIL,
    NEEDS_TAG,
    TAKES_FIELDS,
    chart,
    folder,
    pack,
)
from tests.labtools.commands.input_folder import K, run, write

pytestmark = [needs_helm, needs_kubectl]
NOTE = "--exclude is for what is never deployed, or is scanned by another command."
PASS_VALUES = "Correct that. If values are missing, scan each environment, with all of its deployed values in FILE:"
FIELDS = "{{ with .Values.pod }}{{ toYaml . | nindent 2 }}{{ end }}\n"
SHOP = chart("in/shop", web=MAY_FAIL) | {"in/shop/values.yaml": "fails: false"}
INCOMPLETE = chart("in/shop", web=NEEDS_TAG)
NO_SECRET = "secretGenerator: [{name: db, envs: [.env]}]\n"
SUPPLY = "Correct that, or supply what is missing."


def extend_chart(files, line):
    return files | {"in/shop/Chart.yaml": f"{files['in/shop/Chart.yaml']}{line}\n"}


def scan_separately(*arguments, excluded):
    commands = [f"lab scan in/shop {words}".rstrip() + " -f FILE" for words in arguments]
    return [PASS_VALUES, *commands, f"If you scan it separately, add --exclude /in/shop/{excluded}"]


REMEDIES = {
    "chart": (INCOMPLETE, scan_separately("", excluded="Chart.yaml")),
    "umbrella": (INCOMPLETE | chart("in/shop/charts/db", db=NEEDS_TAG), scan_separately("", excluded="Chart.yaml")),
    "chart that fails with all values": (
        INCOMPLETE | {f"in/{name}.yaml": "tag: ''" for name in ("shop/values-a", "shop/ci/b", "values-c")},
        scan_separately("", "-f in/shop/values-a.yaml", "-f in/values-c.yaml", excluded="Chart.yaml"),
    ),
    "values": (SHOP | {"in/shop/a.yaml": "fails: true"}, scan_separately("-f in/shop/a.yaml", excluded="a.yaml")),
    "broken values": (
        SHOP | {"in/shop/values-a.yaml": "fails: ["},
        scan_separately("-f in/shop/values-a.yaml", excluded="values-a.yaml"),
    ),
    "values that fail as the defaults do": (
        INCOMPLETE | {"in/shop/values-dev.yaml": "tag: a", "in/shop/values-a.yaml": "size: 1"},
        scan_separately("-f in/shop/values-a.yaml", excluded="values-a.yaml"),
    ),
    "dependency": (
        extend_chart(SHOP, "dependencies: [{name: db, version: 1.0.0, repository: 'https://charts.test'}]"),
        ["Add --download.", "If you never deploy it, add --exclude /in/shop/Chart.yaml"],
    ),
    "old chart": (
        extend_chart(SHOP, "kubeVersion: '<1.36.0'"),
        [
            "Name your version of Kubernetes with --cluster-version.",
            "If you never deploy it, add --exclude /in/shop/Chart.yaml",
        ],
    ),
    "build": (
        {f"in/prod/{K}": NO_SECRET},
        [
            SUPPLY,
            "Or add --templates, which scans its files unrendered, and excuses every failed rendering.",
            f"If you never deploy it, add --exclude /in/prod/{K}",
        ],
    ),
    "lost resource": (
        {f"in/prod/{K}": "resources: [lost.yaml]"},
        [SUPPLY, f"If you never deploy it, add --exclude /in/prod/{K}"],
    ),
    "values elsewhere": (
        INCOMPLETE | {"in/envs/eu/a.yaml": "tag: a\nresources: {}", "in/envs/eu/other.yaml": "resources: {}"},
        scan_separately("", "-f in/envs/eu/a.yaml", excluded="Chart.yaml"),
    ),
    "remote base": (
        {f"in/prod/{K}": "resources: [https://git.example/a]"},
        ["Add --download.", f"If you never deploy it, add --exclude /in/prod/{K}"],
    ),
}


def list_remedies(output):
    """Return the lines below the first unscanned part."""
    _, *lines = output.partition("Not scanned, which fails the scan:\n")[2].splitlines()
    return [line.strip() for line in lines]


@pytest.mark.parametrize(("files", "remedies"), REMEDIES.values(), ids=REMEDIES)
def test_a_failed_rendering_ends_with_its_remedies(files, remedies):
    write({"in/fine.yaml": CLEAN, **files})

    code, output = run("scan in --render")

    assert (code, list_remedies(output)) == (3, [*remedies, NOTE])
    assert run(f"scan in --render --exclude {remedies[-1].split()[-1]}")[0] == 0
    assert run("scan in --render --templates")[0] == 0


@pytest.mark.parametrize("other", ["chart", "values", "remote base", "lost resource"])
def test_templates_is_not_offered_if_it_would_excuse_more_than_failed_builds(other):
    files, _ = REMEDIES[other]
    write(files | {f"in/test/{K}": NO_SECRET})

    code, output = run("scan in --render")

    assert (code, "kustomization in/test: " in output, "--templates" in output) == (3, True, False)


def test_templates_is_not_offered_for_the_helm_charts_of_a_kustomization():
    write(chart("in/charts/web", web=TAKES_FIELDS) | {f"in/{K}": NO_SECRET + "helmCharts: [{name: web}]"})

    code, output = run("scan in --download")

    assert (code, SUPPLY in output, "--templates" in output) == (3, True, False)


@pytest.mark.parametrize("example", ["values.example.yaml", "docs/values.yaml"])
def test_an_example_of_values_that_does_not_render_fails_no_scan(example):
    write(INCOMPLETE | {"in/shop/values-prod.yaml": "tag: a", f"in/shop/{example}": "tag: ''"})
    assert run("scan in --render")[0] == 0

    write({"in/shop/values-eu.example.com.yaml": "tag: ''"})
    assert run("scan in --render")[0] == 3


UNTRIED = "pod: {}\nresources: {}"
"""Its block is not below a key, so it is likely that of a container."""


def test_untried_values_with_an_empty_block_are_named_but_fail_no_scan():
    write(chart("in/shop", web=TAKES_FIELDS) | {"in/envs/eu/a.yaml": UNTRIED, "in/envs/us/a.yaml": "pod: {a: b}"})

    code, output = run("scan in --render --strict")

    assert (code, "Use: lab scan in/shop -f in/envs/eu/a.yaml\n" in output, "envs/us" in output) == (0, True, False)


def test_each_untried_values_file_outside_a_chart_gets_its_command():
    write(chart("in/shop", web=TAKES_FIELDS) | {"in/envs/eu/a.yaml": UNTRIED, "in/envs/us/a.yaml": UNTRIED})

    commands = re.findall("Use: (.*)", run("scan in --render")[1])

    assert commands == [f"lab scan in/shop -f in/envs/{region}/a.yaml" for region in ("eu", "us")]


PASSWORD = "db: {password: ZZprodPw9}"
SCHEMA = '{"properties": {"db": {"properties": {"password": {"pattern": "^.{16,}$"}}}}}'
LEAKS = {
    "schema": ({"values.yaml": PASSWORD, "values.schema.json": SCHEMA}, "/db/password"),
    "fail": (
        {"values.yaml": PASSWORD, "templates/a.yaml": '{{ fail (printf "db needs a host: %s" (toJson .Values.db)) }}'},
        "db needs a host",
    ),
    "range": (
        {"values.yaml": PASSWORD, "templates/a.yaml": "{{ range .Values.db.password }}{{ end }}"},
        ".Values.db.password",
    ),
    "anchor": ({"values-prod.yaml": "db:\n  password: *ZZprodPw9"}, "unknown anchor"),
}


def test_an_error_hides_the_inline_values_of_a_kustomization():
    write(chart("in/charts/web", web=CLEAN) | {f"in/{K}": f"helmCharts: [{{name: web, valuesInline: {{{PASSWORD}}}}}]"})

    output = " ".join(run("scan in --render")[1].split())

    assert ("must specify --enable-helm" in output, "ZZ" in output) == (True, False)


@pytest.mark.parametrize(("files", "shown"), LEAKS.values(), ids=LEAKS)
def test_an_error_hides_the_values_of_a_chart_without_a_secret(files, shown):
    write(chart("shop", web=CLEAN) | {f"shop/{name}": text for name, text in files.items()})
    values = f"-f shop/{next(iter(files))}"
    lines = ["scan shop --render", "scan shop --render --details", f"scan --helm shop {values}", f"why shop {values}"]

    for line in lines:
        text, document = run(line)[1], run(f"{line} --json")[1]

        assert shown in " ".join(text.split())
        assert "ZZ" not in text + document


def test_a_failed_download_gets_no_separate_command():
    write(extend_chart(SHOP, "dependencies: [{name: db, version: 1.0.0, repository: 'http://127.0.0.1:9'}]"))

    code, output = run("scan in --download")

    remedies = ["Correct that.", "If you never deploy it, add --exclude /in/shop/Chart.yaml", NOTE]
    assert (code, list_remedies(output)) == (3, remedies)


def test_a_separate_command_repeats_what_decides_its_answer():
    write(INCOMPLETE | {"a.yaml": "tag: ''", "b.yaml": "size: 1"})

    _, output = run("scan in -f a.yaml -f b.yaml -n shop --cluster-version 1.35")

    assert "lab scan in/shop -f a.yaml -f b.yaml -f FILE -n shop --cluster-version 1.35\n" in output


def test_values_for_another_chart_do_not_fail_a_chart_that_its_own_values_complete():
    write(INCOMPLETE | chart("in/blog", web=MAY_FAIL) | {"in/shop/values-a.yaml": "tag: a", "a.yaml": "fails: false"})
    assert run("scan in -f a.yaml")[0] == 0


def test_helm_with_other_values_does_not_excuse_the_values_files_of_a_failed_chart():
    write(INCOMPLETE | {"in/shop/values-a.yaml": "size: 1", "tag.yaml": "tag: a"})

    code, output = run("scan in --render --helm in/shop -f tag.yaml")

    assert (code, "values file in/shop/values-a.yaml: " in output) == (3, True)


def test_a_guess_that_fails_is_named_with_its_chart_and_helms_error():
    write(SHOP | {"in/values-a.yaml": "fails: true"})

    code, output = run("scan in --render")

    assert (code, ": refused." in output) == (0, True)
    assert output.endswith("\n    Use: lab scan in/shop -f in/values-a.yaml -f FILE\n")


def test_no_pattern_is_offered_that_excludes_another_chart_too(monkeypatch):
    write(INCOMPLETE | chart("in/blog", web=CLEAN) | {"elsewhere/notes": ""})
    monkeypatch.chdir("elsewhere")

    code, output = run("scan ../in/shop ../in/blog --render")

    assert (code, "--exclude /" in output, "from a directory above" in output) == (3, False, True)


def test_a_packaged_chart_gets_its_own_command_and_another_archive_is_to_be_unpacked():
    write({"fine.yaml": CLEAN})
    pack("backup.tgz", {"backup/web.yaml": CLEAN})
    pack("shop.tgz", chart("shop", web=CLEAN))

    code, output = run("scan . --render")

    assert "1 archive (backup.tgz): archives must be unpacked first.\n    Use: lab scan FOLDER\n" in output
    assert "Helm chart shop.tgz: packaged charts are not rendered automatically." in output
    assert (code, list_remedies(output)[1:3]) == (
        3,
        ["lab scan --helm shop.tgz", "If you scan it separately, add --exclude /shop.tgz"],
    )


def test_several_files_get_a_true_reason_in_the_plural():
    write({"fine.yaml": CLEAN, "a.lock": "testcontainers: a", "b.lock": "testcontainers: b"})

    text = " ".join(run("scan .")[1].split())

    assert "2 files (a.lock and 1 more): they mention pods, but are not YAML or JSON." in text


def test_why_keeps_the_namespace_in_its_command_and_does_not_blame_it():
    write(INCOMPLETE)

    code, output = run("why in/shop --render -n shop")

    assert "Use: lab why in/shop -f FILE -n shop\n" in output
    assert (code, output.endswith("in/shop: no pod to explain\n")) == (2, True)


def test_a_document_is_followed_by_the_remedy_on_standard_error(capsys):
    write(chart("a [b]", web=CLEAN))

    assert main(["scan", ".", "-o", "sarif"]) == 3

    exclusion = capsys.readouterr().err.splitlines()[-2].partition(", add ")[2]
    assert main(["scan", ".", *shlex.split(exclusion)]) == 0


BLOCK = "pod: {resources: {}}\n"
REQUESTS = "pod: {resources: {requests: {cpu: 2}}}\n"
"""Merged with an empty block, these hide it."""
TAG = "tag: a\n"


def write_layered(name, values, spread):
    """The defaults render, but each environment needs a shared file."""
    template = TAKES_FIELDS + '{{ if .Values.public }}{{ $_ := required "no tag" .Values.tag }}{{ end }}'
    environments = {f"in/{name}/values-{key}.yaml": f"public: true\n{text}" for key, text in spread(values).items()}
    write(chart(f"in/{name}", web=template) | environments | {f"in/{name}/values-common.yaml": TAG})
    return TAG


def write_tag_in_dev(name, values, spread):
    """The other environments get the tag from ``--set``."""
    write_tag_at_deploy(name, values, spread)
    write({f"in/{name}/values-dev.yaml": TAG + REQUESTS})
    return TAG


def write_tag_at_deploy(name, values, spread):
    environments = {f"in/{name}/values-{key}.yaml": text for key, text in spread(values).items()}
    write(chart(f"in/{name}", web=NEEDS_TAG + FIELDS) | environments)
    return TAG


def write_values_beside(name, values, spread):
    environments = {f"in/{name}/values-{key}.yaml": text for key, text in spread(values).items()}
    write(chart(f"in/{name}/chart", web=NEEDS_TAG + FIELDS) | environments)
    return TAG


def write_values_elsewhere(name, values, spread):
    write(chart(f"in/{name}", web=NEEDS_TAG + FIELDS))
    return TAG + values


def write_environments(name, values, spread):
    """The values are neither in the chart nor beside it. Each chart has its own key, as it has its own files."""
    environments = {f"in/envs/{key}/{name}.yaml": text.replace("pod", name) for key, text in spread(values).items()}
    write(chart(f"in/charts/{name}", web=NEEDS_TAG + FIELDS.replace("pod", name)) | environments)
    return TAG


def write_application(name, values, spread):
    """The block is in a string, so only the Application shows that the file matters."""
    source = f"{{repoURL: git.example, path: in/charts/{name}, helm: {{valueFiles: [../../envs/eu/{name}.yaml]}}}}"
    application = f"apiVersion: argoproj.io/v1alpha1\nkind: Application\nspec: {{source: {source}}}"
    text = values.removeprefix("pod: {").removesuffix("}\n")
    write(chart(f"in/charts/{name}", web=f"{NEEDS_TAG}  {{{{ .Values.{name} }}}}\n"))
    write({f"in/argo/{name}.yaml": application, f"in/envs/eu/{name}.yaml": f"{name}: '{text}'"})
    return TAG


def write_disabled_worker(name, values, spread):
    worker = "{{ if .Values.worker }}\n" + TAKES_FIELDS + "{{ end }}"
    write(chart(f"in/{name}", web=NEEDS_TAG, worker=worker) | {f"in/{name}/values.yaml": f"worker: false\n{values}"})
    return TAG


def write_package(name, values, spread):
    pack(f"in/{name}.tgz", chart(name, web=TAKES_FIELDS) | {f"{name}/values.yaml": values})
    return ""


def write_overlay(name, values, spread):
    """Its ``.env`` is not in Git."""
    value = "{}" if values == BLOCK else "{requests: {cpu: 2}}"
    patch = f"{{target: {{kind: Pod}}, patch: '- {{op: add, path: /spec/resources, value: {value}}}'}}"
    overlay = f"resources: [../base]\nsecretGenerator: [{{name: db, envs: [.env]}}]\npatches: [{patch}]"
    base = {f"in/{name}/base/web.yaml": CLEAN, f"in/{name}/base/{K}": "resources: [web.yaml]"}
    write(base | {f"in/{name}/prod/{K}": overlay})
    return ""


def write_removing_overlay(name, values, spread):
    """Only the build shows that its patch leaves an empty block."""
    write_overlay(name, values, spread)
    path = "/spec/resources/requests" if values == BLOCK else "/spec/resources"
    patch = f"{{target: {{kind: Pod}}, patch: '- {{op: remove, path: {path}}}'}}"
    write({f"in/{name}/base/web.yaml": CLEAN + "  resources: {requests: {cpu: 2}}\n"})
    write({f"in/{name}/prod/{K}": f"resources: [../base]\n{NO_SECRET}patches: [{patch}]"})
    return ""


WRITERS = (
    write_layered, write_tag_in_dev, write_tag_at_deploy, write_values_beside, write_values_elsewhere, write_package,
    write_overlay, write_environments, write_application, write_disabled_worker, write_removing_overlay,
)  # fmt: skip


def generate(seed):
    """Write applications that do not render as they are, one of them with the block, and their missing values."""
    rng = random.Random(seed)

    def spread(values):
        return dict(zip(("eu", "us"), rng.sample([values, REQUESTS], 2), strict=True))

    write({"in/fine.yaml": CLEAN})
    others = [(writer, REQUESTS) for writer in rng.choices(WRITERS, k=rng.randrange(3))]
    applications = [(WRITERS[seed % len(WRITERS)], BLOCK), *others]
    rng.shuffle(applications)
    for number, (writer, values) in enumerate(applications):
        write({f"missing/app{number}.yaml": writer(f"app{number}", values, spread)})


def test_templates_is_not_offered_if_a_patch_removes_resources():
    write_removing_overlay("shop", BLOCK, None)

    code, output = run("scan in --render")

    assert (code, "--templates" in output) == (3, False)
    write({"in/shop/prod/.env": "a=b"})
    assert run("scan in --render")[0] == 1


def list_commands(scan, output):
    """Return the separate commands with their missing values, and the scan with all flags that are offered for it."""
    commands = []
    for command in re.findall(r"(?m)^ +(?:Use: )?lab (scan .*app\d.*)", output):
        [name] = set(re.findall(r"app\d", command))
        commands.append(command.replace("FILE", f"missing/{name}.yaml"))
    flags = re.findall(r"(?:If you scan it separately, add|Or add|Add) (--[^,\n]*[^,.\n])", output)
    return [*commands, " ".join([scan, *flags])]


@pytest.mark.matrix
@pytest.mark.parametrize("seed", range(2 * len(WRITERS)))
def test_one_of_the_printed_commands_reports_a_planted_block(seed):
    generate(seed)
    scan = "scan in --render"
    code, output = run(scan)

    for overlay in re.findall(rf"kustomization (\S+): .*\n +{SUPPLY}\n(?! +Or add)", output):
        write({f"{overlay}/.env": "a=b"})
    *separate, repeated = [run(command) for command in list_commands(scan, output)]

    codes = [code for code, _ in (*separate, repeated)]
    assert code in (1, 3)
    assert (codes.count(1), codes.count(2)) == (1, 0)
    # Only a failed build can be left, which the next scan offers to excuse.
    assert not re.search(r"^  (Helm chart|values file) ", repeated[1], re.MULTILINE)
