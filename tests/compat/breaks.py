# SPDX-License-Identifier: MIT
"""What has changed on purpose since the last release, whose frozen files stay
as they are. Each item here has its step in docs/upgrading.md."""

# The tests of released names pass over these.
REMOVED = {
    "migrate --contract", "postbag_admin_contract",
    *(f"{name}.h" for name in (
        "admin_config", "bulk", "care", "claim", "error", "inspect", "prepare",
        "pressure", "profile", "pull", "slow", "upgrade", "versions",
        "watchdog"))}
# These edits of a released command line are upgrade steps.
COMMAND_EDITS = {" --offline": " --offline --remote"}
# A file without `source` gets this value as its upgrade step.
DEFAULT_SOURCE = "/gateways/postbag"
# A gateway whose commands have their ids only in the payload or the
# Correlation Data gets this value of `identity` as its upgrade step.
DEFAULT_IDENTITY = "cloudevents,id,correlation,json:$.id"
# Only binaries of 0.7.0 or older need these symbols.
OLD_PORTS = {"postbag_linux_port",
             *(f"postbag_linux_port_v{number}" for number in range(2, 6))}
