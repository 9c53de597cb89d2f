"""Whose an attempt is, which one is chosen, and what an import adds."""

from dataclasses import replace

import pytest

from lab.cli.adding import report_offers
from lab.report.omissions import describe_mixed, describe_omissions
from lab.results.choice import format_attempt
from lab.results.grid import build_grid
from lab.results.importing import plan_import, store_offers
from lab.results.reading import read_all
from lab.results.store import Store
from tests.helpers.captures import claims
from tests.results.stamped_attempts import CLASS, EDITED_WEB, LOCAL, NEW, OLD, make_lab, measure  # noqa: F401

SHIPPED_RUN = "20261226T085727Z-3cb5"
ONE_REPETITION = {"param/repetitions": 1}


@pytest.fixture
def lab(make_lab):
    return make_lab()


def ship(lab, *arguments, **changes):
    return measure(replace(lab, store=Store(lab.store.root / "_reference")), *arguments, run_id=SHIPPED_RUN, **changes)


def list_chosen(lab):
    return list(build_grid(lab.store.attempts(), lab.experiment).chosen)


def test_the_newest_of_the_user_beats_every_kind_of_reference(lab):
    older = measure(lab, day=1)
    user_attempt = measure(lab, day=2)
    imported = measure(lab, day=3, is_reference=True)
    copied = lab.store.adopt(replace(user_attempt, started="2026-01-04T00:00:00+00:00"), SHIPPED_RUN)
    shipped = ship(lab, day=5)
    invalid = measure(lab, day=6, exclusions=["dirty"])

    choice = build_grid(lab.store.attempts(), lab.experiment)

    assert (choice.chosen, choice.invalid, choice.set_aside) == ((user_attempt,), (invalid,), ())
    assert (choice.pooled, choice.replaced) == ([user_attempt, older], (shipped, copied, imported))


def test_an_attempt_that_starts_in_the_future_hides_no_later_one(lab):
    measure(lab, started="2999-01-01T00:00:00+00:00")
    later = measure(lab, day=1)

    assert list_chosen(lab) == [later]


def test_the_reference_fills_what_the_user_has_not_measured_validly(lab):
    shipped = ship(lab, OLD, day=2)
    measure(lab, OLD, day=3, exclusions=["dirty"])
    user_attempt = measure(lab, day=1)

    assert list_chosen(lab) == [user_attempt, shipped]


def test_other_inputs_set_aside_only_the_reference_of_the_same_environment(lab, make_lab):
    beside = ship(lab, OLD)
    elsewhere = ship(make_lab(facts=LOCAL | {"provider": "host"}), OLD)
    user_attempt = measure(lab, inputs=ONE_REPETITION)

    choice = build_grid(lab.store.attempts(), lab.experiment)

    assert choice.chosen == (user_attempt, elsewhere)
    assert choice.set_aside == ((beside, ("param/repetitions",)),)


def test_edited_files_set_the_reference_aside_once_the_user_has_results(lab, make_lab):
    shipped = ship(lab, OLD)
    edited = make_lab(EDITED_WEB, facts=LOCAL | {"provider": "host"})
    assert list_chosen(edited) == [shipped]

    user_attempt = measure(edited)
    assert list_chosen(edited) == [user_attempt]


def test_a_copy_of_an_old_reference_does_not_conflict_with_the_current_one(lab):
    measure(lab, OLD, day=1, inputs=ONE_REPETITION, is_reference=True)
    current = ship(lab, day=2)

    assert list_chosen(lab) == [current]


def test_the_users_own_of_different_inputs_are_refused(lab):
    measure(lab, OLD, day=1)
    measure(lab, day=2, inputs=ONE_REPETITION)

    _, detail = describe_mixed(build_grid(lab.store.attempts(), lab.experiment))
    assert " ".join(detail.split()).endswith("differ in --reps")


@pytest.mark.parametrize(
    ("folder", "name"),
    [("0001", "attempt 1"), ("0001-0.8.0", "attempt 1 of release 0.8.0"), ("0001-7c1e09ab", "attempt 1-7c1e09ab")],
)
def test_every_form_of_a_folder_has_its_name(lab, folder, name):
    attempt = measure(lab, release="0.8.0")
    assert format_attempt(replace(attempt, path=attempt.path.with_name(folder))) == f"{NEW.name} class {name}"


def test_an_import_counts_every_attempt_once_and_keeps_its_owner(lab, tmp_path, capsys):
    file = replace(lab.claims, claims=claims())
    digests = [claim.digest for claim in file.claims]
    there = replace(lab, store=Store(tmp_path / "there"))
    known = lab.store.adopt(measure(there, day=1, claim_digests=digests), "run")
    ship(there, day=2, claim_digests=digests)
    measure(there, day=3)
    measure(there, day=4, claim_digests=digests, quick=True)
    offered = there.store.attempts() + there.store.attempts(quick=True)

    offers = plan_import(offered + offered[-2:], [known], file)
    capsys.readouterr()
    report_offers(offers, [known])
    totals, *warnings = capsys.readouterr().err.splitlines()
    stored = store_offers(offers, lab.store)

    assert totals.startswith("--add: 2 attempts added")
    assert totals.endswith("2 already here, 2 not counted.")
    assert [line.split()[1] for line in warnings] == ["2"]
    assert [(attempt.is_counted, attempt.is_reference) for attempt in stored] == [
        (True, False),
        (True, True),
        (False, False),
    ]


def test_an_import_counts_only_once_the_claims_are_committed(lab, tmp_path):
    offered = [measure(replace(lab, store=Store(tmp_path / "there")))]

    def run_import(state):
        offers = plan_import(offered, lab.store.attempts(), replace(lab.claims, state=state))
        return [attempt.is_counted for attempt in store_offers(offers, lab.store)]

    assert [run_import(state) for state in ("dirty", "dirty", "clean", "clean", "dirty")] == [
        [False],
        [],
        [True],
        [],
        [],
    ]


def test_an_attempt_of_an_unknown_stage_is_named(lab):
    stranger = measure(lab, stage=replace(CLASS, name="pids"))

    grid = build_grid(read_all(lab.store.attempts(), lab.claims), lab.experiment)

    assert not grid.groups
    assert format_attempt(stranger) in describe_omissions(grid)[0]
