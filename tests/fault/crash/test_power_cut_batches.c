/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Power cuts with pipelined keys and with batches: see outbox_cut.h. */
#include "outbox_cut.h"

/* The second message of a key is refused while later ones are in flight. */
static void pipeline(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, c->seed % 2 == 0 ? "FULL" : "NORMAL");
    b.relay.options.key_order = "pipelined";
    outbox_cut_up(&b);
    for (int i = 0; i < 3; i++)
        outbox_cut_put(&b, 1, 2);
    outbox_cut_run_ms(&b, 1000);
    assert_int_equal(b.relay.out->in_flight, 6);
    outbox_cut_answer(&b, 0, 0);
    outbox_cut_answer(&b, 1, 0x87);
    outbox_cut_settle(&b);
    outbox_cut_put(&b, 1, 1);
    outbox_cut_run_ms(&b, 3000);
    outbox_cut_settle(&b);
    outbox_cut_run_ms(&b, 2000);
    outbox_cut_end(&b);
}

/* One batch is acknowledged. Another is refused and split, and one of its messages
 * becomes dead. */
static void batches(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, c->seed % 2 == 0 ? "FULL" : "NORMAL");
    b.relay.options.batch_max = 4;
    outbox_cut_up(&b);
    for (int i = 0; i < 3; i++) {
        outbox_cut_put(&b, i, 2);
        outbox_cut_run_ms(&b, 1000);
    }
    assert_int_equal(b.relay.out->count, 3);
    outbox_cut_answer(&b, 0, 0);
    outbox_cut_answer(&b, 1, 0x99);
    outbox_cut_answer(&b, 3, 0x99);
    outbox_cut_settle(&b);
    outbox_cut_run_ms(&b, 2000);
    outbox_cut_put(&b, 1, 2);
    outbox_cut_end(&b);
}

PLAIN_CASE(test_power_cut_loses_no_message_when_keys_are_pipelined)
{
    power_cut_prove("F11_pipelined", pipeline, 5);
}

PLAIN_CASE(test_power_cut_loses_no_message_that_is_sent_in_a_batch)
{
    power_cut_prove("F11_batch", batches, 5);
}

int main(void)
{
    power_cut_install();
    return run_cases();
}
