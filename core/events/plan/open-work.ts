/**
 * Counts the work that waits for a pipeline which the code does not have. Jobs and runs that have ended are still stored, but don't
 * count.
 */

import { keyOfEntryRecord } from '../entries/stored-entries.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import { isOperatorEntry } from '../operators/state-log.ts';
import { parseKeyRecord } from '../state/key-record.ts';
import { eventTextsIn } from '../state/packs.ts';
import { readStoreEvent } from '../state/record-format.ts';
import { isTaskNote } from '../tasks/task-record.ts';
import { COUNTED_MAX, type Mismatch, STORE_COUNTED_MAX } from './mismatches.ts';

const NOUNS = {
  unhandled: ['unhandled event', 'unhandled events'],
  waiting: ['waiting event', 'waiting events'],
  runs: ['open run', 'open runs'],
  keys: ['key with state or timers', 'keys with state or timers'],
  tasks: ['task', 'tasks'],
  entries: ['entry', 'entries'],
} as const;

type Kind = keyof typeof NOUNS;

/** Empty if nothing waits. */
export type OpenWork = { readonly [Name in Kind]?: number };

const ENDED: readonly unknown[] = ['done', 'failed', 'cancelled'];
/** In a pipeline with runs, tasks and entries are parts of a run, and not work of their own. */
const PARTS: readonly Kind[] = ['tasks', 'entries'];

/** Reads a state topic, in which later events replace earlier ones. It remembers at most `STORE_COUNTED_MAX` open records. */
export class OpenWorkTally {
  readonly #open = new Map<string | undefined, readonly [Kind, number]>();
  #hasRuns = false;

  get counts(): OpenWork {
    const counts: { [Name in Kind]?: number } = {};
    for (const [kind, count] of this.#open.values()) if (this.#counts(kind)) counts[kind] = (counts[kind] ?? 0) + count;
    return counts;
  }

  add(event: CloudEvent): void {
    const work = event.data === undefined ? null : this.#workIn(event);
    this.#open.delete(event.partitionkey);
    if (work !== null && this.#counts(work[0]) && this.#open.size < STORE_COUNTED_MAX)
      this.#open.set(event.partitionkey, work);
  }

  #counts(kind: Kind): boolean {
    return !this.#hasRuns || !PARTS.includes(kind);
  }

  #workIn(event: CloudEvent): readonly [Kind, number] | null {
    const record = readStoreEvent(event);
    // A propagator may keep records of its own there.
    if (record === null) return isOperatorEntry(event) ? ['keys', 1] : null;
    if (keyOfEntryRecord(record) !== null) return ['entries', 1];
    if (record.type === 'note') return isTaskNote(record.name) ? ['tasks', 1] : null;
    if (record.type !== 'key') return ['waiting', eventTextsIn(record.text).length];
    const { state, timers, labels } = parseKeyRecord(record.text);
    if (labels?.workflow === undefined) return state === undefined && timers.length === 0 ? null : ['keys', 1];
    this.#hasRuns = true;
    return ENDED.includes(labels.status) ? null : ['runs', 1];
  }
}

export function hasWork(work: OpenWork): boolean {
  return Object.values(work).some((count) => count > 0);
}

interface Absence {
  /** Whether the pipeline has ever run here. */
  readonly hasRun: boolean;
  /** Its last process has left, and no deploy has removed it. */
  readonly isStopped?: boolean | undefined;
}

export function waitingFor(pipeline: string, work: OpenWork, { hasRun, isStopped }: Absence): Mismatch {
  const parts = (Object.keys(NOUNS) as Kind[]).flatMap((kind) => {
    const count = work[kind] ?? 0;
    const isCut = count >= (kind === 'unhandled' ? COUNTED_MAX : STORE_COUNTED_MAX);
    return count === 0 ? [] : `${isCut ? 'at least ' : ''}${count} ${NOUNS[kind][count === 1 ? 0 : 1]}`;
  });
  const why = isStopped ? 'no running process has' : 'is missing from the code';
  const toDiscard = isStopped ? 'Only if you have removed it for good' : 'To discard it';
  const discard = hasRun ? `. ${toDiscard}, run "threadkeeper events forget ${pipeline}"` : '';
  return {
    code: 'left-behind',
    pipeline,
    key: 'pipelines',
    problem: `work waits for ${pipeline}, which ${hasRun ? why : 'no worker has had yet'}: ${parts.join(', ')}`,
    fix: `It continues once a worker has ${pipeline} among its handlers${discard}`,
    hasWaitingWork: hasWork({ ...work, keys: 0, entries: 0 }),
  };
}
