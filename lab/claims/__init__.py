"""The claim language, the git history of CLAIM.md, and verdicts."""
