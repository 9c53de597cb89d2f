"""Walk the arguments of a command, account for every file, and place each pod in its namespace."""
