/* SPDX-License-Identifier: MIT */
/* See command.h. */
#include "command.h"

#include <string.h>

#include "common/error.h"

const struct group groups[] = {
    {"dead", "Messages that were given up."},
    {"lost", "Messages that were dropped."},
    {"dest", "Destinations."},
    {"inbox", "Commands that came in."},
};
const int group_count = sizeof(groups) / sizeof(groups[0]);

int command_is_of(const struct command *command, const char *group)
{
    size_t len = strlen(group);

    return strncmp(command->name, group, len) == 0 && command->name[len] == ' ';
}

const struct exit_row exit_rows[EXITS] = {
    [CLI_OK] = {"ok", "done"},
    [CLI_ERROR] = {"error", "an error that the others do not name"},
    [CLI_USAGE] = {"usage", "wrong usage: a word or an option"},
    [CLI_NOT_FOUND] = {"not found",
        "the file, the destination, the message or the command is not there"},
    [CLI_LOCKED] = {"locked", "the database stayed locked"},
    [CLI_REFUSED] = {"refused",
        "the broker, or its profile, refused us or a message"},
    [CLI_UNSOUND] = {"unsound",
        "something is wrong with the database, or not all of it could be read"},
    [CLI_UNKNOWN] = {"unknown",
        "the storage failed, and nobody knows whether it was done: the line on"
        " standard error says what tells"},
};

const struct exit_row check_exit_rows[CHECK_EXITS] = {
    [CHECK_OK] = {"ok", "nothing was found"},
    [CHECK_WARNING] = {"warning", "somebody should look"},
    [CHECK_CRITICAL] = {"critical", "messages do not leave, or are refused"},
    [CHECK_UNKNOWN] = {"unknown",
        "wrong usage, or the database or the relay's state cannot be read"},
};
