"""The whole search, from the manifests to the answer, on a simulated node."""

import json
import random
from types import SimpleNamespace

import pytest
import yaml

from lab.core.model import Interrupted
from lab.manifest.pods import make_pod_name
from lab.parsers.starvation import Bottleneck, Starvation
from lab.workload_stages.watch import parser
from lab.workload_stages.watch.parser import parse
from labtools.tryout.limits import trials
from labtools.tryout.limits.search import MOST_ROUNDS
from labtools.tryout.limits.state import SearchStatus
from labtools.tryout.output import limit
from tests.labtools.manifests import parse_workloads
from tests.labtools.tryout.limits.simulated_node import (
    NO_LIMIT,
    Life,
    SimulatedNode,
    container,
    exits,
    fills_heap,
    holds,
    limit_range,
    pod,
    scans,
)


def make_node(program, *objects, limit=64, request=None, **options):
    return SimulatedNode([*objects, pod("web", container("app", limit, request))], {"web/app": program}, **options)


def list_limits(node, title="web/app"):
    return [outcomes[title][0] for outcomes in node.history]


def get_titles(node):
    return {make_pod_name(workload): workload.title for workload in node.workloads}


@pytest.fixture
def answer(capsys):
    """Return a function that searches on a node, and returns the exit code and the answer in one line."""

    def run(node):
        node.search()
        reading = SimpleNamespace(raw=lambda: node.raw, observation=parse(node.raw), cell=SimpleNamespace(version="v1"))
        code = limit.show(node.workloads, get_titles(node), {"watch": [reading]})
        node.output = capsys.readouterr().out
        return code, " ".join(node.output.rpartition("production metrics.")[2].split())

    return run


@pytest.mark.parametrize("limit_mib", [None, 16, 64])
def test_an_idle_server_gets_no_limit_to_paste(answer, limit_mib):
    node = make_node(holds(20, connections=1), limit=limit_mib)
    code, text = answer(node)
    assert code == 0
    assert "was idle: it listens on port 80" in text
    assert "Its peak was 20 MiB" in text
    assert "write:" not in text
    assert "VPA" not in node.output


def test_a_server_under_load_gets_a_limit_and_its_low_request_is_named(answer):
    code, text = answer(make_node(holds(150, connections=1000), request=16))
    assert code == 0
    assert "uses 150 MiB but requests 16Mi" in text
    assert "write:" in text


def test_a_missing_peak_is_not_zero(answer, monkeypatch):
    monkeypatch.setattr(trials, "estimate_peak", lambda peak_mib, samples: None)
    job = pod("web", container("app"), restartPolicy="Never")
    _, text = answer(SimulatedNode([job], {"web/app": exits(0)}))
    assert "Its peak was not measured" in text


def test_a_killed_container_gets_a_quarter_more_than_its_peak(answer):
    node = make_node(holds(150))
    code, text = answer(node)
    assert (code, list_limits(node)) == (0, [64, 128, 256, 192])
    assert "survived 12 s with a memory limit of 192Mi. The margin is 28 % above its peak of 150 MiB." in text
    assert node.lines == [
        "round 1: web/app with 64Mi: OOM-killed after 0 s; trying 128Mi",
        "round 2: web/app with 128Mi: OOM-killed after 0 s; trying 256Mi",
        "round 3: web/app with 256Mi: survived; trying 192Mi",
        "round 4: web/app with 192Mi: survived; keeping that",
    ]
    assert node.durations == [1, 1, 12, 12]


def test_a_failure_without_a_kill_is_tried_under_the_highest_limit(answer):
    node = make_node(fills_heap(150, share=0.75), limit=128)
    code, text = answer(node)
    assert (code, list_limits(node)) == (0, [128, 8000, 256, 181, 215, 197, 272])
    assert "above 215Mi, the lowest limit that it survived. It failed with 197Mi." in text
    assert "trying 8000Mi, to see whether memory is the cause" in node.lines[0]


def test_a_failure_that_stays_has_another_reason(answer):
    node = make_node(exits(2, log="java.lang.OutOfMemoryError"))
    code, text = answer(node)
    assert (code, list_limits(node)) == (3, [64, 8000])
    assert "exited with code 2. It failed with 64Mi and with 8000Mi, so no limit up to that helps." in text
    assert "java.lang.OutOfMemoryError" in node.output


def test_a_failure_under_a_low_bound_has_an_unknown_reason(answer):
    code, text = answer(make_node(exits(2), limit_range("Container", "max", 100)))
    assert code == 3
    assert "To tell whether memory is the cause, change that LimitRange." in text
    assert "helps" not in text


def test_a_log_line_decides_nothing(answer):
    node = make_node(holds(3, log="-XX:AbortVMOnException=java.lang.OutOfMemoryError"), limit=1024)
    code, text = answer(node)
    assert (code, list_limits(node)) == (0, [1024])
    assert "1024Mi, as written. The margin is 1021 MiB above its peak of 3.0 MiB." in text


def test_a_failure_that_does_not_come_back_is_not_blamed_on_memory(answer):
    node = make_node(lambda limit: Life(used=lambda second: 20, exit_code=None if node.history else 1))
    code, text = answer(node)
    assert (code, list_limits(node)[-1]) == (0, 64)
    assert "as written" in text
    assert "It failed in round 1, but not again with 64Mi." in text


def test_a_database_gets_room_for_the_files_that_it_keeps_reading(answer):
    node = make_node(scans(57), limit=None, request=16)
    code, text = answer(node)
    assert (code, list_limits(node)) == (0, [NO_LIMIT, 32, 54, 80])
    assert "above its peak of 60 MiB with the page cache. It read 285 MiB from disk again" in text


def test_a_database_that_does_not_fit_gets_the_lowest_limit_that_it_ran_with(answer):
    code, text = answer(make_node(scans(9000), node_mib=500))
    assert code == 3
    assert "the node has no room for more: raise --node-memory" in text
    assert "the lowest limit that it ran with is 64Mi" in text


def test_a_container_that_stalls_on_memory_has_not_survived(answer):
    node = make_node(lambda limit: Life(used=lambda second: 60, stall=lambda second: second / 2 * (limit < 100)))
    _, text = answer(node)
    assert 125 <= list_limits(node)[-1] <= 150
    assert "stalled for 2.5 of 5 s" in text


def test_reading_files_again_only_at_the_start_is_settled_by_a_longer_watch():
    node = make_node(holds(20, reread=lambda second: 100))
    assert node.search().select(SearchStatus.FOUND)
    assert (list_limits(node), node.durations) == ([64, 64], [12, 36])


def test_killed_workers_count_as_a_kill():
    node = make_node(lambda limit: Life(used=lambda second: min(limit, 90), killed_workers=int(limit < 90)))
    node.search()
    assert list_limits(node) == [64, 128]
    assert "some processes were OOM-killed" in node.lines[0]


def fills_shared_memory(size_mib, leak_mib=0):
    def run(_limit_mib):
        def used(second):
            return 20 + second * (1 + leak_mib)

        return Life(used=used, shared=lambda second: second, shared_size_mib=size_mib)

    return run


@pytest.mark.parametrize(("limit", "found"), [(None, 192), (64, 192), (256, 256)])
def test_growth_towards_the_size_of_shared_memory_is_no_leak(answer, limit, found):
    node = make_node(fills_shared_memory(128), limit=limit)
    code, text = answer(node)
    assert (code, list_limits(node)[-1]) == (0, found)
    assert "above the 148 MiB that it will use when its shared memory is full" in text


def test_other_growth_gets_a_longer_watch_and_then_a_lower_bound(answer):
    node = make_node(fills_shared_memory(128, leak_mib=1))
    code, text = answer(node)
    assert (code, list_limits(node), node.durations) == (3, [64, 64, 128], [12, 24, 36])
    assert "its memory is still rising" in text
    assert "It survived 36 s with 128Mi: take that as a lower bound." in text
    assert text.endswith("try --duration 108.")
    assert "trying again for 36 s" in node.lines[0]


def test_a_heap_that_fills_late_gets_only_a_lower_bound(answer):
    code, text = answer(make_node(lambda limit: Life(used=lambda second: 20, exit_code=1, end_s=limit / 3), limit=32))
    assert code == 3
    assert "under a higher limit it may just last longer" in text


def test_a_slow_start_gets_a_longer_watch_and_no_other_limit():
    node = make_node(holds(20, ready_s=20))
    assert node.search().select(SearchStatus.FOUND)
    assert (list_limits(node), node.durations) == ([64, 64], [12, 36])


def test_a_container_that_never_becomes_ready_gets_the_duration_to_try(answer):
    code, text = answer(make_node(holds(20, ready_s=999)))
    assert code == 3
    assert text.endswith("To tell whether it is only slow, try --duration 108.")


@pytest.mark.parametrize(
    ("rule", "limits"),
    [
        (("Pod", "max", 120), [64, 120, 96]),
        (("Container", "max", 120), [64, 120, 96]),
        (("Container", "maxLimitRequestRatio", 3), [64, 96]),
        (("Pod", "maxLimitRequestRatio", 3), [64, 96]),
    ],
)
def test_the_highest_limit_that_a_limit_range_allows_is_tried(rule, limits):
    node = make_node(holds(71), limit_range(*rule), request=32)
    assert node.search().select(SearchStatus.FOUND)
    assert list_limits(node) == limits


@pytest.mark.parametrize(
    ("objects", "options", "reason"),
    [
        ([limit_range("Pod", "max", 74)], {}, "LimitRange rules sets a max of 74Mi per Pod: change that LimitRange."),
        ([limit_range("Container", "maxLimitRequestRatio", 2)], {}, "of 2 per Container: raise the memory request."),
        ([], {"node_mib": 74}, "the node has no room for more: raise --node-memory."),
    ],
)
def test_a_bound_is_named_with_its_remedy(answer, objects, options, reason):
    code, text = answer(make_node(holds(71), *objects, request=37, **options))
    assert code == 0
    assert "74Mi. The margin is 4 % above its peak of 71 MiB. The margin is below 25 % because" in text
    assert reason in text
    code, text = answer(make_node(holds(75), *objects, request=37, **options))
    assert code == 3
    assert "it was OOM-killed with 74Mi, and" in text
    assert text.endswith(reason)


@pytest.mark.parametrize(
    ("size", "request_mib", "reason"),
    [(37, 60, "64Mi. The margin is 72 % above its peak of 37 MiB. It is that large because the limit has to exceed"),
     (3, 8, "32Mi. The margin is 29 MiB above its peak of 3.0 MiB. 32Mi is the lowest limit that the lab recommends.")],
)  # fmt: skip
def test_a_large_margin_has_its_true_reason(answer, size, request_mib, reason):
    assert reason in answer(make_node(holds(size), limit=None, request=request_mib))[1]


def test_a_written_limit_with_a_thin_margin_says_what_to_change(answer):
    _, text = answer(make_node(holds(60)))
    assert "as written. The margin is 6 % above its peak of 60 MiB. The lab keeps a limit that works" in text


def test_a_peak_that_follows_the_limit_does_not_raise_it_forever():
    node = make_node(lambda limit: Life(used=lambda second: 0.9 * limit + 30), limit=128)
    assert node.search().select(SearchStatus.FOUND)
    assert 1.25 * 300 <= list_limits(node)[-1] <= 640


def test_seven_pods_need_no_more_rounds_than_the_slowest():
    programs = {f"web{number}/app": holds(150 + 10 * number, after_s=number) for number in range(7)}
    pods = [pod(f"web{number}", container(limit=32)) for number in range(7)]
    together = SimulatedNode(pods, programs).search()
    alone = [SimulatedNode([item], programs).search() for item in pods]
    assert len(together.select(SearchStatus.FOUND)) == 7
    assert len(together.rounds) == max(len(search.rounds) for search in alone) == 5


def test_seven_broken_pods_need_two_rounds():
    pods = [pod(f"web{number}", container(limit=64)) for number in range(7)]
    node = SimulatedNode(pods, {f"web{number}/app": exits(1) for number in range(7)})
    assert len(node.search().select(SearchStatus.OTHER_PROBLEM)) == 7
    assert len(node.history) == 2


def test_a_search_does_not_lose_its_margin_to_the_trials_of_another():
    pods = [pod("small", container(limit=64)), pod("heap", container(limit=64))]
    node = SimulatedNode(pods, {"small/app": holds(300), "heap/app": fills_heap(40)}, node_mib=700)
    assert len(node.search().select(SearchStatus.FOUND)) == 2
    assert list_limits(node, "small/app")[-1] >= 375


@pytest.mark.parametrize("database", [holds(150), fills_heap(50)], ids=["killed", "out of heap"])
@pytest.mark.parametrize("names", [("client", "db"), ("db", "client")], ids=["client first", "database first"])
def test_a_client_that_fails_with_its_database_keeps_its_limit(database, names):
    programs = {"client/app": holds(20, needs="db/app"), "db/app": database}
    node = SimulatedNode([pod(name, container(limit=64)) for name in names], programs, has_services=True)
    assert len(node.search().select(SearchStatus.FOUND)) == 2
    assert list_limits(node, "client/app")[-1] == 64


def test_a_limit_beside_a_broken_client_says_that_its_load_is_missing(answer):
    pods = [pod(name, container(limit=64)) for name in ("client", "db")]
    _, text = answer(SimulatedNode(pods, {"client/app": exits(1), "db/app": holds(20)}, has_services=True))
    assert "It may need more once client/app works." in text


@pytest.mark.parametrize(("setup", "code"), [(holds(100, exit_code=0, end_s=3), 0), (exits(1), 3)])
def test_a_container_waits_for_the_limit_of_its_init_container(answer, setup, code):
    objects = [pod("web", container(limit=64), initContainers=[container("setup", limit=64)])]
    node = SimulatedNode(objects, {"web/setup": setup, "web/app": holds(20)})
    assert answer(node)[0] == code
    assert {outcomes["web/app"][0] for outcomes in node.history if "web/app" in outcomes} <= {64}


def test_a_pod_level_limit_is_searched_for_containers_without_one(answer):
    node = SimulatedNode([pod("web", container(), resources={"limits": {"memory": "64Mi"}})], {"web/app": holds(100)})
    assert answer(node)[0] == 0
    assert yaml.safe_load(node.output.partition("write:")[2])["resources"]["limits"] == {"memory": "128Mi"}


@pytest.mark.parametrize("is_kept", [True, False])
def test_an_interrupted_search_shows_its_rounds_and_recommends_nothing(capsys, is_kept):
    node = make_node(holds(500))

    def interrupt(number):
        if number == 3:
            node.raw["round-3-pods-1.json"] = "{"
            raise Interrupted

    node.before_round = interrupt
    with pytest.raises(Interrupted):
        node.search()
    limit.show_unfinished(get_titles(node), SimpleNamespace(raw=lambda: node.raw, path="kept"), is_kept=is_kept)
    output = " ".join(capsys.readouterr().out.split())
    assert "round 2 128Mi 128 MiB OOM-killed" in output
    assert "The search stopped after 2 rounds: no limit is recommended." in output
    assert ("is in kept." in output, "add --results" in output) == (is_kept, not is_kept)


def test_a_failure_under_a_shared_or_capped_probe_names_the_bound(answer):
    pods = [pod(f"web{number}", container(limit=128)) for number in range(3)]
    _, text = answer(SimulatedNode(pods, {f"web{number}/app": fills_heap(300) for number in range(3)}, node_mib=3500))
    assert text.count("To tell whether memory is the cause, raise --node-memory.") == 3
    _, text = answer(make_node(exits(1), limit_range("Container", "max", 512)))
    assert text.endswith("512Mi per Container: to try more, change that LimitRange.")


def make_shared_pod(first, second, second_limit=None):
    objects = [pod("web", container("a", 64), container("b", second_limit), resources={"limits": {"memory": "128Mi"}})]
    return SimulatedNode(objects, {"web/a": first, "web/b": second})


@pytest.mark.parametrize(("second", "limit", "code"), [(exits(1), 32, 3), (scans(200), None, 0)])
def test_the_search_for_a_pod_level_limit_ends(answer, second, limit, code):
    node = make_shared_pod(holds(400), second, limit)
    assert answer(node)[0] == code
    assert len(node.history) < 12


def test_a_pod_level_limit_that_grows_with_a_container_has_the_margin_too(answer):
    node = make_shared_pod(holds(200), holds(115))
    assert answer(node)[0] == 0
    assert list_limits(node, "web/b")[-1] >= 1.25 * 315


def test_no_yaml_is_printed_that_a_limit_range_would_reject(answer):
    containers = [container("a", 64), container("b", 64, 32)]
    programs = {"web/a": lambda limit: Life(used=lambda second: 100 + second / 2), "web/b": holds(130)}
    _, text = answer(SimulatedNode([limit_range("Pod", "maxLimitRequestRatio", 2), pod("web", *containers)], programs))
    assert "container b survived" in text
    assert "write:" not in text


def test_a_margin_that_the_page_cache_fills_is_qualified(answer):
    assert "With the page cache it used 203 MiB" in answer(make_node(scans(200), limit=210))[1]


def test_the_node_is_not_full_of_limits_that_nothing_uses():
    setup = container("setup", 64)
    pods = [pod("broken", container(limit=2048, request=64)), pod("web", container(limit=64), initContainers=[setup])]
    programs = {"broken/app": exits(1), "web/app": holds(500), "web/setup": holds(500, exit_code=0, end_s=3)}
    search = SimulatedNode(pods, programs, node_mib=1000).search()
    assert [search.targets[target].limit_mib for target in search.select(SearchStatus.FOUND)] == [640, 640]


def test_a_lower_bound_is_not_the_limit_of_a_probe(answer):
    node = make_node(
        lambda limit: Life(used=lambda second: 20, ready_s=15, exit_code=int(limit < 100) or None, end_s=20)
    )
    assert "with 8000Mi, and needs more than 64 MiB: take that as a lower bound" in answer(node)[1]


def test_one_stray_exit_does_not_raise_the_limit(answer):
    node = make_node(lambda limit: Life(used=lambda second: 150, exit_code=1 if len(node.history) == 3 else None))
    _, text = answer(node)
    assert list_limits(node)[-1] == 192
    assert "It failed in round 4, but not again with 192Mi." in text


@pytest.mark.parametrize(("policy", "code"), [("Always", 3), ("Never", 0)])
def test_a_container_that_will_be_restarted_has_not_completed(answer, policy, code):
    node = SimulatedNode([pod("web", container(limit=64), restartPolicy=policy)], {"web/app": exits(0, end_s=3)})
    assert answer(node)[0] == code


def test_a_job_that_still_runs_gets_no_limit(answer):
    code, text = answer(SimulatedNode([pod("web", container(), restartPolicy="Never")], {"web/app": holds(20)}))
    assert code == 3
    assert text.endswith("it had not completed after 12 s. Its peak of 20 MiB is a lower bound. Try --duration 36.")


def make_loaded_server(load, *, limit=None, has_services=True):
    template = {"spec": {"restartPolicy": "Never", "containers": [container(limit=48)]}}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "load"}, "spec": {"template": template}}
    programs = {"web/app": holds(20, connections=1000), "load/app": load}
    return SimulatedNode([pod("web", container(limit=limit)), job], programs, has_services=has_services)


@pytest.mark.parametrize("limit_mib", [None, 16, 48])
@pytest.mark.parametrize(
    ("load", "needs_time"),
    [(holds(20), True), (holds(20, connections=1000), True), (exits(1), False)],
    ids=["running", "listening", "failed"],
)
def test_a_server_gets_no_limit_while_its_load_is_unfinished(answer, load, needs_time, limit_mib):
    node = make_loaded_server(load, limit=limit_mib)
    code, text = answer(node)
    assert code == 3
    assert "Pod web: no limit is recommended for container app: load/app had not completed after 12 s." in text
    assert ("Try --duration 36." in text) == needs_time
    assert "write:" not in node.output


def test_a_server_gets_a_limit_once_its_load_has_completed(answer):
    code, text = answer(make_loaded_server(exits(0, end_s=5)))
    assert code == 0
    assert "limits: {memory: 32Mi}" in text


@pytest.mark.parametrize(("spec", "count"), [({}, 0), ({"parallelism": 4}, 1), ({"completions": 4}, 1)])
def test_a_job_of_several_pods_is_named_as_a_partial_load(spec, count):
    template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "app", "image": "app"}]}}
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "load"}, "spec": spec | {"template": template}}
    workloads = make_loaded_server(exits(0)).workloads[:1] + parse_workloads(json.dumps(job), "job.json")
    assert len(limit.describe_partial_loads(workloads)) == count


def test_a_job_that_cannot_reach_a_server_is_not_its_load(answer):
    assert "limits: {memory: 32Mi}" in answer(make_loaded_server(holds(20), has_services=False))[1]


def test_a_server_that_is_never_restarted_is_not_its_own_load(answer):
    node = SimulatedNode([pod("web", container(), restartPolicy="Never")], {"web/app": holds(20, connections=1000)})
    assert answer(node)[0] == 0


@pytest.mark.parametrize(("request_mib", "fields"), [(None, "request and limit"), (16, "limit")])
def test_a_limit_far_above_the_peak_comes_with_a_lower_one_to_test(answer, request_mib, fields):
    code, text = answer(make_node(holds(40), limit=512, request=request_mib))
    assert code == 0
    assert f"To test a lower one, set its memory {fields} to 52Mi and search again." in text
    assert "far above" not in answer(make_node(holds(40), limit=52))[1]


def generate_node(seed):
    """Return a node with a few pods of any kind, and the lowest limit with which each program works."""
    rng = random.Random(seed)
    objects, programs, needs = [], {}, {}
    rule = rng.choice([None, None, ("Container", "max", 400), ("Pod", "max", 700), ("Pod", "maxLimitRequestRatio", 6)])
    if rule:
        objects.append(limit_range(*rule))
    for number in range(rng.randint(1, 4)):
        containers = []
        for name in ("app", "helper")[: rng.randint(1, 2)]:
            size_mib = rng.randint(5, 500)
            title = f"web{number}/{name}"
            kinds = [
                (holds(size_mib, after_s=rng.randint(0, 3)), size_mib),
                (fills_heap(size_mib, share=0.5), 2 * size_mib),
                (scans(size_mib), size_mib + 3),
                (exits(1), NO_LIMIT),
            ]
            programs[title], needs[title] = rng.choices(kinds, weights=[4, 2, 2, 1])[0]
            limit_mib = rng.choice([16, 50, 64, 128, 300] + ([] if rule else [None]))
            request_mib = rng.choice([None, (limit_mib or 64) // 2])
            containers.append(container(name, limit_mib, request_mib))
        objects.append(pod(f"web{number}", *containers))
    requested_mib = 300 * len(programs)
    node_mib = rng.choice([requested_mib, 20000])
    node = SimulatedNode(objects, programs, node_mib=node_mib, has_services=rng.random() < 0.3)
    return node, needs, bool(rule) or node_mib < 20000


@pytest.mark.matrix
@pytest.mark.parametrize("seed", range(60))
def test_any_search_ends_within_its_bounds_and_recommends_only_what_worked(answer, seed):
    node, needs, is_bounded = generate_node(seed)
    code, _ = answer(node)
    search = limit.Search.replay(node.raw)
    assert len(node.history) < MOST_ROUNDS
    assert node.refusals == []
    assert (code == 0) == (len(search.select(SearchStatus.FOUND)) == len(needs))
    for target, item in search.targets.items():
        need_mib = needs[target.title]
        if item.status is not SearchStatus.FOUND:
            assert is_bounded or need_mib == NO_LIMIT
            continue
        results = [outcomes[target.title] for outcomes in node.history]
        assert results[-1] == (item.limit_mib, True)
        assert (item.limit_mib, False) not in results
        if item.limit_mib != results[0][0]:
            assert item.obstacle or item.limit_mib >= 1.25 * need_mib
            assert item.limit_mib * 2 / 3 < need_mib or item.limit_mib <= 36


@pytest.fixture
def starved_if_unready(monkeypatch):
    starvation = Starvation(cause=Bottleneck.MACHINE, seconds=12, waited_s=9, ran_s=3, other_cores=1.7)

    def find_starved_containers(listed, *_):
        return {item.name: starvation for item in listed.containers if item.status.is_running and not item.status.ready}

    monkeypatch.setattr(parser, "find_starved_containers", find_starved_containers)


def test_a_round_on_a_starved_node_is_repeated_with_the_same_limit(answer, starved_if_unready):
    node = make_node(lambda limit_mib: Life(used=lambda second: 150, ready_s=99 if len(node.history) == 2 else 0))
    code, _ = answer(node)

    assert (code, list_limits(node)) == (0, [64, 128, 256, 256, 192])
    assert "round 3: web/app with 256Mi: undecided on a starved node; trying again" in node.lines


def test_a_node_that_stays_starved_gives_no_limit_and_blames_no_container(answer, starved_if_unready):
    node = make_node(holds(20, ready_s=99))
    code, text = answer(node)

    assert (code, list_limits(node)) == (3, [64, 64, 64])
    assert "cannot tell whether it works, because the node was starved: it ran at 25% of its speed" in text
