/** `threadkeeper events set-state`, `delete-state` and `import-state`: changes what a handler remembers of its keys. */

import { isRecord } from '../../../core/events/envelope/envelope.ts';
import { stateChangeOf } from '../../../core/events/results/state-change.ts';
import type { KeyChange } from '../../../core/events/state/key-record.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { parseJsonInput } from '../../../core/kit/json-text.ts';
import { nearestName } from '../../../core/kit/nearest-name.ts';
import { perform, unlessAway } from '../../app/calls/link/admin-calls.ts';
import { type Outcome, valueIn } from '../../app/calls/link/messages.ts';
import type { AdminClient } from '../../kit/admin/admin-client.ts';
import { type AskFlags, ask, asking, UsageError } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { readInputLines } from '../base/input-lines.ts';
import { explainNoChange, printable } from '../base/printing.ts';
import { storedKeysOf } from './state.ts';

const BATCH_KEYS_MAX = 1000;
const BATCH_CHARS_MAX = 1 << 19;
/** The largest task fits, at three bytes per character. With the batch before it, a line still fits into one request. */
const LINE_BYTES_MAX = 14 << 20;
const LINE_FIELDS = ['key', 'state', 'timers', 'ifState'];
/** A similar name is not taken for a typo, because another system's export may well have `label`. */
const RARER_FIELDS = ['entries', 'labels', 'tasks', 'raw'];
const IGNORED_NAMED_MAX = 20;

interface SetFlags extends AskFlags {
  readonly key: string;
  readonly timers?: string;
  readonly entries?: string;
  readonly labels?: string;
  readonly tasks?: string;
  readonly ifState?: string;
}

interface Change {
  readonly key: string;
  readonly state: unknown;
  readonly timers: unknown;
  readonly entries?: unknown;
  readonly labels?: unknown;
  readonly tasks?: unknown;
  readonly raw?: true | undefined;
  readonly ifState?: unknown;
}

export async function setState(pipeline: string, state: string | undefined, flags: SetFlags): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    const change = {
      state: parseArgument(state, 'STATE'),
      timers: parseArgument(flags.timers, '--timers'),
      entries: parseArgument(flags.entries, '--entries'),
      labels: parseArgument(flags.labels, '--labels'),
      tasks: parseArgument(flags.tasks, '--tasks'),
    };
    if (Object.values(change).every((part) => part === undefined))
      throw new UsageError('give a STATE, --timers, --entries, --labels or --tasks');
    return await changeKey(client, pipeline, change, flags, 'changed');
  });
}

export async function deleteState(pipeline: string, flags: SetFlags): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    const change = { state: null, timers: {} };
    let isStored = false;
    for await (const { key, timers, labels, hasEntries, hasTasks } of storedKeysOf(client, pipeline, {
      prefix: flags.key,
      limit: 1,
    })) {
      if (key !== flags.key) break;
      isStored = true;
      if (hasTasks) console.error('the key has tasks, which continue and may set a state again: erase it to end them');
      change.timers = Object.fromEntries(timers.map(({ name }) => [name, null]));
      Object.assign(change, labels && { labels: null }, hasEntries && { entries: null });
    }
    const exitCode = await changeKey(client, pipeline, change, flags, 'deleted');
    if (!isStored) explainNoChange(`${pipeline} had no key ${flags.key}`, flags);
    return exitCode;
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
    /** A key with entries or tasks takes several lines. */
    let continued: string | null = null;
    let last: string | null = null;
    const fail = (line: number, message: string): void => {
      counts.failed += 1;
      console.error(`line ${line}: ${printable(message)}`);
    };
    // An unknown pipeline fails here once, and not on each line.
    await perform(client, 'states', { pipeline, prefix: '', after: null, limit: 1 });
    try {
      for await (const batch of readBatches(fail)) {
        const outcomes = await send(client, pipeline, [...batch.values()]);
        for (const [index, [line, { key, entries, tasks }]] of [...batch].entries()) {
          const outcome = outcomes[index];
          if (outcome !== undefined && 'failure' in outcome) fail(line, outcome.failure.message);
          else {
            if (key !== continued && (tasks === undefined || key !== last)) counts.imported += 1;
            continued = entries === undefined ? null : key;
            last = key;
          }
        }
      }
    } finally {
      // Also if the import breaks off.
      const text = `imported ${counts.imported} keys into ${pipeline}${counts.failed > 0 ? `; ${counts.failed} failed` : ''}`;
      console.log(json ? JSON.stringify({ pipeline, ...counts }) : text);
    }
    if (counts.imported + counts.failed === 0) explainNoChange('the standard input had no keys', { json });
    return counts.failed > 0 ? ExitCode.failure : ExitCode.ok;
  });
}

/** Yields the changes on stdin, by line number. */
async function* readBatches(fail: (line: number, message: string) => void): AsyncGenerator<Map<number, Change>> {
  let batch = new Map<number, Change>();
  let chars = 0;
  const ignored = new Set<string>();
  for await (const lines of readInputLines(process.stdin, fail, LINE_BYTES_MAX)) {
    for (const { text, number } of lines) {
      try {
        const line = parseJsonInput(text);
        for (const name of extraFieldsOf(line)) {
          if (ignored.has(name) || ignored.size === IGNORED_NAMED_MAX) continue;
          ignored.add(name);
          console.error(`line ${number}: the unknown field ${printable(name)} is ignored, also in later lines`);
        }
        batch.set(number, changeIn(line));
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

/** Another system's export may have more fields. @throws TypeError for one that looks like a typo */
function extraFieldsOf(line: unknown): readonly string[] {
  const names = isRecord(line) ? Object.keys(line) : [];
  const missing = LINE_FIELDS.filter((name) => !names.includes(name));
  const extra = names
    .filter((name) => !LINE_FIELDS.includes(name) && !RARER_FIELDS.includes(name))
    .map((name) => name.slice(0, 100));
  for (const name of extra) {
    const near = nearestName(name, missing);
    if (near !== null) throw new TypeError(`unknown field ${name}: did you mean ${near}?`);
  }
  return extra;
}

function changeIn(line: unknown): Change {
  if (!isRecord(line) || typeof line.key !== 'string' || line.key === '')
    throw new TypeError('expected an object with a key, such as {"key":"ada","state":1}');
  const { key, state, timers, entries, labels, tasks, ifState, raw } = line;
  // An export lists the timers, and a handler returns them by name. A line may have either form.
  const change = {
    state,
    entries,
    labels,
    tasks,
    timers: Array.isArray(timers) ? Object.fromEntries(timers.map(timerEntry)) : timers,
  };
  // Checked here too, because a line that is far too large would fail its whole batch.
  stateChangeOf(key, change as KeyChange, { ifState });
  return { key, ...change, ifState, raw: raw === true || undefined };
}

function timerEntry(timer: unknown): readonly [string, unknown] {
  if (!isRecord(timer) || typeof timer.name !== 'string' || typeof timer.atMs !== 'number')
    throw new TypeError('each timer needs a name and atMs');
  return [timer.name, { at: timer.atMs, data: timer.data, origin: timer.origin }];
}

async function send(client: AdminClient, pipeline: string, changes: readonly Change[]): Promise<readonly Outcome[]> {
  return unlessAway<readonly Outcome[]>(await ask(client, 'runtime.setStates', { pipeline, changes }));
}

function parseArgument(text: string | undefined, name: string): unknown {
  try {
    return text === undefined ? undefined : parseJsonInput(text);
  } catch (error) {
    throw new UsageError(`${name} is not valid JSON (a string needs double quotes): ${messageOf(error)}`);
  }
}
