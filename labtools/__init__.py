"""The tools, which answer questions about the user's own manifests. They build on the harness in ``lab``."""
