"""Paragraphs on standard output."""

from lab.terminal import console


def test_a_path_that_is_longer_than_a_line_stays_whole(capfd):
    path = "/home/my-name/" + "long-folder/" * 12 + "summary.md"
    console.show(f"Summary: {path} has it.")
    assert capfd.readouterr().out.split() == ["Summary:", path, "has", "it."]


def test_a_paragraph_is_wrapped_and_keeps_its_empty_lines(capfd):
    console.show("\n" + "word " * 30 + "\n")
    assert capfd.readouterr().out.split("\n") == ["", " ".join(["word"] * 20), " ".join(["word"] * 10), "", ""]
