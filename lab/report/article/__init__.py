"""Compare the bundled experiment's results with the article."""
