/* SPDX-License-Identifier: MIT */
/* TEMPORARY */
/* Empty; the CMake files of tests/unit and tests/integration still name it. */
typedef int no_migration;
