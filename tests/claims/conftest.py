from tests.helpers.git import repository  # noqa: F401
