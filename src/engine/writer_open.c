/* SPDX-License-Identifier: MIT */
/* Implements postbag_writer_open.  It is in engine/ because it connects a writer to
 * an engine, and so must know the engine's handle.  The rest of the writer
 * (outbox/writer.c) knows only struct shared. */
#include "base/abi.h"
#include "base/error.h"
#include "base/topicfilter.h"
#include "engine/postbag.h"
#include "outbox/writer.h"

static int check_busy_timeout(struct postbag_writer *w)
{
    int64_t ms = 0;
    int err = postbag__db_pragma(&w->db, "busy_timeout", &ms);

    if (err == POSTBAG_OK && ms == 0)
        err = postbag__fail(&w->db.fault, POSTBAG_ESTATE,
            "the connection has no busy timeout, but the file has two"
            " writers: sqlite3_busy_timeout(db, 5000)");
    return err;
}

static int adopt_config(struct postbag_writer_config *to,
    const struct postbag_writer_config *config, struct postbag_fault *why)
{
    int err = config == NULL ? POSTBAG_EINVAL
                             : postbag__adopt(to, sizeof(*to), config);

    if (err != POSTBAG_OK)
        return postbag__fail(
            why, err, "writer: struct_size is not set, or unknown fields are");
    if (to->db == NULL || to->port == NULL)
        return postbag__fail(
            why, POSTBAG_EINVAL, "writer: db and port are required");
    if (to->reply_topics != NULL &&
        !postbag__filters_are_valid(to->reply_topics))
        return postbag__fail(why, POSTBAG_EINVAL,
            "writer: reply_topics is not a list of MQTT topic filters");
    return POSTBAG_OK;
}

int postbag_writer_open(struct postbag_writer **out,
    const struct postbag_writer_config *config, struct postbag_fault *why)
{
    struct postbag_writer_config mine = {0};
    struct postbag_writer *w;
    int err;

    if (out == NULL)
        return postbag__fail(why, POSTBAG_EINVAL, "writer: out is NULL");
    *out = NULL;
    err = adopt_config(&mine, config, why);
    if (err != POSTBAG_OK)
        return err;
    if (mine.engine != NULL && postbag__is_forked(&mine.engine->engine.db))
        return postbag__fail(why, POSTBAG_ESTATE, POSTBAG__FORKED_TEXT);
    err = postbag__writer_open(
        &w, mine.db, mine.port, postbag__engine_shared(mine.engine), why);
    if (w == NULL)
        return err;
    if (mine.begin_timeout_ms != 0)
        w->begin_timeout_ms = mine.begin_timeout_ms;
    w->reply_topics = mine.reply_topics;
    w->has_own_reply_topics = mine.reply_topics != NULL;
    if (w->reply_topics == NULL && mine.engine != NULL)
        w->reply_topics = mine.engine->config.reply_topics;
    if (!mine.allow_no_busy_timeout && postbag__db_file(&w->db) != NULL)
        err = check_busy_timeout(w);
    if (err == POSTBAG_OK)
        err = postbag__writer_turn_open(&w->turn, &w->listed, w->port);
    if (err != POSTBAG_OK) {
        (void)postbag__pass(why, &w->db.fault);
        postbag_writer_close(w);
        return err;
    }
    *out = w;
    return POSTBAG_OK;
}
