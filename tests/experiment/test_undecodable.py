"""A byte that the lab cannot decode changes what the node gets, so its line is named."""

import pytest

from lab.experiment.loading import read_experiment

POD = "apiVersion: v1\nkind: Pod\nmetadata: {name: web, annotations: {owner: José}}\nspec: {containers: [{name: a}]}\n"
FILES = {"CLAIM.md": "# Why\n\nJosé\n", "manifests/cases.toml": "\n\n# José\n", "manifests/web.yaml": POD}


def load(folder, name, encode):
    (folder / "manifests").mkdir()
    for file, text in FILES.items():
        (folder / file).write_bytes(encode(text) if file == name else text.encode())
    return read_experiment(folder)


@pytest.mark.parametrize("name", FILES)
@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
def test_a_byte_of_a_code_page_is_named_with_its_line(tmp_path, name, line_end):
    [warning] = load(tmp_path, name, lambda text: text.replace("\n", line_end).encode("cp1252")).warnings

    assert warning.startswith(f"{tmp_path / name}:3: ")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32"])
def test_a_replacement_character_that_the_user_wrote_is_text(tmp_path, encoding):
    experiment = load(tmp_path, "manifests/web.yaml", lambda text: text.replace("é", "\ufffd").encode(encoding))

    assert experiment.warnings == ()
