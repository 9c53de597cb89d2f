"""Which mode the flags of `lab try` select, and what each mode runs."""

import pytest

from lab.core.model import UsageError
from labtools.tryout import dry_run, live, modes
from labtools.tryout.choice import choose_mode
from labtools.tryout.limits.stage import LIFE_STAGE, SAMPLING_STAGE
from labtools.tryout.request import TryFlags
from labtools.tryout.rounds import EXTENSION_FILE


def choose(**flags):
    return choose_mode(TryFlags(paths=["."], **flags))


@pytest.mark.parametrize(
    ("flags", "mode", "stages", "needs_pods"),
    [
        ({}, modes.Cgroups, ["kernel"], False),
        ({"keep": True}, modes.Cgroups, ["kernel"], True),
        ({"cpu": True}, modes.Cpu, ["kernel", "cpu"], True),
        ({"real_images": True}, modes.Watch, ["watch"], True),
        ({"real_images": True, "duration_s": 5}, modes.Watch, ["watch"], True),
        ({"real_images": True, "duration_s": 5, "keep": True}, modes.Watch, ["watch"], True),
        ({"real_images": True, "keep": True, "find_limit": True}, modes.FindLimit, ["watch"], True),
    ],
)
def test_the_flags_select_one_mode(flags, mode, stages, needs_pods):
    chosen = choose(**flags)
    assert type(chosen) is mode
    assert [stage.name for stage in chosen.list_stages([])] == stages
    assert (chosen.needs_pods, chosen.keeps) == (needs_pods, "keep" in flags)


def test_the_flags_decide_how_a_watch_ends():
    [settling] = choose(real_images=True).list_stages([])
    assert settling.checkpoint == EXTENSION_FILE
    assert choose(real_images=True, duration_s=5).list_stages([]) == (LIFE_STAGE,)
    assert choose(real_images=True, duration_s=5, keep=True).list_stages([]) == (SAMPLING_STAGE,)


def test_live_gets_the_context(tmp_path, monkeypatch):
    manifest = tmp_path / "pod.yaml"
    manifest.write_text("{apiVersion: v1, kind: Pod, spec: {containers: [{name: a, image: b}]}}")
    passed = []
    monkeypatch.setattr(dry_run, "dry_run", lambda workloads, context, kubeconfig, objects: passed.append(context))
    flags = TryFlags(paths=[str(manifest)], live=True, context="prod")

    assert choose_mode(flags) is None
    live.run(flags)
    assert passed == ["prod"]


@pytest.mark.parametrize("flags", [{}, {"duration_s": 5}, {"keep": True}, {"find_limit": True}])
def test_every_watch_measures_volumes_more_often(flags):
    assert choose(real_images=True, **flags).build_tables()["kubelet"]["volumeStatsAggPeriod"] == "3s"


@pytest.mark.parametrize(
    ("flags", "words"),
    [
        ({"live": True, "strict": True, "provider_flags": ["--host"]}, "remove --strict, --host"),
        ({"context": "prod"}, "only --live uses your cluster"),
        ({"find_limit": True}, "only --real-images runs your images"),
        ({"real_images": True, "cpu": True}, "busy loop"),
        ({"image_archives": ["a:1=a.tar"]}, "only --real-images and --keep"),
        ({"keep": True, "image_archives": ["a.tar"]}, "is not REFERENCE=ARCHIVE"),
        ({"keep": True, "image_archives": ["a:1=a.tar", "a:1=b.tar"]}, "twice"),
    ],
)
def test_flags_that_contradict_each_other_are_refused(flags, words):
    with pytest.raises(UsageError, match=words):
        choose(**flags)
