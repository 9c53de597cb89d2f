"""A chart repository, a Git server and an OCI registry on 127.0.0.1, for the real helm and Kustomize."""

import base64
import gzip
import hashlib
import json
import os
import subprocess
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from urllib.parse import urlsplit

import bcrypt

from tests.helpers import servers
from tests.helpers.git import Repository
from tests.helpers.images import pack
from tests.labtools.check.samples import write_files, write_object
from tests.preparation.images import conftest as registries

USER = "deployer"
PASSWORD = "Zq7Xw9Kv"
AUTHORIZATION = "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
VERSIONS = ("1.0.0", "1.1.0")


def run_helm(*arguments):
    result = subprocess.run(["helm", *arguments], capture_output=True, text=True, timeout=120, check=False)
    assert result.returncode == 0, result.stderr


def add_password(url, password=PASSWORD):
    return url.replace("://", f"://{USER}:{password}@")


def describe_chart(version):
    return {"apiVersion": "v2", "name": "db", "version": version}


def pack_chart(version):
    """Return the chart `db`, which renders a ConfigMap such as `db-1.0.0`."""
    template = write_object("ConfigMap", f'"{{{{ .Values.prefix }}}}-{version}"')
    files = {
        "db/Chart.yaml": json.dumps(describe_chart(version)).encode(),
        "db/values.yaml": b"prefix: db\n",
        "db/templates/settings.yaml": template.encode(),
    }
    return gzip.compress(pack(files), mtime=0)


class Handler(BaseHTTPRequestHandler):
    """Asks for the password if the server `is_private`."""

    def do_GET(self):
        if self.server.is_private and self.headers["Authorization"] != AUTHORIZATION:
            self.reply(401, headers={"WWW-Authenticate": 'Basic realm="test"'})
        else:
            self.answer()

    def do_POST(self):
        self.do_GET()

    def reply(self, status, body=b"", headers=None):
        self.send_response(status)
        for name, value in (headers or {}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *arguments):
        """Keep the requests out of the lab's captured output."""


class ChartHandler(Handler):
    def answer(self):
        files = {}
        entries = []
        for version in self.server.versions:
            name = f"db-{version}.tgz"
            files[name] = pack_chart(version)
            digest = hashlib.sha256(files[name]).hexdigest()
            entries.append({**describe_chart(version), "urls": [name], "digest": digest})
        files["index.yaml"] = json.dumps({"apiVersion": "v1", "entries": {"db": entries}}).encode()
        body = files.get(self.path.lstrip("/"), b"")
        self.reply(200 if body else 404, body)


class GitHandler(Handler):
    """Kustomize makes a shallow fetch, which a server of static files cannot answer."""

    def answer(self):
        url = urlsplit(self.path)
        environment = {
            "PATH": os.environ["PATH"],
            "GIT_PROJECT_ROOT": str(self.server.folder),
            "GIT_HTTP_EXPORT_ALL": "1",
            "REQUEST_METHOD": self.command,
            "PATH_INFO": url.path,
            "QUERY_STRING": url.query,
            "CONTENT_TYPE": self.headers.get("Content-Type", ""),
        }
        request = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        result = subprocess.run(
            ["git", "http-backend"], input=request, env=environment, capture_output=True, timeout=60, check=False
        )
        head, _, body = result.stdout.partition(b"\r\n\r\n")
        headers = dict(line.split(": ", 1) for line in head.decode().splitlines())
        status = headers.pop("Status", "200")
        self.reply(int(status[:3]), body, headers)


def stop(server):
    """Refuse all further connections."""
    server.shutdown()
    server.server_close()


def hang(server):
    """Accept connections, and never answer."""
    server.faults = ["hang"] * 100


@contextmanager
def serve_charts():
    with servers.serve(ChartHandler, is_tls=False) as server:
        server.is_private = False
        server.versions = VERSIONS
        yield server


@contextmanager
def serve_git(folder):
    """Serve `team/bases.git`. At the tags `v1` and `v2`, its folder `base` has the ConfigMap `base-v1` or `base-v2`."""
    repository = Repository(folder / "team/bases.git")
    write_files({repository.folder / "base/kustomization.yaml": "resources: [settings.yaml]\n"})
    repository.squash(unix=1)
    for tag in ("v1", "v2"):
        repository.commit(write_object("ConfigMap", f"base-{tag}"), unix=2, file="base/settings.yaml")
        repository.git("tag", tag)
    with servers.serve(GitHandler, is_tls=False) as server:
        server.is_private = False
        server.folder = folder
        yield server


@contextmanager
def serve_registry(folder):
    """Yield the URL of a private registry that has the chart, after `helm registry login`."""
    certificate = folder / "certificate.pem"
    users = folder / "htpasswd"
    archive = folder / "db.tgz"
    files = {
        certificate: servers.AUTHORITY.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.bytes(),
        users: f"{USER}:".encode() + bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)),
        archive: pack_chart("1.0.0"),
    }
    write_files(files)
    http = {"addr": "127.0.0.1:0", "tls": {"certificate": str(certificate), "key": str(certificate)}}
    auth = {"htpasswd": {"realm": "test", "path": str(users)}}
    with registries.serve(folder, folder / "registries.conf", http=http, auth=auth) as registry:
        url = f"oci://{registry.address}/charts"
        run_helm("registry", "login", registry.address, "--username", USER, "--password", PASSWORD)
        run_helm("push", archive, url)
        yield url
