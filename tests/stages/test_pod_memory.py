"""The node script that samples memory, on a fake cgroup and on this process's own mappings."""

import mmap
import os

import pytest

MIB = 1 << 20


@pytest.fixture
def read(scripts, tree):
    """Return a function that samples a cgroup with these entries of memory.stat."""

    def read_usage(pressure="some avg10=0.00 total=700\nfull avg10=0.00 total=5", **stat):
        files = {"memory_pressure": pressure} if pressure else {}
        text = "\n".join(f"{key} {value}" for key, value in stat.items())
        return scripts.pod_memory.read_usage(tree("pod", memory_stat=text, cgroup_procs=os.getpid(), **files))

    return read_usage


def test_shared_memory_is_used_and_not_cache(read):
    usage = read(anon=1000, shmem=200, file=230, sock=4, kernel=50, slab_reclaimable=10)
    assert (usage["used"], usage["cache"]) == (1244, 40)


@pytest.mark.parametrize(("refaults", "reclaimed", "pages"), [(30, 50, 30), (30, 0, 0)])
def test_only_files_that_this_cgroup_has_lost_are_read_again(read, refaults, reclaimed, pages):
    assert read(workingset_refault_file=refaults, pgsteal=reclaimed)["reread"] == pages * mmap.PAGESIZE


@pytest.mark.parametrize(("scanned", "stall_us"), [(1, 700), (0, 0)])
def test_a_stall_counts_only_if_the_cgroup_had_to_give_memory_back(read, scanned, stall_us):
    assert read(pgscan=scanned)["stall_us"] == stall_us


def test_missing_counters_are_not_zero(read):
    usage = read(pressure=None, anon=1)
    assert (usage["reread"], usage["stall_us"]) == (None, None)


def test_shared_memory_can_grow_to_the_size_of_its_mappings(read):
    before = read(shmem=2 * MIB)["shared_size"]
    with mmap.mmap(-1, 64 * MIB), mmap.mmap(-1, 8 * MIB, flags=mmap.MAP_PRIVATE):
        mapped = read(shmem=2 * MIB, file_mapped=3 * MIB)
        in_files = read(shmem=before + 100 * MIB, file_mapped=3 * MIB)
    assert (mapped["shared"], mapped["shared_size"]) == (2 * MIB, before + 64 * MIB)
    assert in_files["shared"] == 0
