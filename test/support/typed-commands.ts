/**
 * Commands as a user types them, all in one process that starts with the first: most of what a command costs is the start of
 * Node.js. For those that neither read the standard input nor run until a signal; `runThreadkeeper` gives any command a process.
 */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { moduleUrl } from '../../runtime/kit/own-files.ts';
import type { TypedCommand } from './command-process.ts';
import type { Ended } from './threadkeeper-process.ts';

const PROGRAM = fileURLToPath(moduleUrl('./command-process.ts', import.meta.url));

let child: ChildProcess | null = null;
let last: Promise<unknown> = Promise.resolve();

/** Runs after the commands that were typed before. */
export function typeCommand(
  args: readonly string[],
  { cwd = process.cwd() }: { readonly cwd?: string } = {},
): Promise<Ended> {
  const ended = last.then(() => run({ args, cwd }));
  last = ended.catch(() => undefined);
  return ended;
}

async function run(command: TypedCommand): Promise<Ended> {
  const asked = child ?? begin();
  child = asked;
  const over = new AbortController();
  const died = once(asked, 'exit', over).then(() => {
    child = null;
    throw new Error(`threadkeeper ${command.args.join(' ')} has ended the process of all typed commands`);
  });
  asked.channel?.ref();
  asked.send(command);
  try {
    const [answer] = await Promise.race([once(asked, 'message', over), died]);
    return answer;
  } finally {
    over.abort();
    asked.channel?.unref();
  }
}

function begin(): ChildProcess {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('THREADKEEPER_'));
  const started = fork(PROGRAM, { env: Object.fromEntries(inherited), stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  started.unref();
  return started;
}
