"""The message about a failed first boot."""

from lab.nodes.digitalocean.first_boot import explain_failure

STATUS = """\
....
status: error
extended_status: error - done
detail: DataSourceConfigDrive
errors:
\t- ('scripts_vendor', RuntimeError('Runparts: 1 failures (agent.sh) in 1 attempted commands'))
recoverable_errors:
WARNING:
\t- a deprecated key
"""
OUTPUT = (
    "earlier\n" * 50 + "curl: (6) no host\ncc_scripts_vendor.py[WARNING]: Failed to run module\n" + "host key\n" * 20
)


def test_the_message_opens_with_the_error_and_quotes_the_output_before_it():
    message = explain_failure(STATUS, OUTPUT)
    assert message.startswith("cloud-init failed: ('scripts_vendor', RuntimeError(")
    assert "curl: (6) no host" in message
    assert "deprecated" not in message
    assert "host key" not in message


def test_an_unknown_format_is_quoted_whole():
    assert explain_failure("sh: cloud-init: not found\n", "").startswith(
        "cloud-init failed: sh: cloud-init: not found\n"
    )
