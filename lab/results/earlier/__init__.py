"""Read the attempts that earlier releases stored. The rest of the lab knows only today's format.

There are three entry points, because the readers need three different inputs:

* ``old_rules.read_with_rules`` needs only the attempt, and tells the parsers which rules of its release apply.
* ``migration.find_prior_claims`` needs CLAIM.md with its Git history, and tells which claims predate the attempt.
* ``stamps`` needs ``manifests/``, and tells an edit from a change in how the lab renders them.

``revisions`` lists what each release measured differently.
"""
