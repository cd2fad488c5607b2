/** `threadkeeper events set-state`, `delete-state` and `import-state`: changes what a handler remembers of its keys. */

import { isRecord } from '../../../../core/events/envelope/envelope.ts';
import type { KeyTimer } from '../../../../core/events/state/key-record.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { AdminClient } from '../../../ensemble/admin/admin-client.ts';
import { type Outcome, valueIn } from '../../remote/messages.ts';
import { type AskFlags, ask, asking, UsageError } from '../asking.ts';
import { ExitCode } from '../exit-code.ts';
import { readInputLines } from '../input-lines.ts';
import { printable } from '../printing.ts';
import { statesOf } from './state.ts';

const BATCH_KEYS_MAX = 1000;
const BATCH_CHARS_MAX = 1 << 19;

interface SetFlags extends AskFlags {
  readonly key: string;
  readonly timers?: string;
  readonly ifState?: string;
}

interface Change {
  readonly key: string;
  readonly state: unknown;
  readonly timers: unknown;
  readonly ifState?: unknown;
}

export async function setState(pipeline: string, state: string | undefined, flags: SetFlags): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    if (state === undefined && flags.timers === undefined) throw new UsageError('give a STATE, --timers or both');
    const change = { state: parseArgument(state, 'STATE'), timers: parseArgument(flags.timers, '--timers') };
    return await changeKey(client, pipeline, change, flags, 'changed');
  });
}

export async function deleteState(pipeline: string, flags: SetFlags): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    const names: string[] = [];
    for await (const { key, timers } of statesOf(client, pipeline, { prefix: flags.key, limit: 1 }))
      if (key === flags.key) names.push(...timers.map(({ name }) => name));
    const timers = Object.fromEntries(names.map((name) => [name, null]));
    return await changeKey(client, pipeline, { state: null, timers }, flags, 'deleted');
  });
}

async function changeKey(
  client: AdminClient,
  pipeline: string,
  change: Omit<Change, 'key'>,
  { key, ifState, json }: SetFlags,
  verb: string,
): Promise<number> {
  const changes = [{ key, ...change, ifState: parseArgument(ifState, '--if-state') }];
  for (const outcome of await send(client, pipeline, changes)) valueIn(outcome);
  console.log(json ? JSON.stringify({ pipeline, key }) : `${verb} key ${printable(key)} of ${pipeline}`);
  return ExitCode.ok;
}

/** A line that fails is reported, and the others are imported. Repeating an import does no harm. */
export async function importState(pipeline: string, { clientPort, json }: AskFlags): Promise<number> {
  return await asking(clientPort, async (client) => {
    const counts = { imported: 0, failed: 0 };
    const fail = (line: number, message: string): void => {
      counts.failed += 1;
      console.error(`line ${line}: ${printable(message)}`);
    };
    // An unknown pipeline fails here once, and not on each line.
    valueIn(await ask(client, 'runtime.states', { pipeline, limit: 1 }));
    for await (const batch of readBatches(fail)) {
      const outcomes = await send(client, pipeline, [...batch.values()]);
      for (const [index, line] of [...batch.keys()].entries()) {
        const outcome = outcomes[index];
        if (outcome !== undefined && 'failure' in outcome) fail(line, outcome.failure.message);
        else counts.imported += 1;
      }
    }
    const text = `imported ${counts.imported} keys into ${pipeline}${counts.failed > 0 ? `; ${counts.failed} failed` : ''}`;
    console.log(json ? JSON.stringify({ pipeline, ...counts }) : text);
    return counts.failed > 0 ? ExitCode.failure : ExitCode.ok;
  });
}

/** Yields the changes on stdin, by line number. */
async function* readBatches(fail: (line: number, message: string) => void): AsyncGenerator<Map<number, Change>> {
  let batch = new Map<number, Change>();
  let chars = 0;
  for await (const lines of readInputLines()) {
    for (const { text, number } of lines) {
      try {
        batch.set(number, changeIn(JSON.parse(text)));
      } catch (error) {
        fail(number, messageOf(error));
      }
      chars += text.length;
      if (batch.size < BATCH_KEYS_MAX && chars < BATCH_CHARS_MAX) continue;
      yield batch;
      [batch, chars] = [new Map(), 0];
    }
  }
  if (batch.size > 0) yield batch;
}

/** An export lists the timers, and a handler returns them by name. A line may have either form. */
function changeIn(line: unknown): Change {
  if (!isRecord(line) || typeof line.key !== 'string' || line.key === '')
    throw new TypeError('expected an object with a key, such as {"key":"ada","state":1}');
  const { key, state, timers, ifState } = line;
  if (!Array.isArray(timers)) return { key, state, timers, ifState };
  const settings = timers.map(({ name, atMs, data }: KeyTimer) => {
    if (typeof name !== 'string' || typeof atMs !== 'number') throw new TypeError('each timer needs a name and atMs');
    return [name, { at: atMs, data }];
  });
  return { key, state, timers: Object.fromEntries(settings), ifState };
}

async function send(client: AdminClient, pipeline: string, changes: readonly Change[]): Promise<readonly Outcome[]> {
  const outcomes = await ask(client, 'runtime.setStates', { pipeline, changes });
  if (Array.isArray(outcomes)) return outcomes;
  throw new Error('the process is starting or stopping: try again');
}

function parseArgument(text: string | undefined, name: string): unknown {
  try {
    return text === undefined ? undefined : JSON.parse(text);
  } catch (error) {
    throw new UsageError(`${name} is not valid JSON (a string needs double quotes): ${messageOf(error)}`);
  }
}
