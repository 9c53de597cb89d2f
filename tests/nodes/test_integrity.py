"""The checksums of cache entries."""

from lab.nodes import integrity


def test_a_new_result_of_the_kvm_probe_does_not_damage_the_image(tmp_path):
    image = tmp_path / "image"
    image.mkdir()
    (image / "disk").write_text("disk")
    (image / "kvm-probe").write_text("first boot")
    integrity.record_checksums(image)
    (image / "kvm-probe").write_text("another boot")

    integrity.discard_if_damaged(image, print)

    assert (image / "disk").exists()
