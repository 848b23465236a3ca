-- SPDX-License-Identifier: MIT
-- Each value that was replaced by an earlier one in postbag_command.expires_ms.
CREATE TABLE postbag_deadline(
  id text NOT NULL,
  expires_ms bigint NOT NULL,
  PRIMARY KEY (id, expires_ms)) {key_only};
