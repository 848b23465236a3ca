// SPDX-License-Identifier: MIT
// A TypeScript program must be able to use the declarations in these ways.
import { connect, Inbox, OutboxFull, Reply, type Command } from "postbag";

const answer = (command: Command): Reply => new Reply(command.arguments());

export const inbox: Inbox = new Inbox(connect("gateway.db")).on("echo", answer);
export const isFull = (error: unknown): error is OutboxFull =>
  error instanceof OutboxFull;
