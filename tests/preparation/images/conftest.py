"""Registries on 127.0.0.1, and a home directory that keeps skopeo away from the user's settings."""

import json
import re
import shutil
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import bcrypt
import pytest

from lab.nodes.host import Deadline, wait_until
from tests.helpers.images import require_program


class Registry:
    password = "correct-horse-battery"

    def __init__(self, address, log):
        self.address = address
        self.log = log

    def push(self, archive, name, *flags):
        """Return the reference and the digest."""
        reference = f"{self.address}/{name}"
        digest = archive.with_suffix(".digest")
        flags = ["--all", f"--dest-creds=user:{self.password}", f"--digestfile={digest}", *flags]
        subprocess.run(["skopeo", "copy", "-q", *flags, f"oci-archive:{archive}", f"docker://{reference}"], check=True)
        return reference, digest.read_text()

    def login(self):
        subprocess.run(["skopeo", "login", "-u", "user", "-p", self.password, self.address], check=True)


@pytest.fixture(autouse=True)
def registries_conf(tmp_path, monkeypatch):
    path = tmp_path / "home/.config/containers/registries.conf"
    path.parent.mkdir(parents=True)
    path.touch()
    for name in ("HOME", "XDG_RUNTIME_DIR", "XDG_CONFIG_HOME", "DOCKER_CONFIG"):
        monkeypatch.setenv(name, str(tmp_path / "home"))
    monkeypatch.setenv("REGISTRY_AUTH_FILE", str(tmp_path / "home/auth.json"))
    monkeypatch.setenv("CONTAINERS_REGISTRIES_CONF", str(path))
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / "cache"))
    return path


@contextmanager
def serve(folder, registries_conf, **settings):
    program = shutil.which("docker-registry", path=Path(sys.executable).parent) or require_program("docker-registry")
    config = folder / "config.json"
    log = folder / "log"
    storage = {"filesystem": {"rootdirectory": str(folder)}}
    config.write_text(json.dumps({"version": "0.1", "storage": storage, "http": {"addr": "127.0.0.1:0"}, **settings}))

    def probe():
        return re.search(r"listening on ([\d.:]+)", log.read_text()), log.read_text()

    # The registry would read REGISTRY_AUTH_FILE as one of its own settings.
    env = {"OTEL_TRACES_EXPORTER": "none"}
    with log.open("w") as out, subprocess.Popen([program, "serve", config], stdout=out, stderr=out, env=env) as process:
        try:
            address = wait_until("the registry", probe, Deadline.after(60), interval_s=0.05)[1]
            with registries_conf.open("a") as file:
                file.write(f'[[registry]]\nlocation = "{address}"\ninsecure = true\n')
            yield Registry(address, log)
        finally:
            process.kill()


@pytest.fixture
def registry(tmp_path_factory, registries_conf):
    with serve(tmp_path_factory.mktemp("registry"), registries_conf) as running:
        yield running


@pytest.fixture
def private_registry(tmp_path_factory, registries_conf):
    users = tmp_path_factory.mktemp("registry") / "htpasswd"
    users.write_bytes(b"user:" + bcrypt.hashpw(Registry.password.encode(), bcrypt.gensalt(4)))
    with serve(users.parent, registries_conf, auth={"htpasswd": {"realm": "test", "path": str(users)}}) as running:
        yield running
