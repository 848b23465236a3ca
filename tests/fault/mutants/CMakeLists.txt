# SPDX-License-Identifier: MIT
# Code with one guarantee broken must fail a test.
postbag_add_job(mutants prove mutants ${CMAKE_CURRENT_SOURCE_DIR}/run)
