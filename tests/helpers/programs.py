"""Marks for the tests that need helm or kubectl."""

import shutil

import pytest

needs_helm = pytest.mark.skipif(not shutil.which("helm"), reason="helm is not installed")
needs_kubectl = pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is not installed")
