"""Stored records name their substitutions by ID; those of earlier releases have only sentences."""

from lab.experiment.substitution.edited import SubstitutionEffect
from lab.experiment.substitution.records import read_effects
from lab.experiment.substitution.table import HANDLER, ROWS, TABLE

STORED_IDS = """
    running-state missing-image service-account priority-class runtime-class runtime-handler image-and-command defaults
    restart-policy probes-and-hooks variables volumes network user page-cache security-profiles placement devices
    device-quota image-pull api-token new-volumes persistent-volumes missing-objects hosts no-services
    api-access image-volumes busybox-args volume-stats namespace grace-period
"""
# 0.19 also stored one-replica and only-pods. The lab now derives both from the replicas and the quota.


def test_every_id_that_attempts_store_has_one_row():
    assert set(STORED_IDS.split()) == ROWS.keys()
    assert all(ROWS[row.id] is row for row in (*TABLE, HANDLER))


def test_an_old_record_has_effects_on_any_container():
    lines = [
        "defaults: the node's network (mostly); no API token",
        "placement (nodeSelector, affinity): removed",
        "Services and DNS (db): no Service provides these hosts",
    ]
    assert read_effects({"substitutions": lines}) == {
        "defaults": SubstitutionEffect(names=(), containers=None),
        "placement": SubstitutionEffect(names=("nodeSelector", "affinity"), containers=None),
        "hosts": SubstitutionEffect(names=("db",), containers=None),
    }
