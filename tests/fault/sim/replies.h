/* SPDX-License-Identifier: MIT */
/*
 * Follows the replies whose ids Postbag chooses: those of postbag_reply_text, and
 * those to dead commands. Such a reply can wait in the inbox for room, so the model
 * learns of it only when its row appears in the outbox.
 *
 * Only episodes that set params.answers_all have such replies.
 */
#ifndef POSTBAG_SIM_REPLIES_H
#define POSTBAG_SIM_REPLIES_H

struct world;

/* Adds the outbox's new replies to the model, each in a transaction of its own.
 * Sets has_story_row for those transactions that no power cut has undone. */
void replies_read(struct world *w);
/* Returns 1 if a reply waits in the inbox. */
int replies_are_kept(const struct world *w);
/* Checks at the end that each done command has had one result, and that each dead
 * command has had a reply. */
void C2_all_are_answered(struct world *w);

#endif
