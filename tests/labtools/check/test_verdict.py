"""The text, the document and the exit code of `lab check`, for written answers."""

import pytest

from lab.kubernetes.client.replies import REQUIRED, UNKNOWN_FIELD, RejectionCause
from labtools.check.server_answers import RequestOutcome, ServerAnswer, format_answers, parse_answers
from tests.helpers.platforms import run_lab
from tests.helpers.programs import needs_helm
from tests.labtools.check.samples import SETTINGS, join, write_chart, write_definition, write_deployment, write_files
from tests.labtools.check.written_answers import (
    ACCEPTED,
    NO_MATCH,
    REASON,
    REJECTED,
    TOO_LARGE,
    UNDEFINED,
    accept,
    check,  # noqa: F401
    gauge,
    reject,
)

REWORDED = RejectionCause(field="spec.size", type="Too long", text="spec.size: Too long")
PLACEHOLDER = RejectionCause(
    field="metadata.labels", type="Invalid value", text='metadata.labels: Invalid value: "${V}"'
)
UNKNOWN = RejectionCause(field="spec.size", type=UNKNOWN_FIELD, text='unknown field "spec.size"')
INCOMPLETE = RejectionCause(field="spec.selector", type=REQUIRED, text="spec.selector: Required value")
FORBIDDEN = RejectionCause(type="Status 403", text="violates PodSecurity")


def about(field):
    return RejectionCause(field=field, type=REQUIRED, text=f"{field}: {REQUIRED}")


def admit(qos, *causes):
    return ServerAnswer(status=201, causes=causes, stored={"kind": "Pod", "status": {"qosClass": qos}})


UNSERVED = reject(NO_MATCH, outcome=RequestOutcome.NOT_VALIDATED, status=None)
REFUSED = reject(NO_MATCH, outcome=RequestOutcome.DEFINITION_REFUSED, status=None)
FAILED = reject(RejectionCause(type="Status 504", text="etcd is down"), outcome=RequestOutcome.FAILED, status=504)


def test_a_new_rejection_has_the_line_of_its_field_and_fails(check):
    code, text, document = check(
        a=(ACCEPTED, REJECTED), b=(ACCEPTED, REJECTED), c=(ACCEPTED, ACCEPTED), d=(UNDEFINED,) * 2
    )

    assert text == (
        f"From v1.34.0 to v1.35.0, 2 objects are newly rejected, of 3 objects compared. Newly rejected - {REASON} "
        "Gauge a (a.yaml:5); also: Gauge b (b.yaml:5) "
        "Not judged - Because the input lacks its CRD. Add the CRDs: kubectl get crds -o yaml > crds.yaml "
        "Gauge d (d.yaml:1) "
        "Not judged: 1 object without its CRD. Correct that before the upgrade. "
        "Failed: 2 objects newly rejected; 3 of 4 objects compared; no pod was judged."
    )
    assert (code, document["failures"]) == (1, ["2 objects newly rejected"])
    assert document["coverage"] == {"objects": 4, "compared": 3}
    [entry] = document["entries"]
    assert (entry["from"], entry["to"], entry["effect"]) == ("v1.34.0", "v1.35.0", "rejected")
    assert entry["changes"][0] == {
        "name": "Gauge a",
        "file": "a.yaml",
        "line": 1,
        "field_line": 5,
        "value_in": None,
        "quantity": "response",
        "a": "accepted",
        "b": f"rejected: {REASON}",
        "message": REASON,
    }


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("answers", "words", "code"),
    [
        ((REJECTED,), "The API server of v1.34.0 rejects 1 of 1 object. Rejected - spec.size", 1),
        ((UNSERVED,), "Failed: 1 object rejected; 1 of 1 object judged;", 1),
        ((accept("old"),), "accepts 1 object. Warnings - old Gauge a", 0),
        ((REJECTED, REJECTED), "Both versions reject 1. Rejected by both versions - spec.size", 0),
        ((REJECTED, reject(REWORDED)), "Rejected by both versions - spec.size: Too long", 0),
        ((REJECTED, reject(TOO_LARGE, REWORDED)), "Newly rejected - spec.size: Too long", 1),
        (
            (reject(PLACEHOLDER), reject(PLACEHOLDER, TOO_LARGE)),
            f"Newly rejected - {REASON} Gauge a (a.yaml:5) Rejected by both versions - metadata",
            1,
        ),
        ((reject(UNKNOWN), REJECTED), f"Newly rejected - {REASON}", 1),
        (
            (reject(FORBIDDEN), reject(RejectionCause(type="Status 400", text="cannot decode"))),
            "Newly rejected - cannot decode",
            1,
        ),
        (
            (REJECTED, ACCEPTED),
            f"1 object is newly accepted, of 1 object compared. Newly accepted - Was rejected: {REASON}",
            0,
        ),
        ((REJECTED, ACCEPTED, REJECTED), "From v1.35.0 to v1.36.0, 1 object is newly rejected", 1),
        ((ACCEPTED, REJECTED, REJECTED), "Failed: 1 object newly rejected", 1),
        ((reject(about("a[0].b.c")), reject(about("a[0].b[1].c"))), "1 rejected by both versions", 0),
        ((reject(about("a[0].b")), reject(about("a[1].b"))), "Failed: 1 object newly rejected", 1),
        ((accept(metadata={"creationTimestamp": None}), accept(metadata={})), "of 1 compared. Passed", 0),
        ((ACCEPTED, UNSERVED), "must be corrected before the upgrade", 1),
        ((ACCEPTED, accept("old", size=3)), "New warnings - old Gauge a (a.yaml:1)", 0),
        ((accept("old"), accept("old")), "differs, of 1 compared. Warnings of both versions - old, in Gauge a", 0),
        ((ACCEPTED, accept(size=3, mode=1)), "no object is newly rejected or differs, of 1 compared. Defaults", 0),
        ((accept(other=1), accept(other=1, size=3)), "now kept - spec.size: 3, in Gauge a (a.yaml:5)", 0),
        ((ACCEPTED, ServerAnswer(status=409)), "of 1 compared. Passed: 1 of 1 object compared;", 0),
        ((UNDEFINED, UNDEFINED), "Failed: no object was judged; 0 of 1 object compared.", 1),
        ((UNDEFINED,), "could judge no object. Not judged", 1),
        ((ACCEPTED, UNDEFINED), "Newly rejected - no matches for kind", 1),
        ((UNSERVED, ACCEPTED), "1 object is newly accepted", 0),
        (
            (UNSERVED, UNSERVED),
            "Gauge a (a.yaml:1): no matches for kind Not judged: 1 object that was never validated",
            1,
        ),
        ((ACCEPTED, REFUSED), "1 object whose CRD is not served", 1),
        (
            (ACCEPTED, FAILED),
            "without a verdict. Repeat the check. Gauge a (a.yaml:1): v1.35.0: etcd is down Not judged: 1 object",
            1,
        ),
        ((ACCEPTED, None), "Incomplete: no answer from v1.35.0; 1 of 1 object judged;", 5),
    ],
)
def test_what_the_text_says_and_whether_the_check_fails(check, answers, words, code):
    actual, text, document = check(a=answers)
    assert words in text
    assert (actual, document["passed"]) == (code, code == 0)


@pytest.mark.parametrize(
    ("workload", "pod", "words", "code"),
    [
        (
            (ACCEPTED,) * 2,
            (admit("Burstable"), admit("BestEffort")),
            "Failed: 1 pod with a lower class; 1 of 1 object",
            1,
        ),
        ((ACCEPTED,) * 2, (admit("BestEffort"), admit("Burstable")), "BestEffort becomes Burstable Deployment web", 0),
        ((ACCEPTED,) * 2, (admit("Burstable"), reject(FORBIDDEN)), "Failed: 1 pod newly rejected;", 1),
        ((ACCEPTED,), (reject(FORBIDDEN),), "accepts 1 object, but rejects the pod of 1 workload", 1),
        ((ACCEPTED, REJECTED), (admit("Burstable"), REJECTED), "Failed: 1 object newly rejected; 1 of 1", 1),
        ((reject(PLACEHOLDER),) * 2, (admit("Burstable"), admit("BestEffort")), "1 pod with a lower class", 1),
        (
            (reject(UNKNOWN),) * 2,
            (admit("Burstable", UNKNOWN), admit("BestEffort", UNKNOWN)),
            "of 1 object compared. Both versions reject 1. Another QoS class",
            1,
        ),
        ((UNDEFINED,) * 2, (admit("Burstable"), admit("BestEffort")), "1 pod with a lower class", 1),
    ],
)
def test_a_pod_adds_its_admission_and_its_class(check, workload, pod, words, code):
    actual, text, _ = check({"web.yaml": write_deployment()}, web=workload, pod=pod)
    assert words in text
    assert actual == code


@pytest.mark.parametrize(
    ("file", "answer", "code"),
    [("patch.yaml", reject(INCOMPLETE), 0), ("patch.yaml", REJECTED, 1), ("a.yaml", reject(INCOMPLETE), 1)],
)
def test_only_an_incomplete_object_in_a_likely_file_is_a_patch(check, file, answer, code):
    assert check({file: gauge(), "b.yaml": gauge("b")}, a=(answer,), b=(ACCEPTED,))[0] == code


@pytest.mark.parametrize(
    ("answers", "gap"), [((REJECTED,) * 2, ["incomplete_base"]), ((ACCEPTED, REJECTED), []), ((ACCEPTED,) * 2, [])]
)
def test_a_file_of_an_unbuilt_kustomization_need_not_be_valid_alone(check, answers, gap):
    _, _, document = check(
        {"kustomization.yaml": "resources: [a.yaml, https://git.example/b]", "a.yaml": gauge()}, a=answers
    )
    assert [part["gap"] for part in document["not_judged"]] == [*gap, "remote_base"]


def test_a_document_without_metadata_that_no_version_serves_configures_a_tool(check):
    code, text, _ = check(
        {"a.yaml": "apiVersion: lint/v1\nkind: Rules", "b.yaml": gauge("b")}, a=(UNSERVED,), b=(ACCEPTED,)
    )
    assert (code, text.rpartition("Not judged: ")[2]) == (
        0,
        "1 object that is a configuration file. Passed: 1 of 2 objects judged; 1 object not judged; no pod was judged.",
    )


def test_a_conflict_names_the_definitions(check):
    files = {"a.yaml": join(write_definition("example.com"), write_definition("example.com", "v2"), gauge())}
    ambiguous = reject(NO_MATCH, outcome=RequestOutcome.AMBIGUOUS, status=None)
    code, _, document = check(files, **{"a": (ambiguous,), "gauges.example.com": (ACCEPTED,)})
    assert (code, document["not_judged"][0]["error"].count("(a.yaml:")) == (0, 2)


@pytest.mark.parametrize(("command", "flags"), [("check", ""), ("try", "--strict")])
def test_a_file_that_cannot_be_read_fails(check, command, flags):
    code, text, _ = check({"a.yaml": gauge(), "b.yaml": f"{SETTINGS}data: ["}, flags, command, a=(ACCEPTED, ACCEPTED))
    assert "1 file not judged" in text
    assert code == 1


@pytest.mark.parametrize("command", ["check", "try"])
def test_a_version_without_an_answer_is_never_a_pass(check, command):
    code, _, document = check(command=command, a=(None, ACCEPTED))
    assert (code, document["versions"], document["unanswered"]) == (5, ["v1.35.0"], ["v1.34.0"])


@pytest.mark.parametrize(("is_namespaced", "code"), [(True, 0), (False, 2)])
def test_a_namespace_needs_an_object_of_its_own(check, is_namespaced, code):
    files = {"a.yaml": join(gauge(), gauge("b, namespace: kube-system"))}
    assert check(files, "-n shpo", a=(ServerAnswer(is_namespaced=is_namespaced),))[0] == code


def test_leaving_out_every_object_is_invalid_input(check):
    code, text, _ = check(flags="--exclude a.yaml", a=(ACCEPTED,))
    assert (code, "no Kubernetes object is left" in text) == (2, True)


def only_for(minor, text):
    return f'{{{{ if eq .Capabilities.KubeVersion.Minor "{minor}" }}}}\n{text}{{{{ end }}}}'


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize(("later", "names"), [(accept(size=35), ["Gauge new"]), (REJECTED, ["Gauge a", "Gauge new"])])
def test_what_a_chart_changes_between_versions_is_no_change_and_hides_no_rejection(check, later, names):
    chart = write_chart(
        a=gauge(size="{{ .Capabilities.KubeVersion.Minor }}"),
        old=only_for(34, gauge("old")),
        new=only_for(35, gauge("new")),
    )
    code, text, document = check(chart, a=(accept(size=34), later), old=(UNSERVED, None), new=(None, REJECTED))

    [entry] = document["entries"]
    assert (code, [change["name"] for change in entry["changes"]]) == (1, names)
    assert "Rendered only for v1.34.0: Gauge old (app/templates/old.yaml). Rendered only for v1.35.0: Gauge new" in text
    assert "newly rejected; 1 of 3 objects compared; 2 rendered for only some versions;" in text


@needs_helm
def test_what_other_values_only_repeat_is_counted_once(check):
    files = write_chart(a=gauge(), b=gauge("b", "{{ .Values.size }}")) | {
        "app/values.yaml": "size: 1",
        "app/values-prod.yaml": "size: 2",
    }
    _, _, document = check(files, a=(ACCEPTED,), b=(ACCEPTED,))
    assert [(obj["name"], obj["values"]) for obj in document["objects"]] == [
        ("Gauge a", None),
        ("Gauge b", None),
        ("Gauge b", "app/values-prod.yaml"),
    ]


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize(("minor", "gap", "code"), [(34, "values_failed", 0), (35, "no_longer_renders", 1)])
def test_values_that_no_longer_render_fail_even_if_others_do(check, minor, gap, code):
    failing = only_for(minor, '{{ if .Values.prod }}{{ fail "no" }}{{ end }}')
    actual, _, document = check(
        write_chart(a=gauge(), b=failing) | {"app/values-prod.yaml": "prod: true"},
        "--allow-unjudged",
        a=(ACCEPTED,) * 2,
    )
    assert (actual, [(part["file"], part["gap"]) for part in document["not_judged"]]) == (
        code,
        [("app/values-prod.yaml", gap)],
    )


@needs_helm
def test_an_empty_rendering_is_no_failure(check):
    code, text, _ = check(write_chart(a="") | {"a.yaml": gauge()}, a=(ACCEPTED,))
    assert (code, "it renders no object. app" in text) == (0, True)


def test_stored_answers_are_read_as_they_were():
    answers = {"a": accept("old", size=3), "b": REJECTED, "c": UNSERVED, "d": ServerAnswer(is_namespaced=False)}
    assert parse_answers(format_answers(answers)) == answers


def test_a_system_without_the_binaries_is_refused_at_once(tmp_path):
    assert "only for Linux on x86-64" in run_lab("mac", "check", tmp_path / "missing", code=2)


@pytest.mark.parametrize("command", ["check", "try"])
def test_the_advice_names_the_command_that_was_run(check, command):
    _, text, _ = check({"a.yaml": gauge(), "main.jsonnet": "{}"}, command=command, a=(ACCEPTED,))
    assert f"COMMAND | lab {command} -" in text


@pytest.mark.matrix
@pytest.mark.parametrize("command", ["check", "try"])
@pytest.mark.parametrize(
    "files", [{"b.yaml.j2": SETTINGS}, {"b.yaml": f" {SETTINGS}"}, {"b.yaml": "kind: A\nmetadata: {name: b}"}]
)
def test_the_flag_excuses_a_gap_and_no_harm(check, command, files):
    flags = "--strict" if command == "try" else ""
    allowing = f"{flags} --allow-unjudged"
    assert check(files, allowing, command, a=(ACCEPTED,) * 2)[0] != 0
    assert check({"a.yaml": gauge()}, flags, command, a=(ACCEPTED,) * 2)[0] == 1
    assert check(files, allowing, command, a=(ACCEPTED, REJECTED))[0] == 1
    assert check(files, allowing, command, a=(ACCEPTED, FAILED))[0] == 1
    code, text, _ = check(files, allowing, command, a=(ACCEPTED,) * 2)
    assert (code, "b.yaml" in text) == (0, True)


@pytest.mark.matrix
@pytest.mark.parametrize(("command", "flags"), [("check", ""), ("try", "--render --strict")])
@pytest.mark.parametrize(
    ("tool", "files"), [("helm", write_chart(a=SETTINGS)), ("kubectl", {"app/kustomization.yaml": "resources: []"})]
)
@pytest.mark.parametrize(
    ("script", "code"), [("", 2), ("kill -9 $$", 5), ("exit 137", 5), ("echo no space left on device >&2; exit 1", 5)]
)
def test_no_flag_excuses_the_fault_of_a_tool(check, tmp_path, monkeypatch, command, flags, tool, files, script, code):
    monkeypatch.setenv("PATH", str(tmp_path / ".bin"))
    if script:
        write_files({f".bin/{tool}": f"#!/bin/sh\n{script}"})
        (tmp_path / ".bin" / tool).chmod(0o700)
    actual, text, _ = check(files | {"a.yaml": gauge()}, f"{flags} --allow-unjudged", command, a=(ACCEPTED, REJECTED))
    assert (actual, "1 object is newly rejected" in text) == (code, True)


@pytest.mark.parametrize(("flags", "shown"), [("", 3), ("--verbose", 8)])
def test_a_rejected_object_has_a_few_reasons_unless_all_are_asked_for(check, flags, shown):
    many = reject(*(about(f"spec.{field}") for field in "abcdefgh"))

    _, text, _ = check(flags=flags, a=(ACCEPTED, many), b=(ACCEPTED, REJECTED))

    assert sum(f"spec.{field}: {REQUIRED}" in text for field in "abcdefgh") == shown
    assert REASON in text
    assert ("5 further reasons" in text) is (shown == 3)
