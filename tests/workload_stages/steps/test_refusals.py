"""The refusals have the forms of kube-apiserver v1.37.1."""

import pytest

from lab.workload_stages.steps.refusals import omit_quotations

FORBIDDEN = "spec: Forbidden: pod updates may not change fields other than `spec.containers[*].image`"
DIFF = '@@ -104,6 +104,11 @@ "Env": [ { + "Name": "A", + "Value": "hunter2 * 2", + }, { "Value": "hunter2",'


@pytest.mark.parametrize(
    ("template", "quotation"),
    [
        ("patch: Invalid value: {}: cannot convert int64 to string", r'"map[metadata:map[a:5 b:x: \"hunter2]]"'),
        ("patch: Invalid value: {}: json: cannot unmarshal number", r'"{\"a\":\"k:{\\\"b\\\"}: hunter2\"}"'),
        ("spec.template: Invalid value: {}: field is immutable", '{"Env":[{"Name":"A","Value":"a: hunter2"}]}'),
        ("spec.template: Invalid value: {}: field is immutable", 'core.EnvVar{Name:"A", Value:"a: hunter2"}'),
        ('operator: Unsupported value: {}: supported values: "Equal", "Exists"', '"hunter2"'),
        ("patch: Invalid value: {}", '"map[cut off: hunter2'),
        (f"{FORBIDDEN} {{}}", DIFF),
        (f"* {FORBIDDEN} {{}} * spec.a: Required value", DIFF),
        (f"{FORBIDDEN} {{}}", 'core.PodSpec{ Env: []core.EnvVar{ + {Name: "A", Value: "hunter2"}, }, }'),
        ("map: {} does not contain declared merge key: name", "map[value:hunter2]"),
        ("list element types are not identical: {}", "[[map[env:[map[value:hunter2]]]] [hunter2]]"),
    ],
)
def test_only_the_reason_stays(template, quotation):
    assert omit_quotations(template.format(quotation)) == template.format("…")


@pytest.mark.parametrize(
    "message",
    [
        'spec: Invalid value: "Burstable": Pod QOS Class may not change as a result of resizing',
        'requests: Invalid value: "1500m": must be less than or equal to cpu limit of 1',
        'pod/a patched (no change) Warning: unknown field "spec.foo"',
        "json: cannot unmarshal array into Go value of type map[string]interface {}",
    ],
)
def test_a_message_without_a_body_stays_whole(message):
    assert omit_quotations(message) == message
