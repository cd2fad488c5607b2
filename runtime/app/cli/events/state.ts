/** `threadkeeper events state`, `timers` and `export-state`: prints what a handler remembers of its keys. */

import type { KeyEntry, StatesOptions } from '../../../../core/events/state/state-pages.ts';
import type { AdminClient } from '../../../ensemble/admin/admin-client.ts';
import type { KeyState, TimerOfKey } from '../../../events/pipeline/state/key-states.ts';
import { listStates } from '../../../events/pipeline/state/list-states.ts';
import { type AskFlags, asking, askStream, perform } from '../asking.ts';
import { ExitCode } from '../exit-code.ts';
import { formatTable, printable, printLine } from '../printing.ts';

interface KeyFlags extends AskFlags {
  readonly key?: string;
  readonly prefix?: string;
  readonly after?: string;
  readonly limit: number;
}

export function statesOf(client: AdminClient, pipeline: string, options: StatesOptions): AsyncIterable<KeyEntry> {
  return listStates((request) => perform(client, 'states', { pipeline, ...request }), options);
}

export async function exportState(pipeline: string, { clientPort, prefix }: KeyFlags): Promise<number> {
  return await asking(clientPort, async (client) => {
    for await (const entry of statesOf(client, pipeline, { prefix })) await printLine(JSON.stringify(entry));
    return ExitCode.ok;
  });
}

export async function printState(pipeline: string, flags: KeyFlags): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    const found: KeyState[] = [];
    const { prefix, after } = flags;
    const source =
      flags.key === undefined
        ? statesOf(client, pipeline, { prefix, after })
        : askStream(client, 'pipelines.state', paramsOf(pipeline, flags));
    for await (const { key, state } of source)
      if (state !== undefined && found.push({ key, state }) > flags.limit) break;
    print(
      found,
      flags,
      { heads: ['key', 'state'], cells: ({ key, state }) => [key, JSON.stringify(state)] },
      `continue with --after ${JSON.stringify(found[flags.limit - 1]?.key)}`,
    );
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
  advice = 'choose a --key',
): void {
  const shown = found.slice(0, limit);
  const rows = shown.map((row) => cells(row).map(printable));
  console.log(json ? JSON.stringify(shown, null, 2) : formatTable(heads, rows));
  if (found.length > limit) console.error(`there are more than ${limit}: raise --limit, or ${advice}`);
}
