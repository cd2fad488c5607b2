/**
 * Reads and pauses the runs of a job or a workflow that this process lacks, for plugins/runs/stored-runs.ts (E441).
 *
 * It has neither the definition nor a store of keys. So each page scans the stored topics, and previews every key as `get` would.
 * Nothing is handled, because only the real definition can check a start or undo a step.
 */

import type { RunKind } from '../../../../core/events/entries/run-kind.ts';
import { type CurrentKey, committedKey } from '../../../../core/events/entries/viewed-key.ts';
import { EraseMarks } from '../../../../core/events/erase/erase-marks.ts';
import { hasName, type TopicPlace } from '../../../../core/events/plan/catalog.ts';
import { isReader, topicsOf } from '../../../../core/events/plan/config-shape.ts';
import { KeyWindow, type WindowKey, type WindowRange } from '../../../../core/events/plan/key-window.ts';
import {
  commandOf,
  type Decision,
  inOrder,
  trackDecision,
  withCommand,
} from '../../../../core/events/scheduling/decision.ts';
import { KeyStore } from '../../../../core/events/state/key-store.ts';
import { readStoreEvent } from '../../../../core/events/state/record-format.ts';
import { memoryStore } from '../../../../core/events/store/ordered-store.ts';
import { checkName, stateTopicOf } from '../../../../core/events/topics/names.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { readerOf as jobReaderOf } from '../../../../plugins/job/reader.ts';
import { WEEK_MS } from '../../../../plugins/runs/definition.ts';
import type { Names, ReadSettings } from '../../../../plugins/runs/queue.ts';
import { currentRun, queriesOf, type RunReader, readsOf } from '../../../../plugins/runs/reader.ts';
import { isShownRefusal } from '../../../../plugins/runs/refused-start.ts';
import type { WorkflowRun } from '../../../../plugins/runs/run-state.ts';
import type { AbsentPage } from '../../../../plugins/runs/stored-runs.ts';
import { wholeSnapshotOf } from '../../../../plugins/workflow/check/snapshot.ts';
import { readerOf as workflowReaderOf } from '../../../../plugins/workflow/reader.ts';
import { erasedKeyHash } from '../../../events/shared/erased-key-hash.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { PAUSED_PATH } from '../../../pipelines/lifecycle/pauses.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import { findAbsent } from './absent-pipelines.ts';
import { readCatalog } from './catalog-znodes.ts';
import { readUnsettled } from './leftovers.ts';
import type { StoredTopics } from './stored-topics.ts';

const WINDOW_BYTES = 24 << 20;
const RESPONSE_CHARS = 4 << 20;
/** One at a time, so that many callers need no more memory than one. */
const scans = new SerialQueue();
/** For each runtime, by stored name: the scan for single keys that has not begun. Callers add their keys to it. */
const nextScans = new WeakMap<Pipelines, Map<string, KeyScan>>();

interface KeyScan {
  readonly keys: Set<string>;
  readonly found: Promise<{ readonly byKey: ReadonlyMap<string, CurrentKey>; readonly last: string | null }>;
}

interface PageRequest extends Names, ReadSettings {
  readonly type: 'counts' | 'list' | 'cancel' | 'pause' | 'snapshots';
  readonly prefix?: string | undefined;
  readonly after?: string | null | undefined;
  readonly reverse?: boolean | undefined;
  readonly status?: string | undefined;
  readonly phase?: string | undefined;
  readonly undo?: boolean | undefined;
}

interface Found {
  readonly storedName: string;
  readonly names: readonly string[];
  readonly place: TopicPlace;
  /** False if nothing was ever stored under this name, so that it may be a typo. */
  readonly isKnown: boolean;
}

/** It costs nothing to create. Its calls resolve with null if the names are wrong, or the topic is not durable. */
export class AbsentRuns {
  readonly #pipelines: Pipelines;
  readonly #topics: StoredTopics;
  readonly #seams: Seams;

  constructor(pipelines: Pipelines, topics: StoredTopics, seams: Seams) {
    this.#pipelines = pipelines;
    this.#topics = topics;
    this.#seams = seams;
  }

  async pause({ isPaused, ...names }: Names & { readonly isPaused: boolean }): Promise<true | null> {
    const found = await this.#find(names);
    if (found === null) return null;
    await this.#followPauses();
    await this.#pipelines.lifecycle.pauseStored(found.storedName, isPaused);
    if (isPaused)
      this.#seams.log.warn(`${names.pipeline} is missing from the code, and will be paused when it arrives`);
    return true;
  }

  async page(request: PageRequest, signal?: AbortSignal): Promise<AbsentPage | null> {
    const found = await this.#find(request);
    if (found === null) return null;
    await this.#followPauses();
    const { pauses } = this.#pipelines.services;
    const isPaused = pauses.has(found.storedName) || pauses.has(found.storedName, { only: 'tasks' });
    const page = { isPaused, counts: {}, runs: [], keys: [], snapshots: [], next: null };
    if (request.type === 'pause') return page;
    return await scans.run(async () => {
      signal?.throwIfAborted();
      const { prefix = '', after = null, reverse } = request;
      const reader = readerFor(request);
      const { currentKeys, last } = await this.#scan(found, reader, { prefix, after, reverse });
      let chars = 0;
      for (const current of currentKeys) {
        if (isTurnOver()) await takeTurn();
        chars += addTo(page, current, reader, request);
        if (chars >= RESPONSE_CHARS) return { ...page, next: current.key };
      }
      return { ...page, next: last };
    });
  }

  /** Responds to a handle's query about one key. */
  async peek(request: Names & ReadSettings & { readonly key: string; readonly query?: unknown }) {
    const found = await this.#find(request);
    if (found === null) return null;
    const reader = readerFor(request);
    const current = await this.#readKey(found, reader, request.key);
    return { value: queriesOf(reader).read?.(current, request.query).value, isKnown: found.isKnown };
  }

  async #readKey(found: Found, reader: RunReader, key: string): Promise<CurrentKey> {
    for (;;) {
      const scan = this.#nextScan(found, reader);
      scan.keys.add(key);
      const { byKey, last } = await scan.found;
      // The window was full before it got to this key.
      if (last !== null && key > last) continue;
      const empty = { ...committedKey(new KeyStore(memoryStore()), key), unhandled: [] };
      return byKey.get(key) ?? { ...empty, ...this.#commonOf(found) };
    }
  }

  #nextScan(found: Found, reader: RunReader): KeyScan {
    const waiting = nextScans.get(this.#pipelines) ?? new Map<string, KeyScan>();
    const keys = new Set<string>();
    const read = async () => {
      waiting.delete(found.storedName);
      const { currentKeys, last } = await this.#scan(found, reader, { prefix: '', after: null, only: keys });
      return { byKey: new Map(Array.from(currentKeys, (one) => [one.key, one])), last };
    };
    const scan = waiting.get(found.storedName) ?? { keys, found: scans.run(read) };
    nextScans.set(this.#pipelines, waiting.set(found.storedName, scan));
    return scan;
  }

  /** Only workers watch the pauses, so a web process has those of its start. */
  async #followPauses(): Promise<void> {
    if (this.#pipelines.config.pipelines.length > 0) return;
    this.#pipelines.lifecycle.followPauses((await this.#topics.znodes.read(PAUSED_PATH))?.data ?? null);
  }

  #commonOf({ storedName, names }: Found) {
    const nowMs = this.#seams.clock.now();
    return { pipeline: storedName, pipelineNames: names, nowMs, isBehind: true, stageOf: () => 'waiting' as const };
  }

  async #find({ pipeline, topic }: Names): Promise<Found | null> {
    checkName('group', pipeline);
    checkName('topic', topic);
    const { znodes } = this.#topics;
    const [{ entries }, { absent }] = await Promise.all([readCatalog(znodes), findAbsent(znodes)]);
    const entry = entries.find((one) => hasName(one, pipeline));
    const { storedName = pipeline, name = pipeline, formerNames = [] } = entry ?? {};
    // An entry has a place while another process runs its pipeline, as during a deploy.
    const stored = entry?.place ?? absent.find((one) => one.storedName === storedName)?.place;
    const place = stored ?? this.#newPlace(topic);
    if (place?.topic !== this.#pipelines.currentTopic(topic) || !this.#topics.canReach(place)) return null;
    return { storedName, names: [name, ...formerNames], place, isKnown: place === stored };
  }

  /** Where the first start would go. If another pipeline reads that topic, the handle probably has the wrong name. */
  #newPlace(topic: string): TopicPlace | null {
    const { config } = this.#pipelines;
    if (config.pipelines.some((one) => one.topic === topic && isReader(one))) return null;
    const step = topicsOf(config).get(topic) ?? config.propagator;
    return step && { topic, propagator: step.use };
  }

  async #scan(found: Found, reader: RunReader, range: Omit<WindowRange, 'bytesMax'>) {
    const { storedName, place } = found;
    // Kafka still has the unread events of erased keys.
    const erased = new EraseMarks(erasedKeyHash);
    const window = new KeyWindow({ ...range, bytesMax: WINDOW_BYTES });
    const notes = new Map<string, string>();
    // The events come first. If a worker handles one meanwhile, its run is then among the records.
    await this.#topics.use(place, async (topic) => {
      const { deliveries } = await readUnsettled(this.#topics.znodes, topic, storedName);
      for await (const some of deliveries) for (const one of some) window.addUnread(one);
    });
    await this.#topics.use({ ...place, topic: stateTopicOf(storedName) }, async (topic) => {
      for await (const events of topic.scan()) {
        for (const record of events.flatMap((event) => readStoreEvent(event) ?? [])) {
          window.addStored(record);
          trackDecision(notes, record);
          if (record.type === 'note') erased.apply(record);
        }
      }
    });
    const common = this.#commonOf(found);
    const decisions = inOrder(Array.from(notes.values(), (text): Decision => JSON.parse(text)));
    const kind: Pick<RunKind, 'select'> = readsOf(reader);
    function* currentKeys(): Generator<CurrentKey> {
      for (const stored of window.keys()) {
        const key: CurrentKey & WindowKey = {
          ...stored,
          ...common,
          unhandled: stored.unhandled.filter((one) => !erased.cover(one)),
        };
        yield decisions.reduce((before, decision) => withDecided(before, decision, kind), key);
      }
    }
    return { currentKeys: currentKeys(), last: window.last };
  }
}

/** Adds the command of a decision whose sweep the last worker has not finished (E470). */
function withDecided(
  key: CurrentKey & WindowKey,
  decision: Decision,
  kind: Pick<RunKind, 'select'>,
): CurrentKey & WindowKey {
  if (!key.key.startsWith(decision.prefix)) return key;
  const wasRunning = key.taskIds.some((id) => decision.running.includes(id));
  const unhandled = withCommand(decision, key.unhandled, (earlier) => {
    const stageOf = wasRunning ? () => 'running' as const : key.stageOf;
    const conditions = kind.select({ ...key, unhandled: earlier, stageOf }, decision);
    const data = { ...conditions, wasRunning, ends: decision.ends, readTo: Number.MAX_SAFE_INTEGER };
    const place = { topic: decision.topic, partition: key.partition, key: key.key };
    return conditions === undefined ? null : commandOf(decision, place, data);
  });
  return { ...key, unhandled };
}

/** @returns by how many characters the response has grown */
function addTo(page: Required<AbsentPage>, current: CurrentKey, reader: RunReader, request: PageRequest): number {
  const { key } = current;
  if (request.type === 'snapshots') {
    const snapshot = wholeSnapshotOf(current);
    return snapshot === undefined ? 0 : append(page.snapshots, [key, snapshot] as const);
  }
  const run = currentRun(reader, current);
  if (run?.phase === undefined || !isSelected(run, request)) return 0;
  page.counts[run.phase] = (page.counts[run.phase] ?? 0) + 1;
  if (request.type === 'list') return append(page.runs, { key, run });
  return request.type === 'cancel' && takesCancel(run, request) ? append(page.keys, key) : 0;
}

function append<Item>(list: Item[], item: Item): number {
  list.push(item);
  return JSON.stringify(item).length;
}

function readerFor({ name, startOn, ifOpen, cancelOn, version, restart }: ReadSettings) {
  if (ifOpen === undefined) return workflowReaderOf({ name, startOn, cancelOn, version, restart });
  const keepMs = { done: WEEK_MS, failed: Infinity, dismissed: WEEK_MS };
  return jobReaderOf({ name, startOn, ifOpen, keepMs, retry: {}, timeoutMs: undefined, hasOnFailure: false });
}

function isSelected(run: WorkflowRun, { status = run.status, phase = run.phase }: PageRequest): boolean {
  return run.status === status && run.phase === phase;
}

function takesCancel(run: WorkflowRun, { status, phase, undo }: PageRequest): boolean {
  if (run.status === 'running' || run.status === 'held') return run.undoing !== 'cancelled' || undo === false;
  if (run.status !== 'failed' || isShownRefusal(run)) return false;
  // Emptying a queue keeps its failed jobs.
  return run.isJob === true && (status ?? phase) !== undefined;
}
