/** The requests of the key's screen: finding a key, and what each pipeline has of it now. */

import { StoredEntries } from '../../../../core/events/entries/stored-entries.ts';
import { type Labels, PROBLEM_LABEL } from '../../../../core/events/labels/labels.ts';
import { handlerPipelineOf } from '../../../../core/events/plan/config-shape.ts';
import { matches } from '../../../../core/events/results/redrive.ts';
import { RequestError } from '../../../../core/events/results/reply.ts';
import type { KeyTimer } from '../../../../core/events/state/key-record.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import type { TimelineEntry } from '../../../../core/events/timeline/entry.ts';
import { derived, flag, number, oneOf, text } from '../../../../core/kit/fields.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { splitTableName, tableNameOf } from '../../../../core/kit/table-names.ts';
import { type AdminRequestGroup, answered, streamed } from '../../../kit/admin/admin-requests.ts';
import { type RecentKeyLine, recentLinesOf } from '../../../kit/logger.ts';
import { TIMELINE_LIMIT_MAX } from '../../../pipelines/operations/keys/timelines.ts';
import type { InspectedState, InspectRequest } from '../../../streams/operators/inspection.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { page } from '../../calls/operations/table.ts';
import { type ShownLetter, shownLetter } from './letter-requests.ts';
import { type ListedRun, OperatorRuns } from './listed-runs.ts';
import { plain } from './operation-requests.ts';

const TIMERS_MAX = 100;
const LETTERS_MAX = 20;
const PREVIEW_CHARS = 200;
/** The key's screen asks each second. */
const HELD_ON_PAGE = { limit: 50, charsMax: 100_000, searchMax: 20_000 };
const HELD_CHARS_MAX = 8_000_000;

/** What one pipeline has of a key. Each `keep` with a name has a part of its own. */
export interface KeyPart {
  readonly pipeline: string;
  readonly topic: string;
  readonly hasState: boolean;
  /** Whether the key has a state, timers, labels, entries or tasks. */
  readonly isStored: boolean;
  readonly hasEntries: boolean;
  readonly hasTasks: boolean;
  readonly state?: unknown;
  /** Null unless the state is a workflow's run. */
  readonly run: ListedRun | null;
  readonly labels?: Labels | undefined;
  readonly timers: readonly KeyTimer[];
  /** Its newest dead letters that were neither redriven nor discarded. */
  readonly letters: readonly ShownLetter[];
  /** How many of the pipeline's newest dead letters were searched for those. `letters.list` searches all. */
  readonly searchedLetters: number;
  /** What its attempts have logged lately in this process. */
  readonly lines: readonly RecentKeyLine[];
  /** What its operators hold. */
  readonly held: InspectedState;
}

export interface KeyReport {
  /** 0: the timeline is off. */
  readonly keepMs: number;
  readonly parts: readonly KeyPart[];
}

export interface EntryPreview {
  readonly name: string;
  /** The beginning of the value's JSON. */
  readonly preview: string;
}

const ofKey = { pipeline: text(), key: text() };

export const KEY_REQUESTS = {
  'keys.search': answered(
    'read',
    { prefix: text(), limit: number({ min: 1, max: 100, whole: true, otherwise: 8 }) },
    async ({ prefix, limit }, { host }) => {
      const { pipelines } = host;
      const request = { prefix, after: null, limit, raw: true };
      const found = new Set(await pipelines.keys.keysWithTimeline(prefix, limit));
      for (const { key } of pipelines.parked()) if (key?.startsWith(prefix)) found.add(key);
      for (const name of pipelines.config.pipelines.flatMap((one) => tablesOf(host, one.name)))
        for (const { key } of (await pipelines.keys.tableOf(name).entries(request)).entries) found.add(key);
      return [...found].sort().slice(0, limit);
    },
  ),
  'keys.timeline': streamed(
    'read',
    {
      key: text(),
      limit: number({ min: 1, max: TIMELINE_LIMIT_MAX, whole: true, otherwise: 100 }),
      before: derived(text()),
      pipeline: derived(text()),
    },
    async function* ({ key, ...options }, { host }): AsyncGenerator<TimelineEntry> {
      for (const entry of await host.timeline(key, options)) yield withKeptValue(host, entry);
    },
  ),
  'keys.show': answered('read', { key: text() }, async ({ key }, { host }): Promise<KeyReport> => {
    const { config } = host.pipelines;
    const all = config.pipelines.flatMap(({ name, topic }) =>
      [...new Set([name, ...tablesOf(host, name)])].map((one) => partOf(host, { name: one, topic }, key)),
    );
    const parts = await Promise.all(all);
    return { keepMs: config.timeline?.keepMs ?? 0, parts };
  }),
  'keys.held': answered(
    'read',
    { ...ofKey, limit: number({ min: 1, max: 100_000, whole: true, otherwise: 100 }) },
    async ({ pipeline, ...request }, { host }) => {
      const [owner, table] = splitTableName(pipeline);
      const held = await heldIn(host, owner, { ...request, charsMax: HELD_CHARS_MAX, searchMax: null });
      const tables = table === '' ? tablesOf(host, owner).filter((name) => name !== owner) : [];
      const hasState = [owner, handlerPipelineOf(owner)].some((one) => host.pipelines.hasState(one));
      const isOnlyNamed = table === '' && tables.length > 0 && !tablesOf(host, owner).includes(owner);
      return { ...held, hasState: hasState && !isOnlyNamed, ...(tables.length > 0 && { tables }) };
    },
  ),
  'keys.problems': answered('read', { pipeline: text(), ...page }, async ({ pipeline, ...range }, { host }) => {
    const request = { ...range, where: { [PROBLEM_LABEL]: true } as const, raw: true };
    const { entries, next } = await host.pipelines.keysOf(pipeline).entries(request);
    return { entries: entries.map(({ key, labels }) => ({ key, problem: labels?.[PROBLEM_LABEL] })), next };
  }),
  'keys.states': plain('states', (found) => found),
  'keys.count': answered('read', { pipeline: text() }, ({ pipeline }, { host }) =>
    host.pipelines.keys.tableOf(pipeline).count(),
  ),
  'keys.history': plain('historyOf', (found) => found),
  'keys.tasks': plain('tasks', ({ entries, next }) => ({ entries: entries.map(({ data: _, ...task }) => task), next })),
  /** Fires or cancels a timer, unless it has fired or was set again since the caller saw it. */
  'keys.endTimer': answered(
    'change',
    { ...ofKey, name: text(), atMs: number(), by: oneOf(['fire', 'cancel']) },
    async ({ pipeline, key, name, atMs, by }, { host }) => {
      const timer = (await storedOf(host, pipeline, key))?.timers.find((one) => one.name === name);
      if (timer?.atMs !== atMs) throw new RequestError('conflict', `timer ${name} has ended, or was set again`);
      await host.setState(pipeline, key, {
        timers: { [name]: by === 'fire' ? { afterMs: 0, data: timer.data } : null },
      });
    },
  ),
  /** By its id, because the key's next task may have the same name. */
  'keys.abortTask': answered('change', { ...ofKey, id: text() }, async ({ pipeline, key, id }, { host }) => {
    for await (const task of host.tasks(pipeline, key))
      if (task.id === id) return await host.setState(pipeline, key, { tasks: { [task.name]: null } });
    throw new RequestError('conflict', 'this task has ended');
  }),
  'keys.entries': answered(
    'read',
    { ...ofKey, ...page, reverse: flag(false) },
    ({ pipeline, key, after, ...range }, { host }) =>
      host.pipelines.keysOf(pipeline).query((records) => {
        const { entries, next } = entriesIn(records, host, pipeline, key).page({ ...range, after: after ?? undefined });
        return {
          entries: entries.map(({ name, value }): EntryPreview => ({ name, preview: value.slice(0, PREVIEW_CHARS) })),
          next,
        };
      }),
  ),
  'keys.entry': answered('read', { ...ofKey, name: text() }, ({ pipeline, key, name }, { host }) =>
    host.pipelines.keysOf(pipeline).query((records) => ({ json: entriesIn(records, host, pipeline, key).text(name) })),
  ),
} satisfies AdminRequestGroup<Runtime>;

/** A kept value is stored with its rank, which only the runtime needs. */
function withKeptValue({ pipelines }: Runtime, entry: TimelineEntry): TimelineEntry {
  const [pipeline] = splitTableName(entry.pipeline);
  const isKept = (pipelines.services.keyStates.get(pipeline)?.tables.length ?? 0) > 0;
  if (!isKept || entry.isCut || entry.state == null) return entry;
  return { ...entry, state: propertiesOf(entry.state).value };
}

async function storedOf({ pipelines }: Runtime, pipeline: string, key: string) {
  const { entries } = await pipelines.keys.tableOf(pipeline).entries({ prefix: key, after: null, limit: 1, raw: true });
  return entries.find((one) => one.key === key);
}

/** The names under which programs read the state of a pipeline. */
function tablesOf({ pipelines }: Runtime, pipeline: string): readonly string[] {
  const tables = pipelines.services.keyStates.get(pipeline)?.tables;
  if (tables === undefined) return [];
  return tables.length === 0 ? [pipeline] : tables.map(({ name }) => tableNameOf(pipeline, name));
}

function entriesIn(records: KeyStore, { pipelines }: Runtime, table: string, key: string): StoredEntries {
  return new StoredEntries(records, pipelines.keys.tableOf(table).storedKeyOf(key));
}

/** Only the owner of a partition has its operators' tables. */
async function heldIn(host: Runtime, pipeline: string, request: InspectRequest): Promise<InspectedState> {
  const own = await host.pipelines.keys.held(pipeline, request);
  const hasOperators = host.pipelines.config.pipelines.some((one) => one.name === pipeline && one.operators.length > 0);
  const others = hasOperators ? await host.allProcesses?.held(pipeline, request) : undefined;
  if (others === undefined) return own;
  return { rows: [...own.rows, ...others.rows], notes: [...new Set([...own.notes, ...others.notes])] };
}

async function partOf(
  host: Runtime,
  { name: pipeline, topic }: Readonly<Record<'name' | 'topic', string>>,
  key: string,
): Promise<KeyPart> {
  const [owner, table] = splitTableName(pipeline);
  const all = table === '' ? await host.deadLetters(pipeline) : [];
  const letters = all.filter((letter) => matches({ key }, letter)).slice(-LETTERS_MAX);
  const hasState = tablesOf(host, owner).includes(pipeline);
  const stored = hasState ? await storedOf(host, pipeline, key) : undefined;
  const runs = new OperatorRuns(host, { pipeline });
  const [run = null] = stored && runs.kind ? await runs.read([key]) : [];
  return {
    pipeline,
    topic,
    hasState,
    isStored: stored !== undefined,
    hasEntries: stored?.hasEntries === true,
    hasTasks: stored?.hasTasks === true,
    state: stored?.raw ? await host.stateOf(pipeline, key) : stored?.state,
    run,
    held: table === '' ? await heldIn(host, pipeline, { key, ...HELD_ON_PAGE }) : { rows: [], notes: [] },
    labels: stored?.labels,
    lines: stored === undefined ? [] : recentLinesOf(pipeline, key),
    timers: stored?.timers.slice(0, TIMERS_MAX) ?? [],
    letters: letters.map(shownLetter),
    searchedLetters: all.length,
  };
}
