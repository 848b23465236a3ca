/* SPDX-License-Identifier: MIT */
/* The top command.  It opens the database for each update and closes it before
 * writing the screen, so a stopped terminal cannot block a checkpoint. */
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "cmd/cmd.h"
#include "common/rows.h"
#include "common/terminal.h"
#include "common/when.h"
#include "state/report.h"

/* ---- the terminal, in plain ANSI; without one, frames are appended ------ */

static struct termios found;
static int has_keys;
static volatile sig_atomic_t is_over;

static void note_signal(int number)
{
    (void)number;
    is_over = 1;
}

static void screen_begin(void)
{
    static char picture[16384]; /* one write avoids flicker */
    struct termios keys;

    (void)setvbuf(stdout, picture, _IOFBF, sizeof(picture));
    (void)signal(SIGINT, note_signal);
    (void)signal(SIGTERM, note_signal);
    has_keys = isatty(STDOUT_FILENO) && tcgetattr(STDIN_FILENO, &found) == 0;
    if (!has_keys)
        return;
    keys = found;
    keys.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    keys.c_cc[VMIN] = 1;
    (void)tcsetattr(STDIN_FILENO, TCSANOW, &keys);
}

/* Restore the terminal; the last frame stays on it. */
static void screen_end(void)
{
    if (has_keys)
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &found);
}

/* Move the cursor home and erase the screen. */
static void screen_clear(void)
{
    if (isatty(STDOUT_FILENO))
        (void)fputs("\033[H\033[J", stdout);
}

/* Write the frame.  Returns 0 on failure. */
static int screen_show(void)
{
    if (!isatty(STDOUT_FILENO))
        (void)putchar('\n');
    return fflush(stdout) == 0;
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
    /* These include the deliveries that the relay has not saved yet. */
    int64_t delivered[SURVEY_DESTS], delivered_before[SURVEY_DESTS];
    int64_t at_ms, span_ms; /* this update; time since the last */
};

static void put_head(FILE *to, const struct survey *s)
{
    const struct postbag_database *d = &s->database;
    struct words a;
    struct words b;

    (void)fprintf(to, "postbag top  %.19sZ  ", words_time(&a, when_wall_ms()));
    out_plain(to, s->args->words[0], strlen(s->args->words[0]));
    if (s->damage[0] != '\0')
        (void)fputs(
            "\nDAMAGED: some figures are missing; run postbag doctor", to);
    (void)fprintf(to,
        "\nfile %s, WAL in use %s, %lld %% full; commands: %lld due,"
        " %lld done, %lld dead\n\n",
        words_bytes(&a, d->db_bytes), words_bytes(&b, d->wal_used_bytes),
        (long long)(survey_fill(s) / 10), (long long)d->inbox_due,
        (long long)d->inbox_done, (long long)d->inbox_dead);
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
    if (r->live.is_known && r->live.stalled[0] != '\0')
        return "stalled";
    return r->status.paused ? "paused" : report_link_name(r);
}

static void add_dest(struct rows *rows, const struct report *r)
{
    const struct postbag_status s = report_shown_status(r);
    int64_t reported = report_link_is_known(r) ? r->live.stats.in_flight : 0;
    struct words w;
    const struct cell cells[DEST_COLUMNS] = {
        {.text = r->dest},
        {.text = link_of(r)},
        {.number = s.pending},
        {.number = rows->is_fitted ? report_in_flight(r) : reported},
        {.number = s.held},
        {.number = s.dead},
        {.number = s.delivered},
        {.text = s.oldest_ms == 0 ? NULL : words_span(&w, s.oldest_age_ms)},
    };

    (void)rows_add(rows, cells);
}

static void put_latency(FILE *to, const struct postbag_stats *s)
{
    int64_t mean_ms;
    struct words w;

    if (s->delivered == 0)
        return;
    mean_ms = (int64_t)(s->put_to_puback.sum_ms / s->delivered);
    (void)fprintf(
        to, "; per delivery: %.2f attempts, ", (double)s->sent / s->delivered);
    if (mean_ms < 1000)
        (void)fprintf(to, "%lld ms to PUBACK", (long long)mean_ms);
    else
        (void)fprintf(to, "%s to PUBACK", words_span(&w, mean_ms));
}

static void put_unconfirmed(FILE *to, const struct report *r)
{
    const struct postbag_status *s = &r->status;
    struct words w;

    if (!s->receipts)
        return;
    (void)fprintf(to, "  %lld unconfirmed", (long long)s->unconfirmed);
    if (s->unconfirmed != 0)
        (void)fprintf(to, ", oldest %s", words_span(&w, s->unconfirmed_age_ms));
    (void)fputc('\n', to);
}

static void put_rates(FILE *to, const struct top *t, int i)
{
    const struct report *r = &t->now.dests[i];
    const struct report *was = &t->before.dests[i];
    double span_s = (double)t->span_ms / 1000;
    int64_t drained = t->delivered[i] - t->delivered_before[i];

    out_plain(to, r->dest, strlen(r->dest));
    if (strcmp(was->dest, r->dest) == 0)
        (void)fprintf(to, ": put %.1f/s, drain %.1f/s",
            (double)(r->status.put - was->status.put) / span_s,
            drained < 0 ? 0 : (double)drained / span_s);
    else
        (void)fputs(": put -, drain -", to);
    if (report_link_is_known(r)) {
        put_latency(to, &r->live.stats);
        (void)fputs(r->live.error[0] == '\0' ? "" : "\n  ", to);
        out_plain(to, r->live.error, strlen(r->live.error));
    } else if (r->relay != RELAY_STOPPED) {
        (void)fputs("; no relay state: see --run-dir", to);
    }
    (void)fputc('\n', to);
    put_unconfirmed(to, r);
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

/* Print the newest messages, with their states for the first destination. */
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

static int look(struct top *t, const struct args *args)
{
    int64_t now_ms = when_boot_ms();
    struct folded text;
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
    screen_clear();
    folded_begin(&text);
    put_head(text.to, &t->now);
    folded_end(&text, INDENT);
    put_dests(t);
    code = put_newest(&t->now);
    survey_end(&t->now);
    return screen_show() ? code : cli_errno(CLI_ERROR, "output");
}

int cli_top(const struct args *args)
{
    static struct top t;
    int wait_ms = args->interval_ms == 0 ? INTERVAL_MS : (int)args->interval_ms;
    int64_t looks = 0;
    int code;

    screen_begin();
    do
        code = look(&t, args);
    while (code == CLI_OK && ++looks != args->count && screen_wait(wait_ms));
    screen_end();
    return code;
}
