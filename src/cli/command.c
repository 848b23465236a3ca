/* SPDX-License-Identifier: MIT */
/* See command.h. */
#include "command.h"

#include <string.h>

#include "common/error.h"

const struct group groups[] = {
    {"dead", "Messages that are no longer retried."},
    {"lost", "Dropped messages."},
    {"dest", "Destinations."},
    {"inbox", "Received commands."},
};
const int group_count = sizeof(groups) / sizeof(groups[0]);

const struct group *group_find(const char *name)
{
    for (int i = 0; i < group_count; i++)
        if (strcmp(groups[i].name, name) == 0)
            return &groups[i];
    return NULL;
}

const char *command_word(const struct command *command, const char *group)
{
    const char *name = command->name;
    size_t len = strcspn(name, " ");

    if (name[len] == '\0')
        return group == NULL ? name : NULL;
    if (group == NULL || strlen(group) != len || strncmp(name, group, len) != 0)
        return NULL;
    return name + len + 1;
}

const struct exit_row exit_rows[EXITS] = {
    [CLI_OK] = {"ok", "success"},
    [CLI_ERROR] = {"error", "any other error"},
    [CLI_USAGE] = {"usage", "invalid argument or option"},
    [CLI_NOT_FOUND] = {"not found",
        "the file, destination, message or command does not exist"},
    [CLI_LOCKED] = {"locked", "the database stayed locked"},
    [CLI_REFUSED] = {"refused",
        "the broker or its profile refused the connection or a message"},
    [CLI_UNSOUND] = {"unsound", "the database has problems, part of it is "
                                "unreadable, or the relay is stalled"},
    [CLI_UNKNOWN] = {"unknown", "the storage failed and the result is unknown; "
                                "the error message says how to check"},
};

const struct exit_row check_exit_rows[CHECK_EXITS] = {
    [CHECK_OK] = {"ok", "no problem was found"},
    [CHECK_WARNING] = {"warning", "a problem needs attention"},
    [CHECK_CRITICAL] = {"critical",
        "messages are not being sent, or are refused"},
    [CHECK_UNKNOWN] = {"unknown",
        "invalid usage, or the database or the relay's state cannot be read"},
};
