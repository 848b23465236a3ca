/* SPDX-License-Identifier: MIT */
/*
 * A mock of some Paho functions, for LD_PRELOAD. It has two modes:
 *
 * - If the environment variable MOCK_FAILS names a function, that function
 *   returns MQTTASYNC_BAD_STRUCTURE. The reported Paho version is 1.3.12.
 * - If MOCK_FAILS is unset, the reported version is the older 1.3.9.
 */
#include <MQTTAsync.h>
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>

#define FAIL_OR_CALL(name, ...) \
    __typeof__(name) *real; \
    void *found = dlsym(RTLD_NEXT, #name); \
    const char *fails = getenv("MOCK_FAILS"); \
    memcpy(&real, &found, sizeof(real)); \
    return fails != NULL && strcmp(fails, #name) == 0 \
               ? MQTTASYNC_BAD_STRUCTURE \
               : real(__VA_ARGS__)

MQTTAsync_nameValue *MQTTAsync_getVersionInfo(void)
{
    static MQTTAsync_nameValue info[] = {{"Version", "1.3.9"}, {NULL, NULL}};
    if (getenv("MOCK_FAILS") != NULL)
        info[0].value = "1.3.12";
    return info;
}

int MQTTAsync_connect(MQTTAsync handle, const MQTTAsync_connectOptions *options)
{
    FAIL_OR_CALL(MQTTAsync_connect, handle, options);
}

int MQTTAsync_subscribe(MQTTAsync handle, const char *topic, int qos,
    MQTTAsync_responseOptions *response)
{
    FAIL_OR_CALL(MQTTAsync_subscribe, handle, topic, qos, response);
}

/* NOLINTNEXTLINE(readability-function-size): these are Paho's parameters */
int MQTTAsync_send(MQTTAsync handle, const char *destinationName,
    int payloadlen, const void *payload, int qos, int retained,
    MQTTAsync_responseOptions *response)
{
    FAIL_OR_CALL(MQTTAsync_send, handle, destinationName, payloadlen, payload,
        qos, retained, response);
}
