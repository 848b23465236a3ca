/* SPDX-License-Identifier: MIT */
/* The top command.  Each update opens the database, and closes it again before
 * writing the screen.  So a write that blocks, as after Ctrl-S, cannot hold up a
 * WAL checkpoint. */
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "base/lesser.h"
#include "cmd/cmd.h"
#include "common/rows.h"
#include "common/terminal.h"
#include "common/when.h"
#include "state/report.h"

/* ---- the terminal (ANSI codes); a pipe gets one screen after another ---- */

static struct termios original;
static int has_keys;
static volatile sig_atomic_t is_over;

static void note_signal(int number)
{
    (void)number;
    is_over = 1;
}

static void screen_begin(void)
{
    /* stdout gets a buffer for a whole screen, because a single write avoids
     * flicker. */
    static char frame[16384];
    struct termios keys;

    (void)setvbuf(stdout, frame, _IOFBF, sizeof(frame));
    (void)signal(SIGINT, note_signal);
    (void)signal(SIGTERM, note_signal);
    has_keys = isatty(STDOUT_FILENO) && tcgetattr(STDIN_FILENO, &original) == 0;
    if (!has_keys)
        return;
    keys = original;
    keys.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    keys.c_cc[VMIN] = 1;
    (void)tcsetattr(STDIN_FILENO, TCSANOW, &keys);
}

/* Wait for the next update.  Returns 0 after q, SIGINT or SIGTERM. */
static int screen_wait(int ms)
{
    struct pollfd p = {.fd = has_keys ? STDIN_FILENO : -1, .events = POLLIN};
    char key;

    if (!is_over && poll(&p, 1, ms) > 0)
        return read(STDIN_FILENO, &key, 1) == 1 && key != 'q';
    return !is_over;
}

/* ---- the summary -------------------------------------------------------- */

enum { NEWEST = 8, INTERVAL_MS = 1000, INDENT = 2 };

struct top {
    struct survey now, before;
    /* The number of messages delivered to each destination, at this update and at
     * the previous one.  Both include deliveries that the relay has not yet saved
     * in the database. */
    int64_t delivered[SURVEY_DESTS], delivered_before[SURVEY_DESTS];
    /* The time of this update, and the time since the previous update. */
    int64_t at_ms, span_ms;
};

static void put_head(const struct survey *s)
{
    const struct postbag_database *d = &s->database;
    struct folded text;

    folded_begin(&text);
    out_line(text.to, "postbag top  %.19sZ  %s", AS_TIME(when_wall_ms()),
        s->args->words[0]);
    if (s->damage[0] != '\0')
        out_line(
            text.to, "DAMAGED: some figures are missing; run postbag doctor");
    (void)fprintf(text.to,
        "file %s, WAL in use %s, %jd %% full; commands: %jd due, %jd done,"
        " %jd dead\n\n",
        AS_BYTES(d->db_bytes), AS_BYTES(d->wal_used_bytes),
        database_fill(d) / 10, d->inbox_due, d->inbox_done, d->inbox_dead);
    folded_end(&text, INDENT);
}

/* ---- destinations ------------------------------------------------------ */

static const struct column dest_columns[] = {
    {"dest", 12, CELL_TEXT, 0},
    {"link", 10, CELL_STATE, 1},
    {"pending", 8, CELL_NUMBER, 2},
    {"flying", 6, CELL_NUMBER, 7},
    {"held", 5, CELL_NUMBER, 5},
    {"dead", 5, CELL_NUMBER, 3},
    {"delivered", 9, CELL_NUMBER, 6},
    {"oldest", 0, CELL_WORD, 4},
};
enum { DEST_COLUMNS = sizeof(dest_columns) / sizeof(dest_columns[0]) };

static const char *link_of(const struct report *r)
{
    if (r->relay == RELAY_STOPPED)
        return "no relay";
    if (r->state.is_known && r->state.stalled[0] != '\0')
        return "stalled";
    return r->status.paused ? "paused" : report_link_name(r);
}

static void add_dest(struct rows *rows, const struct report *r)
{
    const struct postbag_status s = report_shown_status(r);
    int64_t reported = report_link_is_known(r) ? r->state.stats.in_flight : 0;
    const char *oldest = s.oldest_ms == 0 ? NULL : AS_SPAN(s.oldest_age_ms);
    const struct cell cells[DEST_COLUMNS] = {
        {.text = r->dest},
        {.text = link_of(r)},
        {.number = s.pending},
        {.number = rows->is_fitted ? report_in_flight(r) : reported},
        {.number = s.held},
        {.number = s.dead},
        {.number = s.delivered},
        {.text = oldest},
    };

    (void)rows_add(rows, cells);
}

static void put_latency(FILE *to, const struct postbag_stats *s)
{
    int64_t mean_ms = (int64_t)(s->put_to_puback.sum_ms / s->delivered);

    out_text(
        to, "; per delivery: %.2f attempts, ", (double)s->sent / s->delivered);
    if (mean_ms < 1000)
        out_text(to, "%jd ms to PUBACK", mean_ms);
    else
        out_text(to, "%s to PUBACK", AS_SPAN(mean_ms));
}

/* For destination i, print the rates since the last update, any link error, and
 * the number of unconfirmed messages. */
static void put_rates(FILE *to, const struct top *t, int i)
{
    const struct report *r = &t->now.dests[i];
    const struct report *was = &t->before.dests[i];
    const struct postbag_status *s = &r->status;
    double span_s = (double)t->span_ms / 1000;
    int64_t drained = greater(t->delivered[i] - t->delivered_before[i], 0);

    if (strcmp(was->dest, r->dest) == 0)
        out_text(to, "%s: put %.1f/s, drain %.1f/s", r->dest,
            (double)(s->put - was->status.put) / span_s,
            (double)drained / span_s);
    else
        out_text(to, "%s: put -, drain -", r->dest);
    if (report_link_is_known(r) && r->state.stats.delivered != 0)
        put_latency(to, &r->state.stats);
    if (!r->state.is_known && r->relay != RELAY_STOPPED)
        out_text(to, "; no relay state: see --run-dir");
    (void)fputc('\n', to);
    if (report_link_is_known(r) && r->state.error[0] != '\0')
        out_line(to, "  %s", r->state.error);
    if (s->receipts && s->unconfirmed == 0)
        out_line(to, "  0 unconfirmed");
    else if (s->receipts)
        out_line(to, "  %jd unconfirmed, oldest %s", s->unconfirmed,
            AS_SPAN(s->unconfirmed_age_ms));
}

static void put_dests(const struct top *t)
{
    struct rows rows;
    struct folded text;

    rows_begin(&rows, t->now.args, dest_columns, DEST_COLUMNS);
    for (int i = 0; i < t->now.count; i++)
        add_dest(&rows, &t->now.dests[i]);
    rows_flush(&rows);
    (void)fputc('\n', stdout);
    folded_begin(&text);
    for (int i = 0; i < t->now.count; i++)
        put_rates(text.to, t, i);
    folded_end(&text, INDENT);
    (void)fputc('\n', stdout);
}

/* ---- messages ---------------------------------------------------------- */

static const struct column row_columns[] = {
    {"seq", 8, CELL_NUMBER, 0},
    {"state", 9, CELL_STATE, 1},
    {"created", 24, CELL_TIME, 3},
    {"topic", 0, CELL_TOPIC, 2},
};
enum { ROW_COLUMNS = sizeof(row_columns) / sizeof(row_columns[0]) };

struct newest {
    struct rows rows;
    const struct report *report;
};

static int add_row(void *ctx, const struct postbag_row *row)
{
    struct newest *n = ctx;
    int is_fitted = n->rows.is_fitted;
    char topic[200];
    const struct cell cells[ROW_COLUMNS] = {
        {.number = row->seq},
        {.text = is_fitted ? report_row_state(n->report, row)
                           : postbag_row_state_name(row->state)},
        {.number = row->created_ms},
        {.text = is_fitted ? row->topic : topic},
    };

    (void)snprintf(topic, sizeof(topic), "%s", row->topic);
    return rows_add(&n->rows, cells);
}

/* Print the newest messages.  A message has a separate state for each destination.
 * Only its state for the first destination is shown. */
static int put_newest(struct survey *s)
{
    const struct report *r = &s->dests[0];
    const struct postbag_row_filter filter = {.struct_size = sizeof(filter),
        .dest = r->dest,
        .after_seq = r->status.put > NEWEST ? r->status.put - NEWEST : 0,
        .limit = NEWEST};
    struct newest n = {.report = r};
    int err;

    if (!r->has_status)
        return CLI_OK;
    rows_begin(&n.rows, s->args, row_columns, ROW_COLUMNS);
    err = postbag_admin_list(s->admin, &filter, add_row, &n);
    rows_flush(&n.rows);
    return survey_note(s, err);
}

/* ---- the command ------------------------------------------------------- */

/* Read the current state, and print one screen.  Returns an exit code. */
static int refresh(struct top *t, const struct args *args)
{
    int64_t now_ms = when_boot_ms();
    int code;

    t->before = t->now;
    t->span_ms = now_ms - t->at_ms + (now_ms == t->at_ms);
    t->at_ms = now_ms;
    code = survey_take(&t->now, args);
    if (code != CLI_OK) {
        survey_end(&t->now);
        return code;
    }
    for (int i = 0; i < t->now.count; i++) {
        const struct report *r = &t->now.dests[i];

        t->delivered_before[i] = t->delivered[i];
        t->delivered[i] = r->status.delivered + report_unsaved(r);
    }
    if (isatty(STDOUT_FILENO)) /* Move the cursor home and erase the screen. */
        (void)fputs("\033[H\033[J", stdout);
    put_head(&t->now);
    put_dests(t);
    code = put_newest(&t->now);
    survey_end(&t->now);
    if (!isatty(STDOUT_FILENO))
        (void)putchar('\n');
    return fflush(stdout) == 0 ? code : cli_errno(CLI_ERROR, "output");
}

int cli_top(const struct args *args)
{
    static struct top t;
    int wait_ms = args->interval_ms == 0 ? INTERVAL_MS : (int)args->interval_ms;
    int64_t frames = 0;
    int code;

    screen_begin();
    do
        code = refresh(&t, args);
    while (code == CLI_OK && ++frames != args->count && screen_wait(wait_ms));
    /* Restore the terminal's settings.  The last screen stays visible. */
    if (has_keys)
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &original);
    return code;
}
