"""Only the released claims state the article's findings, whatever the CLAIM.md of a clone says."""

import pytest

from lab.claims import history
from lab.core.model import Cell
from lab.report import article_claims as article
from tests.conftest import ROOT


@pytest.mark.parametrize(
    ("old", "new"),
    [("", ""), ("'BestEffort'", "'Burstable'"), ("minor >= 34", "minor >= 35"), ("id: class-empty-block", "id: mine")],
)
def test_the_findings_have_the_released_claims(tmp_path, monkeypatch, old, new):
    """After changing one of these claims for a release, copy its expressions to lab/report/article_claims.toml."""
    text = (ROOT / "CLAIM.md").read_text()
    (tmp_path / "CLAIM.md").write_text(text.replace(old, new))
    monkeypatch.setattr(article, "BUNDLED", tmp_path)
    article._read_bundled_claims.cache_clear()
    released = history.read_released(ROOT / "CLAIM.md")

    for finding in article.FINDINGS:
        assert {claim.id for claim in article.list_claims(finding) if claim.digest in released} == set(finding.claims)
    assert article.has_bug(Cell(distro="upstream", version="v1.34.12"))
