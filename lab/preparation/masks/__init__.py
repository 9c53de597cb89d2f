"""Keep the values of Secrets out of results and logs."""
