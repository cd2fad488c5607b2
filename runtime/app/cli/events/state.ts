/** `threadkeeper events state` and `timers`: prints what a handler remembers of its keys. */

import type { KeyState, TimerOfKey } from '../../../events/pipeline/state/key-states.ts';
import { type AskFlags, asking, askStream } from '../asking.ts';
import { ExitCode } from '../exit-code.ts';
import { formatTable, printable } from '../printing.ts';

interface KeyFlags extends AskFlags {
  readonly key?: string;
  readonly limit: number;
}

export async function printState(pipeline: string, flags: KeyFlags): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    const found: KeyState[] = [];
    for await (const one of askStream(client, 'pipelines.state', paramsOf(pipeline, flags))) found.push(one);
    print(found, flags, { heads: ['key', 'state'], cells: ({ key, state }) => [key, JSON.stringify(state)] });
    return ExitCode.ok;
  });
}

export async function printTimers(pipeline: string, flags: KeyFlags): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    const found: TimerOfKey[] = [];
    for await (const one of askStream(client, 'pipelines.timers', paramsOf(pipeline, flags))) found.push(one);
    print(found, flags, {
      heads: ['due', 'key', 'timer', 'data'],
      cells: ({ atMs, key, name, data }) => [new Date(atMs).toISOString(), key, name, JSON.stringify(data) ?? '-'],
    });
    return ExitCode.ok;
  });
}

/** One more than the limit shows whether there are more. */
function paramsOf(pipeline: string, { key, limit }: KeyFlags) {
  return { pipeline, key, limit: limit + 1 };
}

function print<Row>(
  found: readonly Row[],
  { json, limit }: KeyFlags,
  { heads, cells }: { readonly heads: readonly string[]; readonly cells: (row: Row) => readonly string[] },
): void {
  const shown = found.slice(0, limit);
  const rows = shown.map((row) => cells(row).map(printable));
  console.log(json ? JSON.stringify(shown, null, 2) : formatTable(heads, rows));
  if (found.length > limit) console.error(`there are more than ${limit}: raise --limit, or choose a --key`);
}
