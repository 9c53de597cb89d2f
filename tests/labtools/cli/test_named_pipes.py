"""Neither an experiment nor a tool waits for a named pipe."""

from lab.cli.main import main
from lab.core.model import EXIT_OK, EXIT_USAGE
from tests.cli.damaged_experiments import PIPE, folder, write  # noqa: F401


def test_a_named_pipe_is_reported_and_not_read(folder, capfd):
    write({"manifests/x.yaml": PIPE})
    assert main(["summary"]) == EXIT_OK
    assert "x.yaml is not read" in capfd.readouterr().err
    assert main(["why", "manifests"]) == EXIT_USAGE
    assert "not a regular file" in capfd.readouterr().err
