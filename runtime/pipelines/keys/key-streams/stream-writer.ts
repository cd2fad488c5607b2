/** Adds the records of streams to a transaction: a task's chunks, what its checkpoint keeps of them, its resets and its end (E201). */

import {
  type Batch,
  batchName,
  batchText,
  type ChunkPosition,
  CLEARED,
  lastCheckpointedSpan,
  lastSequence,
  openSpans,
  SEQUENCES_PER_MS,
  type Span,
  STREAM_KEEP_MS,
  spanIn,
  spanName,
} from '../../../../core/events/key-streams/stream-notes.ts';
import { NEVER } from '../../../../core/events/state/record-format.ts';
import type { StoredTask, TaskEnd } from '../../../../core/events/tasks/task-record.ts';
import type { Draft } from '../../event-path/commit/draft.ts';
import type { StoreView } from '../../event-path/intake/intake.ts';

export class ChunkWriter {
  readonly #intake: StoreView;
  readonly #hasReader: (key: string) => boolean;
  /** The last sequence number given to any key. Drafts that are not committed leave gaps, which do no harm. */
  #lastSequence = 0;
  /** The tasks that a draft has opened, which the store does not list yet. */
  readonly #opened = new WeakMap<Draft, Set<StoredTask>>();

  /** @param hasReader  whether somebody in this process reads the key's stream */
  constructor(intake: StoreView, hasReader: (key: string) => boolean) {
    this.#intake = intake;
    this.#hasReader = hasReader;
  }

  /** Whether an earlier attempt has committed chunks. */
  hasWritten({ key, id }: StoredTask): boolean {
    return this.#intake.store.noteOf(spanName('open', key, id)) !== null;
  }

  /** @returns the batch's sequence @throws RangeError if a store in memory is full */
  write(task: StoredTask, lines: string, draft: Draft): number {
    const { store, storeLimit } = this.#intake;
    // Readers see a stop at once, also if the call ignores its signal.
    if (task.isAborted) return 0;
    if (!store.mirror.isOnDisk && lines.length > this.#intake.storeRoom)
      throw new RangeError(`state and streams have reached ${storeLimit}: raise it, or use the propagator log`);
    const sequence = this.#append(task, { type: 'data', lines }, draft);
    if (spanOf(task, draft) === null) this.#open(task, { task: task.name, first: sequence }, draft);
    return sequence;
  }

  /** Call it with a checkpoint. Later resets void only what follows this chunk. */
  keep(task: StoredTask, kept: ChunkPosition, draft: Draft): void {
    const span = spanOf(task, draft);
    if (span !== null && !task.isAborted) putSpan(task, { ...span, kept }, draft);
  }

  /** Gives an imported task the chunks before its checkpoint. */
  restore(task: StoredTask, lines: string, draft: Draft): void {
    this.keep(task, { sequence: this.write(task, lines, draft), count: lines.split('\n').length }, draft);
  }

  /** Lets a task continue the chunks of an earlier one. Its first attempt then begins with a reset, like any later attempt. */
  resume(task: StoredTask, draft: Draft): void {
    const last = this.#intake.store.mirror.read((records) => lastCheckpointedSpan(records, task.key, task.name));
    if (last !== undefined) this.#open(task, { task: task.name, first: last.first, kept: last.kept }, draft);
  }

  #open(task: StoredTask, span: Span, draft: Draft): void {
    putSpan(task, span, draft);
    this.#opened.set(draft, (this.#opened.get(draft) ?? new Set<StoredTask>()).add(task));
  }

  reset(task: StoredTask, draft: Draft): number {
    const span = spanOf(task, draft);
    return span === null ? 0 : this.#append(task, { type: 'reset', lines: JSON.stringify(span.kept ?? null) }, draft);
  }

  /** Voids all chunks of a key. They expire before this mark does. */
  clear({ key, partition: home }: { readonly key: string; readonly partition: number }, draft: Draft): void {
    const hasChunks = this.#intake.store.mirror.read((records) => lastSequence(records, key)) > 0;
    const expiresMs = Math.ceil(draft.nowMs + 2 * STREAM_KEEP_MS);
    if (hasChunks)
      this.#append({ key, home, id: CLEARED, name: null }, { type: 'reset', lines: 'null' }, draft, expiresMs);
  }

  /** Most tasks write nothing and succeed unobserved. They store nothing here. */
  end(task: StoredTask, how: TaskEnd['type'], draft: Draft): void {
    const { key, id, home: partition, request } = task;
    if (request !== undefined) return;
    const span = spanOf(task, draft);
    if (span === null && how === 'done' && !this.#hasReader(key)) return;
    const expiresMs = Math.ceil(draft.nowMs + STREAM_KEEP_MS);
    const last = this.#append(task, { type: 'end', lines: JSON.stringify(how) }, draft, span ? NEVER : expiresMs);
    if (span !== null) {
      const name = spanName('ended', key, id);
      // A task's id comes again if its event is handled again, after a seek.
      const { first } = spanIn(this.#intake.store.mirror.read((records) => records.note(name))) ?? span;
      draft.add({ type: 'note', partition, name, text: JSON.stringify({ ...span, first, last }), expiresMs });
      putSpan(task, null, draft);
    }
    this.#overlapOthers(task, draft);
  }

  /** A waiting task is removed. It needs an end only if it has chunks, or somebody is reading. */
  discard(task: StoredTask, draft: Draft): void {
    if (this.#hasReader(task.key) || spanOf(task, draft) !== null) this.end(task, 'cancelled', draft);
  }

  #overlapOthers({ key, home }: StoredTask, draft: Draft): void {
    const stored = this.#intake.store.mirror.read((records) => openSpans(records, key));
    const opened = [...(this.#opened.get(draft) ?? [])].flatMap((one) => (one.key === key ? one.id : []));
    for (const id of [...stored.keys(), ...opened]) {
      const span = stored.get(id)?.isOverlapped ? null : spanOf({ key, id }, draft);
      if (span !== null) putSpan({ key, id, home }, { ...span, isOverlapped: true }, draft);
    }
  }

  #append(
    { key, id, name, home }: Pick<StoredTask, 'key' | 'id' | 'home'> & { readonly name: string | null },
    batch: Omit<Batch, 'task'>,
    draft: Draft,
    expiresMs = NEVER,
  ): number {
    const stored = this.#intake.store.mirror.read((records) => lastSequence(records, key));
    const sequence = Math.max(stored + 1, this.#lastSequence + 1, Math.floor(draft.nowMs) * SEQUENCES_PER_MS);
    const text = batchText({ task: name, ...batch });
    this.#lastSequence = sequence;
    draft.add({ type: 'note', partition: home, name: batchName({ key, sequence, taskId: id }), text, expiresMs });
    return sequence;
  }
}

function spanOf({ key, id }: Pick<StoredTask, 'key' | 'id'>, draft: Draft): Span | null {
  return spanIn(draft.noteOf(spanName('open', key, id)));
}

function putSpan({ key, id, home }: Pick<StoredTask, 'key' | 'id' | 'home'>, span: Span | null, draft: Draft): void {
  const text = span && JSON.stringify(span);
  draft.add({ type: 'note', partition: home, name: spanName('open', key, id), text, expiresMs: NEVER });
}
