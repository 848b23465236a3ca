-- SPDX-License-Identifier: MIT
-- When each worker last connected to the broker. A broker that crashes sends
-- no last wills, so a gateway may have left unnoticed before that.
CREATE TABLE postbag_connection(
  worker text PRIMARY KEY,
  connected_ms bigint NOT NULL);
