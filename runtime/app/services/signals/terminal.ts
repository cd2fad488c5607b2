/**
 * Interprets signals from a terminal. A SIGHUP means either that the terminal was closed, or that somebody asks for a reload. For a
 * process without a terminal, such as a service or one started with nohup, it always asks for a reload.
 */

import { closeSync } from 'node:fs';
import { isatty } from 'node:tty';

/** After Ctrl-C a second signal may follow from npm, which receives the first one too. */
export const ECHO_MS = 500;

/** Those of stdin, stdout and stderr that were a terminal at the start. */
const terminals = [0, 1, 2].filter((fd) => isatty(fd));

export function hasTerminal(): boolean {
  return terminals.length > 0;
}

/** The terminal or the reader of the output may close before a stop has finished. */
export function ignoreOutputErrors(): void {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {});
}

export function isTerminalClosed(): boolean {
  return terminals.some((fd) => !isatty(fd));
}

/** Call it before exiting: Node.js aborts if it cannot reset the modes of a terminal, unless the file is closed. */
export function leaveClosedTerminal(): void {
  if (isTerminalClosed()) for (const fd of terminals.splice(0)) closeSync(fd);
}
