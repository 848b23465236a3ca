# SPDX-License-Identifier: MIT
include $(BR2_EXTERNAL_POSTBAG_PATH)/package/postbag/postbag.mk
