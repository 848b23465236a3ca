# SPDX-License-Identifier: MIT
"""What has changed on purpose since the last release, whose frozen files stay
as they are. Each item here has its step in docs/upgrading.md."""

# The tests of released names pass over these, such as "COMMAND --FLAG", a
# function or a header.
REMOVED = {"postbag_linux_port_v6", "postbag_linux_port_v7"}
