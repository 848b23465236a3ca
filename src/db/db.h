/* SPDX-License-Identifier: MIT */
/*
 * The header through which other folders use the SQLite wrapper.  No code
 * outside this folder sees SQLite's header or its result codes.
 */
#ifndef POSTBAG_SRC_DB_H
#define POSTBAG_SRC_DB_H

#include "db/connection.h"
#include "db/fault.h"
#include "db/guard.h"
#include "db/query.h"
#include "db/statement.h"
#include "db/transaction.h"
#include "db/wal.h"

#endif
