/* SPDX-License-Identifier: MIT */
/* See flaws.h. */
#include "flaws.h"

#include <string.h>
#include <sys/stat.h>

#include "paho_transport.h"
#include "text.h"

/* What a PEM file must hold. */
enum { CERTIFICATE = 1, KEY = 2 };

static int report(struct postbag_fault *why, const char *option,
    const char *path, const char *what)
{
    if (what != NULL)
        (void)postbag__paho_refuse(
            why, POSTBAG_EINVAL, "%s: %s: %s", option, path, what);
    return what != NULL;
}

static int is_no_file(
    const char *option, const char *path, struct postbag_fault *why)
{
    return report(why, option, path, postbag__paho_type_flaw(path, 0));
}

static int holds(const struct bytes *file, const char *text)
{
    return memmem(file->data, file->len, text, strlen(text)) != NULL;
}

/* Recognizes other formats by their first bytes.  Further bytes cannot change those. */
static const char *format_flaw(const struct bytes *file)
{
    enum { SEQUENCE = 0x30, INTEGER = 0x02, LONG_LENGTH = 0x80 };
    const char *text = (const char *)file->data;

    if (file->len < 3 || holds(file, "-----BEGIN"))
        return NULL;
    if (text_prefix(text, file->len, "\xFF\xFE") > 0 ||
        text_prefix(text, file->len, "\xFE\xFF") > 0)
        return "is UTF-16; save it as UTF-8, in PEM form";
    if (file->data[0] == SEQUENCE &&
        (file->data[1] >= LONG_LENGTH || file->data[2] == INTEGER))
        return "is binary, as DER or PKCS#12 is; convert it to PEM";
    return NULL;
}

static const char *content_flaw(
    const struct bytes *file, unsigned wanted, int has_password)
{
    int has_certificate = holds(file, "CERTIFICATE-----");
    int has_key = holds(file, " KEY") || holds(file, "PKCS#11");

    /* In a file for both, the key may be waiting for its certificate. */
    if (wanted == CERTIFICATE && has_key && !has_certificate)
        return "holds a key, but no certificate";
    if ((wanted & KEY) && !has_key && holds(file, "-----END CERTIFICATE-----"))
        return wanted == KEY
                   ? "holds a certificate, but no private key"
                   : "holds a certificate, but no private key; set key_file";
    if ((wanted & KEY) && !has_password &&
        (holds(file, "-----BEGIN ENCRYPTED") || holds(file, "4,ENCRYPTED")))
        return "is encrypted: it needs key_password";
    return format_flaw(file);
}

static int pem_has_flaw(const struct postbag_paho_config *c, const char *option,
    const char *path, unsigned wanted, struct postbag_fault *why)
{
    struct bytes file;
    struct stat s;

    if (path == NULL)
        return 0;
    if (is_no_file(option, path, why))
        return 1;
    if (stat(path, &s) == 0 && s.st_size > FILE_MAX_BYTES)
        return report(why, option, path, "is too large");
    if (postbag__paho_file_read(&file, option, path, NULL) != POSTBAG_OK)
        return 0;
    const char *what = content_flaw(&file, wanted, c->key_password != NULL);

    postbag__paho_bytes_free(&file);
    return report(why, option, path, what);
}

static int identity_has_flaw(
    const struct postbag_paho_config *c, struct postbag_fault *why)
{
    if (c->cert_file == NULL)
        return 0;
    if (c->key_file == NULL || strcmp(c->key_file, c->cert_file) == 0)
        return pem_has_flaw(
            c, "cert_file", c->cert_file, CERTIFICATE | KEY, why);
    if (pem_has_flaw(c, "cert_file", c->cert_file, CERTIFICATE, why))
        return 1;
    if (!text_is_pkcs11(c->key_file))
        return pem_has_flaw(c, "key_file", c->key_file, KEY, why);
#ifdef POSTBAG_WITH_PKCS11
    return postbag__paho_pkcs11_has_flaw(c->key_file, why);
#else
    return 0; /* postbag_paho_new refuses the URI */
#endif
}

int postbag__paho_has_flaw(
    const struct postbag_paho_config *c, struct postbag_fault *why)
{
    return pem_has_flaw(c, "ca_file", c->ca_file, CERTIFICATE, why) ||
           report(why, "ca_path", c->ca_path,
               postbag__paho_type_flaw(c->ca_path, 1)) ||
           identity_has_flaw(c, why) ||
           is_no_file("psk_file", c->psk_file, why) ||
           is_no_file("password_file", c->password_file, why);
}
