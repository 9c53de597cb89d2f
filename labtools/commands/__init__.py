"""The subcommands `check`, `try`, `why`, `scan` and `cure`: they parse arguments and print."""
