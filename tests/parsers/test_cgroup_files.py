"""The cgroup files that an experiment adds, from the output of grep to the verdict of a claim."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.claims.expressions import evaluate_condition
from lab.core.blame import Blame
from lab.core.model import CommandError
from lab.nodes.host import Command, LocalHost
from lab.parsers.cgroup_files import CGROUPS, parse_cgroup_files
from lab.parsers.inside import Sourced
from lab.parsers.node import ObservedCgroup
from lab.stages.common.values.pod_values import CGROUP_FILES
from lab.stages.kernel import READ_FILES
from tests.helpers.captures import cell_of

POD = "/kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-pod1_2.slice"
FILES = {
    "cpu.pressure": [
        "some avg10=62.74 avg60=0.00 avg300=0.00 total=13378785",
        "full avg10=62.42 avg60=0.00 avg300=0.00 total=0",
    ],
    "cgroup.pressure": ["1"],
    "pids.events": ["max 0"],
    "pids.max": ["max"],
    "cpu.stat": ["nr_periods 200", "core_sched.force_idle_usec 3"],
    "cpu.stat.local": ["throttled_usec 7"],
    "io.stat": ["98:0 rbytes=4096 wbytes=8192 cost.usage=5", "7:0 "],
    "io.max": ["8:16 rbps=2097152 wbps=max"],
    "io.weight": ["default 100", "8:16 170"],
    "misc.max": ["sev max", "sev_es 4"],
    "dmem.max": ["drm/0000:03:00.0/vram0 1073741824"],
    "memory.numa_stat": ["anon N0=4096 N1=0", "file N0=0 N1=8192"],
    "hugetlb.2MB.numa_stat": ["total=2097152 N0=2097152"],
    "hugetlb.2MB.events": ["max 2"],
    "memory.stat": ["anon 3145728", "file 1048576", "pgfault 9"],
    "cgroup.procs": ["512", "77"],
    "cgroup.controllers": ["cpuset cpu io"],
    "cpuset.cpus.effective": ["2"],
    "vendor.stat": ["first 1", "second 2"],
}


def read_cgroup(files):
    output = "".join(f"/sys/fs/cgroup{POD}/{name}:{line}\n" for name, lines in files.items() for line in lines)
    return ObservedCgroup(more=parse_cgroup_files(output, "files.txt")[POD])


def evaluate(expression):
    return evaluate_condition(expression, cell_of("v1.37.1"), CGROUP_FILES.build_view(read_cgroup(FILES)))


@pytest.mark.parametrize(
    "expression",
    [
        "cpu_pressure.some.total == 13378785 and cpu_pressure['full'].avg10 == 62.42",
        "pids_events.max == 0 and hugetlb_2MB_events.max == 2 and cpu_stat_local.throttled_usec == 7",
        "cpu_stat.core_sched_force_idle_usec == 3 and 'nr_periods' in cpu_stat",
        "io_stat['98:0'].wbytes == 8192 and io_stat['98:0'].cost_usage == 5",
        "list(io_stat) == ['98:0', '7:0'] and len(io_stat) == 2 and sorted(io_stat) == ['7:0', '98:0']",
        "all(io_max[device].wbps > io_max[device].rbps for device in io_max)",
        "io_weight.default == 100 and io_weight['8:16'] == 170",
        "misc_max.sev == 'max' and misc_max.sev_es == 4",
        "dmem_max['drm/0000:03:00.0/vram0'] == 1073741824",
        "memory_numa_stat.file.N1 == 8192 and hugetlb_2MB_numa_stat.total == 2097152",
    ],
)
def test_a_claim_reads_a_file_by_key(expression):
    result = evaluate(expression)
    assert (result.value, result.reason) == (True, "")


@pytest.mark.parametrize(
    "expression",
    [
        "'some avg10' in cpu_pressure and 'full avg10=62' in cpu_pressure and 'other' not in cpu_pressure",
        "pids_events == 'max 0' and pids_events != 'max 1' and pids_events in ['max 0', 'max 1']",
        "same(pids_events, pids_events) and pids_events != hugetlb_2MB_events and pids_events[4:] == 0",
        "'98:0' in io_stat and '8:0 rbytes=0' not in io_stat and 'wbps=max' in io_max",
        "'512' in cgroup_procs and '77' in cgroup_procs",
        "'first 1' in vendor_stat and 'second 2' in vendor_stat",
        "'cpu' in cgroup_controllers and cpuset_cpus_effective == '2' and cgroup_pressure == 1 and pids_max > 5",
    ],
)
def test_a_comparison_with_a_text_reads_the_whole_file(expression):
    result = evaluate(expression)
    assert (result.value, result.reason) == (True, "")


@pytest.mark.parametrize(
    ("expression", "reason"),
    [
        ("cpu_pressure.most.total > 0", "cpu_pressure has no most; its keys are some, full"),
        ("cpu_pressure.some.avg5 > 0", "cpu_pressure.some has no avg5; its keys are avg10, avg60, avg300, total"),
        ("'nr_bursts' in cpu_stat", "cpu_stat has no nr_bursts; its keys are nr_periods, core_sched_force_idle_usec"),
        ("io_stat['7:0'].rbytes == 0", "io_stat['7:0'] has no rbytes; it has no keys"),
    ],
)
def test_a_key_that_a_file_lacks_is_an_error_of_the_claim(expression, reason):
    result = evaluate(expression)
    assert (result.value, result.reason, result.blame) == (None, reason, Blame.PODS)


@pytest.mark.parametrize(
    "expression",
    [
        "mib(memory_stat.anon) == 3 and mib(memory_stat.anon + memory_stat.file) == 4",
        "memory_stat.anon == 3145728 and memory_stat.anon > '2Mi'",
        "mib(io_stat['98:0'].wbytes) == 1 / 128 and mib(memory_numa_stat.file.N1) == 1 / 128",
        "mib(hugetlb_2MB_numa_stat.total) == 2 and mib(dmem_max['drm/0000:03:00.0/vram0']) == 1024",
    ],
)
def test_mib_accepts_a_key_that_counts_bytes(expression):
    result = evaluate(expression)
    assert (result.value, result.reason) == (True, "")


@pytest.mark.parametrize("key", ["memory_stat.pgfault", "cpu_stat.nr_periods", "hugetlb_2MB_events.max"])
def test_mib_refuses_a_key_that_counts_something_else(key):
    assert "mib() requires" in evaluate(f"mib({key}) > 0").reason


def read_from_disk(folder, files, names):
    """Return the view of a cgroup with these files, of which the stage reads those with ``names``."""
    (folder / "pod").mkdir()
    for name, text in files.items():
        (folder / "pod" / name).write_text(text)
    argv = ("sh", "-c", READ_FILES, "sh", str(folder), *(f"--include={name}" for name in names))
    output = LocalHost().run(Command(argv=argv)).stdout.replace(str(folder), CGROUPS)
    return CGROUP_FILES.build_view(ObservedCgroup(more=parse_cgroup_files(output, "files.txt").get("/pod", {})))


@pytest.mark.parametrize(
    ("names", "expression", "value"),
    [
        (["io.max"], "io_max == '' and len(io_max) == 0 and not io_max and '8:0' not in io_max", True),
        (["io.max"], "io_max['8:0'].wbps > 0", None),
        (["cpuset.cpus", "pids.max"], "cpuset_cpus == '' and pids_max == 'max'", True),
        (["pids.max"], "pids_max == 'max'", True),
        (["rdma.max"], "rdma_max == ''", None),
        (["io.max", "rdma.max"], "rdma_max == ''", None),
    ],
)
def test_an_empty_file_is_an_empty_text_and_an_absent_one_is_unknown(tmp_path, names, expression, value):
    view = read_from_disk(tmp_path, {"io.max": "", "cpuset.cpus": "\n", "pids.max": "max\n"}, names)
    assert evaluate_condition(expression, cell_of("v1.37.1"), view).value is value


def test_a_folder_that_cannot_be_read_is_an_error(tmp_path):
    with pytest.raises(CommandError, match="No such file"):
        LocalHost().run(Command(argv=("sh", "-c", READ_FILES, "sh", str(tmp_path / "absent"))))


def test_a_file_that_is_emptied_between_the_two_reads_keeps_its_lines():
    output = f"{CGROUPS}{POD}/cgroup.procs:7\n{CGROUPS}{POD}/cgroup.procs\n"
    assert parse_cgroup_files(output, "files.txt")[POD]["cgroup_procs"].text == "7"


def test_a_counter_of_zero_is_neither_true_nor_false():
    assert "neither true nor false" in evaluate("not pids_events").reason


def test_a_verdict_quotes_the_value_and_not_its_whole_file():
    assert evaluate("cpu_pressure.some.total > 0").format_reads() == "; found cpu_pressure.some.total=13378785"


def test_each_value_is_exported_with_its_own_line():
    rows = {row.quantity: (row.value, row.source) for row in CGROUP_FILES.list_values(read_cgroup(FILES))}
    assert rows["cpu_pressure some total"] == (13378785, "files.txt:1")
    assert rows["cpu_pressure full avg10"] == (62.42, "files.txt:2")


def test_an_empty_file_has_a_row_too():
    files = parse_cgroup_files(f"{CGROUPS}{POD}/io.max\n{CGROUPS}{POD}/cpuset.cpus\n", "files.txt")[POD]
    rows = {row.quantity: (row.value, row.source) for row in CGROUP_FILES.list_values(ObservedCgroup(more=files))}
    assert (rows["io_max"], rows["cpuset_cpus"]) == (("none", "files.txt:1"), ("none", "files.txt:2"))


def drop_sources(content):
    return content.value if isinstance(content, Sourced) else {key: drop_sources(item) for key, item in content.items()}


KEYS = st.from_regex(r"[a-z][a-z0-9_]{0,8}|[0-9]{1,3}:[0-9]{1,3}", fullmatch=True)
VALUES = st.integers(-1, 2**64) | st.just("max") | st.integers(0, 10000).map(lambda number: number / 100)
RECORDS = st.dictionaries(KEYS, VALUES, min_size=1, max_size=5)


@given(RECORDS, st.dictionaries(KEYS, RECORDS, min_size=1, max_size=4))
def test_every_written_value_is_read_back(flat, nested):
    def write_pairs(record):
        return " ".join(f"{key}={value}" for key, value in record.items())

    files = read_cgroup(
        {
            "memory.events": [f"{key} {value}" for key, value in flat.items()],
            "io.stat": [f"{key} {write_pairs(record)}" for key, record in nested.items()],
            "hugetlb.1GB.numa_stat": [write_pairs(flat)],
        }
    ).more
    assert [drop_sources(file.content) for file in files.values()] == [flat, nested, flat]


WORDS = st.sampled_from(["max", "0", "1.5", "a.b", "a_b", "a=1", "a=2", "b=", "=", "a=b=c", "x/y:z", "/a.b:c", ""])


@given(st.sampled_from(list(FILES)), st.lists(st.lists(WORDS, min_size=1, max_size=3).map(" ".join), min_size=1))
def test_no_word_of_any_content_is_dropped(name, lines):
    def count_words(content):
        if isinstance(content, Sourced):
            return 1
        return sum(1 + count_words(item) for item in content.values())

    [file] = read_cgroup({name: lines}).more.values()

    assert file.text == "\n".join(lines)
    if isinstance(file.content, Sourced):
        assert file.view() == file.content.value == file.text
    else:
        # A word such as a=1 is a key and a value, unless it is a whole key or value itself.
        assert len(file.text.split()) <= count_words(file.content) <= len(file.text.split()) + file.text.count("=")
