"""The tools beside the harness, which answer questions about the user's pods. The harness imports none of them."""
