"""pod_log_search.py finds a line that a stack trace has pushed out of the tail of a log."""

from lab.parsers.host_names import FAILED_LOOKUP
from lab.parsers.lines import filter_by_kind, parse_records


def test_the_last_different_matches_of_the_whole_log_are_printed(scripts, tmp_path, monkeypatch, capsys):
    lookups = [f"wget: bad address 'db-{number}'" for number in (*range(30), 10)]
    lines = [*lookups, *["  from app.rb:1"] * 100]
    (tmp_path / "abc").write_text("".join(f"2027-01-01T00:00:00Z stderr F {line}\n" for line in lines))
    monkeypatch.setattr(scripts.pod_log_search, "KEPT", str(tmp_path))
    monkeypatch.setattr(scripts.pod_log_search, "list_logs", dict)

    scripts.pod_log_search.main(FAILED_LOOKUP.pattern)

    records = filter_by_kind(parse_records(capsys.readouterr().out, "pod-log-search"), "log")
    assert [(record["id"], record["text"]) for record in records] == [("abc", line) for line in lookups[-20:]]
