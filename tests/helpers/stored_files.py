"""Find the stored files over which a test iterates. Without any, such a test could not fail."""


def find_files(folder, pattern):
    paths = sorted(folder.glob(pattern))
    assert paths, f"{folder} has no {pattern}"
    return paths
