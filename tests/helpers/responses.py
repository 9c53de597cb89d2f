"""What kubectl logs about the response to a POST request."""

from lab.kubernetes.client.responses import LOG_STATUS

_STATUSES = {"is invalid": "422 Unprocessable Entity", "(NotFound)": "404 Not Found", "(Forbidden)": "403 Forbidden"}


def add_status(command, exit_status, stderr):
    """Return the standard error of a fake kubectl, with the status if it was asked for and a response has arrived."""
    status = "201 Created"
    if exit_status:
        status = next((status for words, status in _STATUSES.items() if words in stderr), None)
    if LOG_STATUS not in command.argv or status is None:
        return stderr
    return f'I0115 08:00:00.000000 7 round_trippers.go:632] "Response" verb="POST" url="/" status="{status}"\n{stderr}'
