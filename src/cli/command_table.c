/* SPDX-License-Identifier: MIT */
/* See command_table.h. */
#include "command_table.h"

#include <stdio.h>

#include "cmd/cmd.h"
#include "completion.h"
#include "manual.h"
#include "relay/relay.h"

#define OPEN " wait single-process sector-padding "
#define PRINT " output no-color" OPEN
#define LIST PRINT "csv "

static int cli_completion(const struct args *args)
{
    return completion_print(command_table, args->words[0]);
}

static int cli_manual(const struct args *args)
{
    return manual_print(command_table, args->words[0]);
}

static int cli_version(const struct args *args)
{
    (void)args;
    (void)printf(
        "postbag %s, schema %d\n", postbag_version(), POSTBAG_SCHEMA_VERSION);
    return CLI_OK;
}

const struct command command_table[] = {
    {"init", "DB", 1, 1, " max-payload page-size prepare profile dest" OPEN,
        "347", "postbag init gw.db --profile aws",
        "Create the outbox in a database, new or old.\n"
        "--dest says for which destination --profile is; else main.",
        cli_init},
    {"put", "DB TOPIC [-]", 2, 3,
        " message file lines key key-version priority type content-type headers"
        " coalesce retain ttl dest id" OPEN,
        "347", "postbag put gw.db plant/door -m open --key door7",
        "Queue a message and print its id.\n"
        "With - from standard input.  After a 7, repeat with the --id it"
        " names.",
        cli_put},
    {"status", "DB", 1, 1, PRINT "dest run-dir ", "34",
        "postbag status gw.db -o json",
        "What waits, since when, how fast it drains.", cli_status},
    {"check", "DB", 1, 1,
        PRINT "dest run-dir warn-age crit-age warn-dead crit-dead warn-wal"
              " crit-wal offline ",
        NULL, "postbag check gw.db --warn-age 5m --crit-age 1h",
        "Is all well?  For Nagios and its kin.\n"
        "Of age, the dead, connection, WAL, lease, limits and damage.\n"
        "Ends with 0 ok, 1 warning, 2 critical or 3 unknown.\n"
        "A SPAN is seconds, or as 90s, 5m, 2h, 7d.",
        cli_check},
    {"top", "DB", 1, 1, OPEN "no-color dest run-dir interval count ", "34",
        "postbag top gw.db --interval 500 --count 3",
        "Watch it work, until q or Ctrl-C.\n"
        "Destinations, rates, latency and the newest messages.",
        cli_top},
    {"metrics", "DB", 1, 1, " dest run-dir out" OPEN, "34",
        "postbag metrics gw.db --out postbag.prom",
        "Print all figures for Prometheus.\n"
        "With --out for the textfile collector of its node exporter.",
        cli_metrics},
    {"relay", "[DB]", 0, 1, " config uri check once options ", "345",
        "postbag relay --config gw.ini",
        "Send what is queued, until SIGTERM or SIGINT.\n"
        "Give --config FILE, or DB and --uri URI for the default options.\n"
        "At the start it waits for a locked database as long as it takes.\n"
        "A second relay of the same destination stands by.\n"
        "With a * in option db: for each database that fits it; %n in other\n"
        "options is what the * stands for.\n"
        "SIGUSR1: the network is back, try now; SIGUSR2: it is gone, wait for\n"
        "SIGUSR1 (but not for longer than reconnect_cap_ms).\n"
        "SIGHUP: read the configuration anew, which a wrong one does not\n"
        "change, and certificates and passwords.\n"
        "--once ends with 5 when the broker or its profile refuses us or a"
        " message.",
        cli_relay},
    {"pause", "DB", 1, 1, " dest" OPEN, "347", "postbag pause gw.db",
        "Send nothing until resume, also after a restart.\n"
        "Puts, limits and commands go on; what is in flight is settled.",
        cli_pause},
    {"resume", "DB", 1, 1, " dest" OPEN, "347", "postbag resume gw.db",
        "Go on after a pause.", cli_resume},
    {"ls", "DB", 1, 1, LIST "dest state topic limit after ", "34",
        "postbag ls gw.db --state retry", "List messages, oldest first.",
        cli_ls},
    {"tail", "DB", 1, 1, LIST "dest topic limit follow ", "34",
        "postbag tail gw.db --limit 20",
        "List the newest messages; with -f those that come.\n"
        "Each once, in the state that it has then.  A relay may purge some\n"
        "before they are seen (option keep_s): standard error says how many.",
        cli_tail},
    {"show", "DB ID-or-SEQ", 2, 2, PRINT "dest payload ", "34",
        "postbag show gw.db 42 --payload text", "Show one message.", cli_show},
    {"dead ls", "DB", 1, 1, LIST "dest topic limit after ", "34",
        "postbag dead ls gw.db -o csv", "List the messages that were given up.",
        cli_dead_ls},
    {"dead show", "DB ID-or-SEQ", 2, 2, PRINT "dest payload ", "34",
        "postbag dead show gw.db 42 --payload hex",
        "Show one message, as show does.", cli_show},
    {"dead requeue", "DB", 1, 1, " dest id seq all" OPEN, "347",
        "postbag dead requeue gw.db --all",
        "Send dead messages again: --id, --seq or --all.\n"
        "With --id or --seq also one that waits for another try: at once.\n"
        "One whose ttl is over is dropped instead; outbox_lost names it.",
        cli_dead_requeue},
    {"dead discard", "DB", 1, 1, " dest id seq yes" OPEN, "347",
        "postbag dead discard gw.db --seq 42 --yes",
        "Drop a held or dead message for good: --id or --seq.\n"
        "Those behind it go on in the order of their key.",
        cli_dead_discard},
    {"lost ls", "DB", 1, 1, LIST "dest reason limit after ", "34",
        "postbag lost ls gw.db --reason ttl",
        "List what was dropped by a rule or an operator, and why.\n"
        "Ranges of seq; the newest 1000 are named, older ones are summed up\n"
        "for each reason: then EXACT is no, and others stand between them.",
        cli_lost_ls},
    {"dest ls", "DB", 1, 1, LIST, "34", "postbag dest ls gw.db",
        "List the destinations, and what waits for each.", cli_dest_ls},
    {"dest add", "DB NAME", 2, 2, " from" OPEN, "347",
        "postbag dest add gw.db cloud --from oldest",
        "Add a destination: messages for all wait for it, too.\n"
        "Those put from now on, or also the oldest that are stored.\n"
        "It needs a relay of its own (option dest).",
        cli_dest_add},
    {"dest remove", "DB NAME", 2, 2, " yes" OPEN, "347",
        "postbag dest remove gw.db cloud --yes",
        "Remove a destination, and all that waits for it.\n"
        "Its relay must not run.",
        cli_dest_remove},
    {"inbox ls", "DB", 1, 1, LIST "consumer state limit after ", "34",
        "postbag inbox ls gw.db --state dead", "List commands that came in.",
        cli_inbox_ls},
    {"inbox show", "DB [ARRIVAL]", 1, 2, PRINT "id payload ", "34",
        "postbag inbox show gw.db 3 --payload text",
        "Show one command, or with --id those of a name.", cli_inbox_show},
    {"inbox requeue", "DB", 1, 1, " id arrival all consumer" OPEN, "347",
        "postbag inbox requeue gw.db --all --consumer doors",
        "Handle dead commands again: --id, --arrival or --all.\n"
        "With --id or --arrival also one that waits for another try: at once.",
        cli_inbox_requeue},
    {"inbox discard", "DB", 1, 1, " id arrival all consumer yes" OPEN, "347",
        "postbag inbox discard gw.db --arrival 3 --yes",
        "Give up dead commands: --id, --arrival or --all.\n"
        "With --id or --arrival also one that is not dead yet.\n"
        "A redelivery is still known as a duplicate.",
        cli_inbox_discard},
    {"purge", "DB", 1, 1, " yes" OPEN, "347", "postbag purge gw.db --yes",
        "Delete what was delivered.\n"
        "Also what the relay's options keep_s and keep_rows would still keep.",
        cli_purge},
    {"archive", "DB --to FILE", 1, 1, " dest to" OPEN, "347",
        "postbag archive gw.db --to sent.jsonl",
        "Append to a file what was delivered, as JSON lines.\n"
        "It begins where the last archive ended.\n"
        "--to - writes to standard output.  A purge does not wait for it:\n"
        "archive more often than rows are kept (keep_s, keep_rows).",
        cli_archive},
    {"replay", "DB --from SEQ", 1, 1, " dest from to limit" OPEN, "347",
        "postbag replay gw.db --from 2026-11-30 --to 2026-12-01",
        "Send delivered messages once more.\n"
        "Those that are still stored (the relay's options keep_s, keep_rows),\n"
        "with their ids and the attribute replay; at most --limit (1000) at"
        " once.\n"
        "A time is RFC 3339 (2026-11-30T08:15:00.5+01:00), or a date, in UTC.",
        cli_replay},
    {"vacuum", "DB", 1, 1, OPEN, "34", "postbag vacuum gw.db",
        "Give free space back, offline.\n"
        "Nothing may have the database open.\n"
        "Needs free space, up to twice the size of the database.",
        cli_vacuum},
    {"verify", "DB", 1, 1, PRINT, "346", "postbag verify gw.db",
        "Check the ledger, the tables and the file.\n"
        "Changes nothing; beside a running relay and on a copy, too.\n"
        "One line for each thing that is wrong; ends with 6 if there is one.",
        cli_verify},
    {"doctor", "DB", 1, 1, PRINT "salvage config run-dir ", "3456",
        "postbag doctor gw.db --salvage new.db",
        "What verify checks, and more; salvage.\n"
        "It tells of SQLite, pragmas, disk, fsync, clock, and the broker's\n"
        "limits and certificates, as its relay knows them or --config finds.\n"
        "With --salvage OUT: make a new database of what can be read of a\n"
        "damaged one, row by row, the application's tables, too.  DB is not\n"
        "written; nothing should have it open.  OUT must not exist.\n"
        "Ends with 6 if the database is wrong, or some was lost; with 5 if\n"
        "the broker of --config does not take us.",
        cli_doctor},
    {"bench", "DIR", 1, 1,
        " output count size per-day page-size ack-delay single-process "
        "sector-padding ",
        "", "postbag bench . --per-day 8640 --count 512",
        "What messages cost this storage in a year.\n"
        "A firmware and its relay live in a scratch folder in DIR,\n"
        "without a broker, and write some 30 MB.",
        cli_bench},
    {"migrate", "DB", 1, 1, " contract" OPEN, "34", "postbag migrate gw.db",
        "Bring the tables up to this version.\n"
        "In one transaction; a relay does the same when it starts.\n"
        "Older versions can use them until --contract, for which nobody else\n"
        "may have the database open.  Newer tables stay as they are.",
        cli_migrate},
    {"completion", "SHELL", 1, 1, " ", "", "source <(postbag completion bash)",
        "Print what completes command lines.\n"
        "Shells: " SHELLS ".\n"
        "It is installed where they look for it.",
        cli_completion},
    {"manual", "[PAGE]", 0, 1, " ", "3",
        "postbag manual postbag-ls.1 | scdoc >postbag-ls.1",
        "Print a page of the manual, in the format of scdoc.\n"
        "Without PAGE: the names of all.",
        cli_manual},
    {"version", "", 0, 0, " ", "", "postbag version", "Print the version.",
        cli_version},
    {.name = NULL},
};
