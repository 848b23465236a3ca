# SPDX-License-Identifier: MIT
"""Keeps each gateway's settings equal to those in postbag_setting."""
