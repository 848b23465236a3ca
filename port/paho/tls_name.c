/* SPDX-License-Identifier: MIT */
/* Reads the common name from a client certificate.  A broker can use it as the user
 * name. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <string.h>

#include "tls_state.h"

const char *postbag__paho_common_name(
    const X509 *certificate, char name[POSTBAG_PAHO_NAME_SIZE])
{
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int index = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    unsigned char *text = NULL;

    if (index < 0)
        return "its certificate has no common name";
    int len = ASN1_STRING_to_UTF8(
        &text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index)));
    int is_text = len > 0 && len < POSTBAG_PAHO_NAME_SIZE &&
                  postbag_is_mqtt_text((const char *)text, (size_t)len);

    if (is_text) {
        memcpy(name, text, (size_t)len);
        name[len] = '\0';
    }
    OPENSSL_free(text);
    ERR_clear_error();
    return is_text ? NULL : "its certificate's common name is not a short text";
}

int postbag_paho_certificate_name(const char *path,
    char name[POSTBAG_PAHO_NAME_SIZE], struct postbag_fault *why)
{
    struct bytes file;
    int err = postbag__paho_file_read(&file, "certificate", path, why);

    name[0] = '\0';
    if (err != POSTBAG_OK)
        return err;
    postbag__paho_exit_prepare();
    BIO *text = BIO_new_mem_buf(file.data, (int)file.len);
    /* The empty password keeps OpenSSL from asking at the terminal. */
    X509 *certificate =
        text == NULL ? NULL
                     : PEM_read_bio_X509_AUX(text, NULL, NULL, (char[]){""});
    const char *objection = certificate == NULL
                                ? "it holds no certificate in PEM form"
                                : postbag__paho_common_name(certificate, name);

    X509_free(certificate);
    BIO_free(text);
    ERR_clear_error();
    postbag__paho_bytes_free(&file);
    return objection == NULL ? POSTBAG_OK
                             : postbag__paho_refuse(why, POSTBAG_ELINK,
                                   "certificate: %s: %s", path, objection);
}
