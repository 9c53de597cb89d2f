"""List the third-party packages that a subcommand imports."""

import subprocess
import sys
from importlib.metadata import packages_distributions

from tests.conftest import ROOT

LIST_IMPORTS = """
import sys
at_start = set(sys.modules)
from lab.cli.main import main
code = main()
print(*(sys.modules.keys() - at_start))
sys.exit(code)
"""
PYDANTIC_IMPORTS = {"annotated_types", "pydantic", "pydantic_core", "typing_extensions", "typing_inspection"}
READER_IMPORTS = {"annotated_doc", "packaging", "rich", "shellingham", "typer", "yaml"} | PYDANTIC_IMPORTS
CHECK_IMPORTS = READER_IMPORTS | {
    "_cffi_backend", "bcrypt", "certifi", "charset_normalizer", "cryptography", "filelock", "idna", "jinja2",
    "markdown_it", "markupsafe", "mdurl", "msgspec", "platformdirs", "requests", "simpleeval", "trustme",
    "truststore", "urllib3",
    # markdown_it imports it if it is installed, as it is after `make mutate`.
    "linkify_it",
}  # fmt: skip


def list_third_party_imports(*arguments: str) -> set[str]:
    command = [sys.executable, "-c", LIST_IMPORTS, *arguments]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=300)
    assert result.returncode in (0, 1), result.stderr
    modules = set(result.stdout.splitlines()[-1].split())
    assert "yaml" in modules
    third_party = packages_distributions().keys() - {"lab"}
    return modules & third_party
