from tests.git_helper import repository  # noqa: F401
