/* SPDX-License-Identifier: MIT */
/* Two relays share one database.  The relay without the lease sends nothing, and
 * does not write the state file. */
#include <sqlite3.h>
#include <stdlib.h>

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct pair *p, name)

enum { LEASE_MS = 30000 };

/* The first relay owns the destination. The second is open, but has not run a
 * step yet. */
struct pair {
    struct world w;
    struct relay owner, standby;
};

static int set_up(void **state)
{
    struct pair *p = calloc(1, sizeof(*p));

    assert_non_null(p);
    world_make(&p->w);
    relay_init(&p->owner, &p->w);
    relay_init(&p->standby, &p->w);
    p->owner.options.run_dir = p->w.t.folder;
    p->standby.options.run_dir = p->w.t.folder;
    /* Messages must stay in flight while the owner is paused. */
    p->owner.options.ack_timeout_ms = 20 * LEASE_MS;
    relay_open(&p->owner);
    relay_run_ms(&p->owner, 10);
    assert_int_equal(p->owner.e.lease.is_owner, 1);
    relay_open(&p->standby);
    *state = p;
    return 0;
}

static int tear_down(void **state)
{
    struct pair *p = *state;

    relay_close(&p->owner);
    relay_close(&p->standby);
    world_remove(&p->w);
    free(p);
    return 0;
}

static void read_file(const char *path, char *out, size_t size)
{
    FILE *f = fopen(path, "r");

    assert_non_null(f);
    out[fread(out, 1, size - 1, f)] = '\0';
    (void)fclose(f);
}

CASE(test_standby_does_not_write_the_live_state_file)
{
    char before[2000];
    char after[2000];

    relay_put(&p->owner, "t", 3);
    relay_run_ms(&p->owner, 3000);
    read_file(p->owner.e.state_file.path, before, sizeof(before));
    assert_has(before, "role=owner\n");
    assert_string_equal(
        p->standby.e.state_file.path, p->owner.e.state_file.path);
    relay_run_ms(&p->standby, 5000);
    assert_int_equal(p->standby.e.lease.is_owner, 0);
    read_file(p->owner.e.state_file.path, after, sizeof(after));
    assert_string_equal(after, before);
}

/* A relay normally notices a takeover when it writes to the database.  But it needs
 * no write to send the seqs that it has already reserved.  So once its lease time
 * has run out, the relay must check before each send whether another relay has
 * taken over. */
CASE(test_replaced_relay_does_not_send_even_its_reserved_rows)
{
    relay_put(&p->owner, "t", 1);
    relay_run_ms(&p->owner, 100);
    assert_int_equal(p->owner.out->count, 1);
    for (int i = 0; i < LEASE_MS / 100 + 20; i++) {
        relay_step(&p->standby);
        sim_pass_ms(&p->w.sim, 100);
    }
    assert_int_equal(p->standby.e.lease.is_owner, 1);
    assert_true(p->owner.sender->cursor.lanes[0].sent_hi > 10);
    relay_put(&p->owner, "u", 5);
    relay_step(&p->owner);
    assert_int_equal(p->owner.out->count, 1);
    assert_int_equal(p->owner.e.lease.is_owner, 0);
}

int main(void)
{
    return run_cases();
}
