# SPDX-License-Identifier: MIT
"""Decodes and encodes what travels between a gateway and the back end."""
