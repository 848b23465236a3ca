/* SPDX-License-Identifier: MIT */
/* See suggest.h. */
#include "suggest.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "command_table.h"

enum { LONGEST = 16, FAR = 100 };

static int min_int(int a, int b)
{
    return a < b ? a : b;
}

static int is_same(char typed, char c)
{
    return tolower((unsigned char)typed) == c;
}

/* The number of letters to add, remove, change or swap with their neighbour. */
static int edits(const char *typed, int n, const char *word, int m)
{
    int d[LONGEST + 1][LONGEST + 1];

    for (int i = 0; i <= n; i++)
        for (int j = 0; j <= m; j++) {
            if (i == 0 || j == 0) {
                d[i][j] = i + j;
                continue;
            }
            d[i][j] = min_int(min_int(d[i - 1][j], d[i][j - 1]) + 1,
                d[i - 1][j - 1] + !is_same(typed[i - 1], word[j - 1]));
            if (i > 1 && j > 1 && is_same(typed[i - 1], word[j - 2]) &&
                is_same(typed[i - 2], word[j - 1]))
                d[i][j] = min_int(d[i][j], d[i - 2][j - 2] + 1);
        }
    return d[n][m];
}

/* From the first word of name.  FAR: too far for a slip. */
static int distance(const char *typed, const char *name)
{
    size_t n = strlen(typed);
    size_t m = strcspn(name, " ");
    int count;

    if (n == 0 || n > LONGEST || m > LONGEST)
        return FAR;
    if (strcasecmp(typed, "list") == 0 && strcmp(name, "ls") == 0)
        return 0;
    if (n > 1 && n < m && strncasecmp(typed, name, n) == 0)
        return 1;
    count = edits(typed, (int)n, name, (int)m);
    return count <= (n > 4 ? 2 : 1) ? count : FAR;
}

/* Lower is closer.  A match of both words beats a match of one. */
static int score(const char *name, const char *first, const char *second)
{
    const char *space = strchr(name, ' ');
    int is_group = group_find(first) != NULL;
    int both;

    if (space == NULL)
        return is_group ? FAR : 2 * distance(first, name) + 1;
    if (is_group && distance(first, name) != 0)
        return FAR;
    both = distance(first, name) + distance(second, space + 1);
    if (both < FAR)
        return both;
    /* the group is left out */
    return is_group ? FAR : 2 * distance(first, space + 1) + 2;
}

struct closest {
    char *out;
    size_t size;
    int score;
};

static void consider(struct closest *c, const char *name, int points)
{
    size_t len = points < c->score ? 0 : strlen(c->out);

    if (points >= FAR || points > c->score)
        return;
    c->score = points;
    (void)snprintf(
        c->out + len, c->size - len, "%s\"%s\"", len == 0 ? "" : " or ", name);
}

int suggest_commands(
    char *out, size_t size, const char *first, const char *second)
{
    struct closest c = {out, size, FAR};

    out[0] = '\0';
    for (const struct command *k = command_table; k->name != NULL; k++)
        consider(&c, k->name, score(k->name, first, second));
    for (int i = 0; i < group_count; i++)
        consider(&c, groups[i].name, score(groups[i].name, first, second));
    return c.score < FAR;
}
