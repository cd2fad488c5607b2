/** `threadkeeper events runs start`, `get` and `send`. The worker makes these calls through a handle. */

import { randomUUID } from 'node:crypto';
import { type AskFlags, ask, asking, printAnswer } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { printable } from '../base/printing.ts';

interface EventFlags extends AskFlags {
  readonly key?: string;
  readonly id?: string;
  /** Wrapped, because the parser of flags cannot return null. */
  readonly data?: { readonly data: unknown };
}

export async function startRun(pipeline: string, flags: EventFlags & { readonly replace?: true }): Promise<number> {
  const { id = randomUUID(), data: event = {}, replace } = flags;
  return await asking(flags.clientPort, async (client) => {
    const { key, existing } = await ask(client, 'runs.start', { pipeline, key: flags.key, id, event, replace });
    if (existing !== undefined) {
      const advice = existing.canReplace ? ': add --replace' : '';
      throw new Error(`nothing was started, because key ${printable(key)} has a ${existing.phase} run${advice}`);
    }
    console.log(flags.json ? JSON.stringify({ pipeline, key }) : `started run ${printable(key)} of ${pipeline}`);
    return ExitCode.ok;
  });
}

export async function printRun(pipeline: string, flags: AskFlags & { readonly key: string }): Promise<number> {
  const { clientPort, key } = flags;
  return await asking(clientPort, async (client) => {
    const { run } = await ask(client, 'runs.get', { pipeline, key });
    if (run === undefined) throw new Error(`key ${printable(key)} of ${pipeline} has no run`);
    console.log(JSON.stringify(run, null, 2));
    return ExitCode.ok;
  });
}

export async function sendToRun(
  pipeline: string,
  flags: EventFlags & Readonly<Record<'key' | 'type', string>>,
): Promise<number> {
  const { key, type, id, data: event = {} } = flags;
  const request = { name: 'runs.send', params: { pipeline, key, type, id, event } } as const;
  return await printAnswer(flags, request, () => printable(`stored event ${type} for run ${key} of ${pipeline}`));
}
