"""The refusal to mix ends with a command that ends it."""

import shlex

import pytest

from lab.cli.main import main
from lab.cli.options.run import Flags
from lab.cli.reader import Reader
from lab.core.model import EXIT_OK, EXIT_RESULTS, ResultsError
from lab.experiment.loading import find_experiment
from lab.results.store import Store
from tests.helpers.reference_clone import clone, measure  # noqa: F401
from tests.helpers.text_files import edit

LEG = "v1.37.1:MemoryQoS=true"


def refuse(capfd, *arguments):
    """Return the refusal, and the arguments of its command as a shell reads them."""
    capfd.readouterr()
    assert main(list(arguments)) == EXIT_RESULTS
    refusal = "error: results" + capfd.readouterr().err.partition("error: results")[2]
    _, _, command = refusal.replace("\\\n", "").rpartition("\n  lab ")
    return refusal, shlex.split(command)


@pytest.mark.matrix
@pytest.mark.parametrize("subcommand", ["run", "summary", "judge"])
@pytest.mark.parametrize("is_reverted", [False, True])
def test_the_command_measures_only_what_is_outdated(experiment, node, capfd, monkeypatch, subcommand, is_reverted):
    monkeypatch.chdir(experiment.folder.parent)
    location = ["question", "--results", "my results"]
    run = ["run", *location, "--stages", "class", "--provider", "local"]
    pods = experiment.folder / "manifests/pods.yaml"
    assert main([*run, "--versions", "v1.37.1", "--gate-leg", LEG]) == EXIT_OK
    edit(pods, "100m", "200m")
    refusal, command = refuse(capfd, *run, "--versions", "v1.37.2")
    monkeypatch.setenv("DIGITALOCEAN_TOKEN", "unused")
    if is_reverted:
        edit(pods, "200m", "100m")
    if subcommand != "run":
        refusal, command = refuse(capfd, subcommand, *location)

    assert max(map(len, refusal.splitlines())) <= 80
    assert len(refusal.splitlines()) <= 8
    assert "manifests/pods.yaml" in refusal
    assert "or undo the edit" in refusal
    assert command[command.index("--provider") + 1] == "local"
    assert main(command) == EXIT_OK
    assert node.count_nodes() == 3 + (1 if is_reverted else 2)
    assert main(["summary", *location]) == EXIT_OK


@pytest.mark.exhaustive
def test_the_command_keeps_the_larger_number_of_repetitions(clone, capfd):
    measure("v1.34.12", "cpu")
    measure("v1.37.1", "cpu", started="2027-02-01T00:00:00.000+00:00", inputs={"param/pairs": 5})
    _, command = refuse(capfd, "summary")
    assert shlex.join(command) == "run --versions v1.34.12,v1.37.1 --stages cpu --missing --reps 5 --provider local"


@pytest.mark.exhaustive
def test_each_environment_gets_its_own_command(clone, capfd):
    for engine, version in (("kvm", "v1.34.12"), ("user-mode", "v1.36.5")):
        measure(version, "cpu", engine=engine)
        measure("v1.37.1", "cpu", engine=engine, inputs={"param/pairs": 5})
    refusal, _ = refuse(capfd, "summary")
    assert "--versions v1.34.12,v1.37.1 " in refusal
    assert "--versions v1.36.5,v1.37.1 " in refusal


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("provider", "ending"),
    [("host", "--provider host --host USER@ADDRESS"), ("qemu", "Move the older attempts to another folder.")],
)
def test_the_advice_fits_the_provider_of_the_results(clone, capfd, provider, ending):
    measure("v1.34.12", "cpu", facts={"provider": provider})
    measure("v1.37.1", "cpu", facts={"provider": provider}, inputs={"param/pairs": 5})
    refusal, _ = refuse(capfd, "summary")
    assert " ".join(refusal.replace("\\\n", "").split()).endswith(ending)


@pytest.mark.matrix
@pytest.mark.parametrize("provider", ["local", "digitalocean"])
def test_a_command_that_rents_droplets_says_so_and_keeps_the_cost_limit(clone, provider):
    measure("v1.34.12", "cpu", facts={"provider": provider})
    measure("v1.37.1", "cpu", facts={"provider": provider}, inputs={"param/pairs": 5})
    experiment = find_experiment(None)
    reader = Reader(experiment, Flags(max_cost=0.5))
    with pytest.raises(ResultsError) as refusal:
        reader.read_analyses(Store(experiment.results))
    assert "--max-cost 0.5" in str(refusal.value)
    assert ("rents droplets" in str(refusal.value)) == (provider == "digitalocean")


def test_another_kind_of_node_is_shown_beside_the_refusal(clone, capfd):
    droplet = {"provider": "digitalocean", "vcpus": "4", "memory_class": "8192 MiB"}
    measure("v1.34.12", "class")
    measure("v1.34.12", "cpu", facts=droplet)
    measure("v1.37.1", "cpu", facts=droplet, inputs={"param/pairs": 5})

    assert main(["summary"]) == EXIT_RESULTS

    out, error = capfd.readouterr()
    assert "BestEffort" in out
    assert "not measured" not in out
    assert "--size s-4vcpu-8gb" in error


@pytest.mark.exhaustive
def test_a_command_that_has_just_failed_to_help_is_not_advised_again(experiment, node, capfd):
    run = ["run", "--stages", "class", "--versions"]
    assert main([*run, "v1.37.1"]) == EXIT_OK
    edit(experiment.folder / "manifests/pods.yaml", "100m", "200m")
    _, command = refuse(capfd, *run, "v1.37.2")
    describe = node.describe_node
    node.describe_node = lambda: describe() | {"engine": "kvm"}

    refusal, _ = refuse(capfd, *command)

    assert "lab run" not in refusal
    assert "Move the older attempts" in refusal


def test_a_misspelt_results_folder_is_named(experiment, capfd):
    assert main(["summary", "--results", "reslts"]) == 2
    assert "does not exist" in capfd.readouterr().err
