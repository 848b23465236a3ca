/* SPDX-License-Identifier: MIT */
/* See certificate.h. */
#include "doctor/certificate.h"

#ifdef POSTBAG_WITH_TLS
#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <string.h>
#include <sys/stat.h>

enum { FILE_MAX_BYTES = 1024 * 1024 };

static const char *common_name(
    const X509 *certificate, char name[CERTIFICATE_NAME_BYTES])
{
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int index = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    unsigned char *text = NULL;

    if (index < 0)
        return "its certificate has no common name";
    int len = ASN1_STRING_to_UTF8(
        &text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index)));
    int is_text = len > 0 && len < CERTIFICATE_NAME_BYTES &&
                  memchr(text, '\0', (size_t)len) == NULL;

    if (is_text) {
        memcpy(name, text, (size_t)len);
        name[len] = '\0';
    }
    OPENSSL_free(text);
    return is_text ? NULL : "its certificate's common name is not a short text";
}

const char *certificate_name(
    const char *path, char name[CERTIFICATE_NAME_BYTES])
{
    const char *why = "it holds no certificate in PEM form";
    struct stat info;

    if (stat(path, &info) == 0 &&
        (!S_ISREG(info.st_mode) || info.st_size > FILE_MAX_BYTES))
        return why;
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return strerror(errno); /* NOLINT(concurrency-mt-unsafe) */
#if OPENSSL_VERSION_MAJOR == 3
    /* Only its first user can turn off OpenSSL's cleanup at exit, which races
       with Paho's threads (port/paho/tls_exit.c). */
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
#endif
    X509 *certificate = PEM_read_X509(file, NULL, NULL, NULL);
    (void)fclose(file);
    if (certificate != NULL)
        why = common_name(certificate, name);
    X509_free(certificate);
    ERR_clear_error();
    return why;
}
#else
const char *certificate_name(
    const char *path, char name[CERTIFICATE_NAME_BYTES])
{
    (void)path;
    name[0] = '\0';
    return "certificates need a build with POSTBAG_WITH_TLS";
}
#endif
