/* SPDX-License-Identifier: MIT */
/* Error codes and messages. */
#include <stdarg.h>
#include <stdio.h>

#include "paho_transport.h"

int postbag__paho_refuse(
    struct postbag_fault *why, int code, const char *format, ...)
{
    if (why == NULL)
        return code;
    va_list args;
    va_start(args, format);
    why->code = code;
    why->cause = 0;
    (void)vsnprintf(why->text, sizeof(why->text), format, args);
    va_end(args);
    return code;
}

int postbag__paho_no_memory(struct postbag_fault *why)
{
    return postbag__paho_refuse(why, POSTBAG_ENOMEM, "out of memory");
}

int postbag__paho_error(int rc)
{
    switch (rc) {
    case MQTTASYNC_SUCCESS:
        return POSTBAG_OK;
    case PAHO_NO_MEMORY:
        return POSTBAG_ENOMEM;
    case MQTTASYNC_MAX_MESSAGES_INFLIGHT:
    case MQTTASYNC_NO_MORE_MSGIDS:
    case MQTTASYNC_MAX_BUFFERED_MESSAGES:
        return POSTBAG_EAGAIN;
    case MQTTASYNC_FAILURE:
    case MQTTASYNC_DISCONNECTED:
    case MQTTASYNC_OPERATION_INCOMPLETE:
        return POSTBAG_ELINK;
    default:
        return POSTBAG_EINVAL;
    }
}
