/* SPDX-License-Identifier: MIT */
/* The options uri and proxy: which brokers there are and how to reach them. */
#include <ctype.h>

#include "no_proxy_list.h"
#include "paho_transport.h"

#define BLANKS " \t"
/* How much of an invalid URI its error message shows. */
#define SHOWN_BYTES 60

/* One URI in the comma-separated option `uri`.  It points into the option's
 * text. */
struct entry {
    const char *text;
    size_t len;
    size_t number; /* its position in the list, from 1 */
    /* The first '?' in the whole option, or the option's end if it has none.  Error
     * messages show nothing from here on (see bad_uri). */
    const char *query;
};

/* Reports an invalid URI, without revealing a secret token in a URI's query.
 *
 * The option `uri` is a comma-separated list, but a token may contain a comma too.
 * So what looks like the next URI may be the rest of a token.  The message
 * therefore shows nothing after the first '?' in the whole list. */
static int bad_uri(
    const struct entry *entry, const char *what, struct postbag_fault *why)
{
    size_t shown = entry->len < SHOWN_BYTES ? entry->len : SHOWN_BYTES;
    if (entry->query < entry->text)
        shown = 0;
    else if (entry->query < entry->text + shown)
        shown = (size_t)(entry->query - entry->text);
    return postbag__paho_refuse(why, POSTBAG_EINVAL,
        "uri: entry %zu, \"%.*s%s\": %s", entry->number, (int)shown,
        entry->text, shown < entry->len ? "..." : "", what);
}

static const struct scheme {
    const char *prefix;
    unsigned is_tls;
    unsigned port;
    const char *path; /* the default WebSocket path, or NULL for plain MQTT */
} schemes[] = {
    {"tcp://", 0, 1883, NULL},
    {"mqtt://", 0, 1883, NULL},
    {"ssl://", 1, 8883, NULL},
    {"mqtts://", 1, 8883, NULL},
    {"tls://", 1, 8883, NULL},
    {"mqtt+ssl://", 1, 8883, NULL},
    {"mqtt+tls://", 1, 8883, NULL},
    {"ws://", 0, 80, "/mqtt"},
    {"wss://", 1, 443, "/mqtt"},
};

static const struct scheme *scheme_of(const struct entry *entry)
{
    for (size_t i = 0; i < sizeof(schemes) / sizeof(schemes[0]); i++) {
        size_t len = strlen(schemes[i].prefix);
        if (entry->len >= len &&
            strncasecmp(entry->text, schemes[i].prefix, len) == 0)
            return &schemes[i];
    }
    return NULL;
}

/* Parses a port from ":1" to ":65535".  Returns `otherwise` for an empty text, and
 * 0 for an invalid one. */
static unsigned parse_port(const char *text, size_t len, unsigned otherwise)
{
    unsigned port = 0;
    if (len == 0)
        return otherwise;
    if (text[0] != ':' || len > 6)
        return 0;
    for (size_t i = 1; i < len; i++) {
        if (text[i] < '0' || text[i] > '9')
            return 0;
        port = port * 10 + (unsigned)(text[i] - '0');
    }
    return port <= 65535 ? port : 0;
}

static unsigned is_address(int family, const char *text)
{
    unsigned char bytes[sizeof(struct in6_addr)];
    return inet_pton(family, text, bytes) == 1;
}

/* Returns the length of the host at the start of `text`, not counting IPv6
 * brackets.  Returns 0 if the host or its closing bracket is missing. */
static size_t host_len(const char *text, size_t len)
{
    const char *end = text[0] == '[' ? "]" : ":/?#[]" BLANKS;
    size_t n = 0;
    while (n < len && strchr(end, text[n]) == NULL)
        n++;
    if (text[0] != '[')
        return n;
    return n < len ? n - 1 : 0;
}

/* Parse host[:port].  Returns what is wrong, or NULL. */
static const char *parse_address(
    struct server *out, const char *text, size_t len, unsigned default_port)
{
    if (len > 0 && text[len - 1] == '/')
        len--; /* ignore a trailing slash */
    size_t host = len > 0 ? host_len(text, len) : 0;
    /* Refuse a leading dot too.  For ".example", OpenSSL would accept a certificate
     * for any subdomain. */
    if (host == 0 || host >= sizeof(out->host) || text[0] == '.')
        return "expected host or host:port after the scheme";
    unsigned is_bracketed = text[0] == '[';
    size_t used = host + 2 * (size_t)is_bracketed;
    memcpy(out->host, text + is_bracketed, host);
    out->port = parse_port(text + used, len - used, default_port);
    if (out->port == 0)
        return "only a port, :1 to :65535, may follow the host";
    unsigned is_v6 = is_address(AF_INET6, out->host);
    if (is_bracketed && !is_v6)
        return "expected an IPv6 address between [ and ]";
    out->is_numeric = is_v6 || is_address(AF_INET, out->host);
    return NULL;
}

/* Returns 1 if all characters of the text are allowed in an HTTP request line. */
static unsigned is_http_text(const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (text[i] <= ' ' || text[i] > '~' || text[i] == '#')
            return 0;
    }
    return 1;
}

static const char *parse_server(
    struct server *out, const struct entry *entry, const struct scheme *scheme)
{
    size_t skip = strlen(scheme->prefix);
    const char *rest = entry->text + skip;
    size_t len = entry->len - skip;
    if (scheme->path != NULL) {
        const char *slash = memchr(rest, '/', len);
        out->path = slash != NULL ? slash : scheme->path;
        out->path_len =
            slash != NULL ? len - (size_t)(slash - rest) : strlen(scheme->path);
        len -= slash != NULL ? out->path_len : 0;
        if (memchr(rest, '?', len) != NULL)
            return "a query needs a path before it, such as /mqtt";
    }
    return parse_address(out, rest, len, scheme->port);
}

/* Returns the URI at *at, and advances *at past its comma.  After the last URI, *at
 * is NULL. */
static struct entry next_entry(const char **at, size_t number)
{
    const char *from = *at + strspn(*at, BLANKS);
    size_t len = strcspn(from, ",");
    *at = from[len] == ',' ? from + len + 1 : NULL;
    while (len > 0 && strchr(BLANKS, from[len - 1]) != NULL)
        len--;
    return (struct entry){.text = from, .len = len, .number = number};
}

static size_t count_entries(const char *text)
{
    size_t count = 1;
    for (; *text != '\0'; text++)
        count += *text == ',';
    return count;
}

static int add_server(
    struct servers *out, const struct entry *entry, struct postbag_fault *why)
{
    const struct scheme *scheme = scheme_of(entry);
    if (scheme == NULL && out->count > 0 &&
        out->list[out->count - 1].path != NULL)
        return bad_uri(entry,
            "must begin with a scheme; in a path or query, write a comma as "
            "%2C",
            why);
    if (scheme == NULL)
        return bad_uri(
            entry, "must begin with tcp://, ssl://, ws:// or wss://", why);
    struct server *s = &out->list[out->count];
    const char *what = parse_server(s, entry, scheme);
    if (what != NULL)
        return bad_uri(entry, what, why);
    /* If the option `proxy` is set, every connection uses Postbag's tunnel, even to
     * a broker that no_proxy lists.  The tunnel connects directly to such a broker.
     * If we left that connection to Paho, Paho could take a proxy from the
     * environment variable http_proxy. */
    s->is_tunneled = s->path != NULL || out->proxy.port != 0;
    s->is_proxied =
        out->proxy.port != 0 && !no_proxy_is_listed(s->host, no_proxy_list());
    if (s->is_tunneled && !is_http_text(entry->text, entry->len))
        return bad_uri(
            entry, "percent-encode blanks, # and non-ASCII bytes", why);
    out->has_tunnel |= s->is_tunneled;
    out->has_direct |= !s->is_tunneled;
    if (out->count > 0 && scheme->is_tls != out->is_tls)
        return bad_uri(entry, "all must use TLS, or none", why);
    out->is_tls = scheme->is_tls;
    out->count++;
    return POSTBAG_OK;
}

static int parse_servers(
    struct servers *out, const char *uri, struct postbag_fault *why)
{
    if (uri == NULL)
        return postbag__paho_refuse(why, POSTBAG_EINVAL, "uri: is required");
    /* A URI with an '@' may hold a password, so the error does not quote the URI.
     * Look for '@' before splitting the list, because a password may contain a
     * comma. */
    if (strchr(uri, '@') != NULL)
        return postbag__paho_refuse(why, POSTBAG_EINVAL,
            "uri: must not contain credentials; use the options username and "
            "password, or in a path or query, write @ as %%40");
    out->list = calloc(count_entries(uri), sizeof(*out->list));
    if (out->list == NULL)
        return postbag__paho_no_memory(why);
    const char *query = uri + strcspn(uri, "?");
    int err = POSTBAG_OK;
    while (uri != NULL && err == POSTBAG_OK) {
        struct entry entry = next_entry(&uri, out->count + 1);
        entry.query = query;
        err = add_server(out, &entry, why);
    }
    return err;
}

unsigned postbag__paho_percent_decode(char *text)
{
    char *out = text;
    for (; *text != '\0'; out++) {
        if (*text != '%') {
            *out = *text++;
            continue;
        }
        if (!isxdigit((unsigned char)text[1]) ||
            !isxdigit((unsigned char)text[2]))
            return 0;
        *out = (char)strtoul((const char[]){text[1], text[2], '\0'}, NULL, 16);
        if (*out == '\0')
            return 0;
        text += 3;
    }
    explicit_bzero(out, (size_t)(text - out));
    return 1;
}

/* Parses the option `proxy`: [http://][user:password@]host[:port].  No error
 * message quotes it, because it may hold a password. */
static int parse_proxy(
    struct servers *out, const char *url, struct postbag_fault *why)
{
    if (strncasecmp(url, "http://", strlen("http://")) == 0)
        url += strlen("http://");
    else if (strstr(url, "://") != NULL)
        return postbag__paho_refuse(
            why, POSTBAG_EINVAL, "proxy: must begin with http://");
    const char *at = strrchr(url, '@');
    const char *host = at != NULL ? at + 1 : url;
    const char *what = parse_address(&out->proxy, host, strlen(host), 80);
    if (what != NULL)
        return postbag__paho_refuse(why, POSTBAG_EINVAL, "proxy: %s", what);
    if (at == NULL)
        return POSTBAG_OK;
    int len = (int)(at - url);
    unsigned has_password = memchr(url, ':', (size_t)len) != NULL;
    char *login = NULL;
    if (asprintf(&login, "%.*s%s", len, url, has_password ? "" : ":") < 0)
        return postbag__paho_no_memory(why);
    out->proxy_login = login;
    if (!postbag__paho_percent_decode(login))
        return postbag__paho_refuse(why, POSTBAG_EINVAL,
            "proxy: invalid percent-encoding in the user name or password; "
            "write %% as %%25");
    return POSTBAG_OK;
}

int postbag__paho_servers_parse(struct servers *out,
    const struct postbag_paho_config *c, struct postbag_fault *why)
{
    int err = c->proxy != NULL ? parse_proxy(out, c->proxy, why) : POSTBAG_OK;
    return err == POSTBAG_OK ? parse_servers(out, c->uri, why) : err;
}

void postbag__paho_host_and_port(
    const char *host, unsigned port, char *out, size_t size)
{
    unsigned is_v6 = strchr(host, ':') != NULL;
    (void)snprintf(out, size, "%s%s%s%s%.0u", is_v6 ? "[" : "", host,
        is_v6 ? "]" : "", port != 0 ? ":" : "", port);
}
