"""Which Linux the nodes of user mode run."""

from lab.nodes.local import kernel


def test_a_kernel_that_was_built_here_goes_before_one_of_an_earlier_version(tmp_path):
    (tmp_path / "uml-v7.2.12-linux-amd64.xz").touch()
    assert kernel.find(tmp_path, tmp_path)[1] == tmp_path / "uml-v7.2.12-linux-amd64.xz"

    built, _ = kernel.find(tmp_path, None)
    built.parent.mkdir()
    built.touch()

    assert kernel.find(tmp_path, tmp_path) == (built, None)
