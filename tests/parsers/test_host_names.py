"""Host names and failed lookups in commands, settings and logs."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.parsers.host_names import FAILED_LOOKUP, find_service_hosts, names_service


def find(text, name="db"):
    return list(find_service_hosts(text, name, "shop", is_local=True))


@pytest.mark.parametrize(
    ("text", "members"),
    [
        ("postgres://user:secret@db/orders", [""]),
        ("DB_HOST=db", [""]),
        ("psql -h db", [""]),
        ("echo >/dev/tcp/db/5432", [""]),
        ("db.shop.svc.cluster.local.", [""]),
        ("PEERS=db-0.db,db-1.db", ["db-0", "db-1"]),
        ("check db-$i.db", ["db-$i"]),
        ("POSTGRES_DB=db", []),
        ("db --check", []),
        ("db: cannot open /var/lib/db", []),
        ("sqlite3 orders.db", []),
        ("wget http://db.example.com/ http://mydb/ http://db-tools/", []),
        ("ping db.other", []),
    ],
)
def test_a_name_is_a_host_only_where_a_program_would_take_it_for_one(text, members):
    assert find(text) == members


def test_the_variable_of_a_service_exists_only_in_its_namespace():
    assert names_service("$(MY_DB_SERVICE_HOST)", "my-db", "shop", is_local=True)
    assert not names_service("$(MY_DB_SERVICE_HOST)", "my-db", "shop", is_local=False)
    assert not names_service("$(MY_DB_SERVICE_HOST)", "db", "shop", is_local=True)


@given(st.from_regex(r"[a-z][a-z0-9-]{0,20}[a-z0-9]", fullmatch=True), st.text(), st.sampled_from(["x", "-x", ".x"]))
def test_a_url_has_its_own_host_and_no_prefix_of_it(name, before, rest):
    assert "" in find(f"{before} tcp://{name}:80/", name)
    assert find(f"://{name}{rest}/", name) == []


@pytest.mark.parametrize(
    ("line", "is_lookup"),
    [
        ("nc: bad address 'orders'", True),
        ("dial tcp: lookup db on 10.96.0.10:53: no such host", True),
        ('nginx: [emerg] host not found in upstream "api"', True),
        ("socket.gaierror: [Errno -2] Name does not resolve", True),
        ("ERROR 2005 (HY000): Unknown MySQL server host 'db' (-2)", True),
        ("** server can't find db.default.svc.cluster.local: NXDOMAIN", True),
        ("error: unknown host key type", False),
        ('nginx: [emerg] unknown directive "hots"', False),
        ("connect: connection refused", False),
    ],
)
def test_a_failed_lookup_is_told_from_other_errors(line, is_lookup):
    assert bool(FAILED_LOOKUP.search(line)) == is_lookup
