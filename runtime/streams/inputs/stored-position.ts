/**
 * Stores how far a stream has settled its inputs, in the commit of its steps (E611).
 *
 *     claim ─▶ a commit to the state topic alone has the position as a note ─▶ within a second, the checkpoint's znode has it too
 *           └▶ any other commit writes that znode itself
 *
 * The znode names its owner, and each write checks its version. So a claim, or a reprocess, ends the commits of the previous reader.
 * Each position has a serial number, and the highest counts. The znode says where in the state topic a start has to look for notes.
 */

import type { SettledPosition } from '../../../core/events/groups/input-ledger.ts';
import { type MergePosition, mergePositionIn } from '../../../core/events/groups/merge-position.ts';
import { inputsNote, readInputsNote } from '../../../core/events/groups/position-note.ts';
import { FencedError } from '../../../core/events/results/failure.ts';
import type { ZnodeOp } from '../../../core/events/results/znode-op.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import type { HeldOffsets } from '../../events/shared/batch-commits.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { commitOnce, parentsOf, type Znodes } from '../../events/shared/znodes.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { retry } from '../../kit/retry.ts';
import type { Topic } from '../../pipelines/base/topics/topic.ts';
import { parseCheckpoint } from '../../pipelines/event-path/source/checkpoint.ts';

const SAVE_MS = 250;
/** A start finds the note, so the znode only shortens its search. Each write of that costs a sync on every replica. */
const SAVE_AFTER_NOTE_MS = 1000;
/** After so many commits the znode is written anyway, so that a start reads little of the state topic. */
const COMMITS_MAX = 32;

export interface PositionPlace {
  readonly path: string;
  readonly state: Topic;
  readonly znodes: Znodes;
  readonly seams: Seams;
  /** No version can fence a batch, so a claim waits here for those of earlier readers. */
  readonly batches: SerialQueue;
}

/** What a checkpoint has beside the position. That of a `merge` has none of it. */
interface Stamp {
  readonly count?: number;
  readonly owner?: string;
  readonly serial?: number;
  readonly notesFrom?: number | undefined;
}

export type FoundPosition = MergePosition & Stamp;

/** False also for the checkpoint of a generator that the pipeline had before. */
export function hasPosition({ count, merged }: FoundPosition): boolean {
  return count !== undefined || merged.length > 0;
}

interface Found {
  readonly position: FoundPosition;
  /** -1 if the znode is missing. */
  readonly version: number;
}

async function readZnode({ znodes, path, seams }: PositionPlace, signal: AbortSignal): Promise<Found> {
  const found = await retry(() => znodes.read(path), { time: seams, signal });
  const json = found === null ? null : parseCheckpoint(found.data, path);
  return { position: mergePositionIn(json), version: found?.version ?? -1 };
}

export async function readCheckpointOf(place: PositionPlace, signal: AbortSignal): Promise<FoundPosition> {
  return (await readZnode(place, signal)).position;
}

/** The znode, with what a crash has left only in a note. */
async function readPosition(place: PositionPlace, signal: AbortSignal): Promise<Found> {
  const { state, batches } = place;
  await raceAbort(batches.settled(), signal);
  let { position, version } = await readZnode(place, signal);
  const { notesFrom } = position;
  if (notesFrom === undefined || !state.canAppend) return { position, version };
  for await (const { events } of state.propagator.scanPartition(0, notesFrom, signal)) {
    for (const { event } of events) {
      const noted: FoundPosition = mergePositionIn(readInputsNote(event));
      if ((noted.serial ?? 0) > (position.serial ?? 0)) position = noted;
    }
  }
  return { position, version };
}

async function notesFromNow({ state }: PositionPlace, signal: AbortSignal): Promise<number | undefined> {
  return state.canAppend ? (await state.propagator.bounds?.extent(signal))?.ends[0] : undefined;
}

function opOf(path: string, position: object, version: number): ZnodeOp {
  const data = Buffer.from(JSON.stringify(position));
  return version < 0 ? { type: 'create', path, data } : { type: 'set', path, data, version };
}

function write({ znodes, seams }: PositionPlace, ops: readonly ZnodeOp[], signal: AbortSignal) {
  return commitOnce(znodes, ops, (call) => retry(call, { time: seams, signal }));
}

async function createParents({ znodes, path, seams }: PositionPlace, signal: AbortSignal): Promise<void> {
  for (const parent of parentsOf(path)) {
    const create = async () =>
      (await znodes.read(parent)) ?? (await znodes.commit([{ type: 'create', path: parent, data: new Uint8Array() }]));
    await retry(create, { time: seams, signal });
  }
}

interface Change<Changed> {
  readonly change: (found: FoundPosition) => Changed | Promise<Changed>;
  /** Operations that fail once this process may no longer write. */
  readonly fences: readonly ZnodeOp[];
  readonly signal: AbortSignal;
}

/** Replaces the stored position, whichever reader has it. @returns null after a conflict */
export async function changePosition<Changed extends object>(
  place: PositionPlace,
  { change, fences, signal }: Change<Changed>,
): Promise<{ readonly position: Changed; readonly version: number } | null> {
  const found = await readPosition(place, signal);
  const position = await change(found.position);
  if (found.version < 0) await createParents(place, signal);
  const outcome = await write(place, [...fences, opOf(place.path, position, found.version)], signal);
  return outcome === 'committed' ? { position, version: found.version + 1 } : null;
}

/** Takes the position for a new reader. @returns null after a conflict */
export function claimPosition(
  place: PositionPlace,
  { change, fences, signal }: Omit<Change<never>, 'change'> & { change(found: FoundPosition): FoundPosition },
) {
  const owner = Math.floor(place.seams.random() * 2 ** 48).toString(36);
  const claim = async (found: FoundPosition) => {
    const { merged, seen, count = found.count ?? 0 } = change(found);
    const { serial = 0 } = found;
    return { merged, seen, count, owner, serial: serial + 1, notesFrom: await notesFromNow(place, signal) };
  };
  return changePosition(place, { change: claim, fences, signal });
}

type Claim = NonNullable<Awaited<ReturnType<typeof claimPosition>>>;

export interface PositionUser {
  /** What is settled now. */
  readonly position: () => SettledPosition;
  /** Another reader, or a reprocess, has taken the position. */
  readonly onTaken: () => void;
  /** The stored position has changed. */
  readonly onMoved: () => void;
  /** Aborted when the reader ends. */
  readonly signal: AbortSignal;
}

export class StoredPosition {
  readonly #place: PositionPlace;
  readonly #user: PositionUser;
  readonly #lock = new SerialQueue();
  readonly #owner: string;
  #serial: number;
  #notesFrom: number | undefined;
  /** Null after a write that has failed, or whose outcome is unknown. */
  #version: number | null;
  /** The position that the znode has, as JSON. */
  #saved: string;
  /** How many events the last commit has covered. */
  #count: number;
  #commits = 0;
  #isSavePlanned = false;

  constructor(place: PositionPlace, { position, version }: Claim, user: PositionUser) {
    const { owner, serial, notesFrom, ...settled } = position;
    this.#place = place;
    this.#user = user;
    [this.#owner, this.#serial, this.#notesFrom, this.#version] = [owner, serial, notesFrom, version];
    this.#saved = JSON.stringify(settled);
    this.#count = settled.count;
  }

  /**
   * Lets a commit store the next position. No other write begins until it has ended.
   * @param next  is called once the earlier writes have ended. It may throw
   * @throws FencedError
   */
  async hold(next: () => SettledPosition, onCommitted: () => void): Promise<HeldOffsets> {
    const acquiring = this.#acquire();
    const release = acquiring instanceof Promise ? await acquiring : acquiring;
    try {
      const version = this.#version ?? (await this.#knownVersion());
      return this.#partOf(next(), version, { release, onCommitted });
    } catch (error) {
      release();
      throw error;
    }
  }

  #partOf(
    position: SettledPosition,
    version: number,
    { release, onCommitted }: Record<'release' | 'onCommitted', () => void>,
  ): HeldOffsets {
    const { path, batches } = this.#place;
    const stamped = this.#stamped(position);
    let isOpen = true;
    const commit = (): void => {
      this.#serial += 1;
      this.#commits += 1;
      this.#count = position.count;
      onCommitted();
      this.#user.onMoved();
      if (this.#notesFrom !== undefined) this.saveSoon(SAVE_AFTER_NOTE_MS);
    };
    const end = (act: () => void) => (): void => {
      if (!isOpen) return;
      isOpen = false;
      act();
      release();
    };
    return {
      ops: [opOf(path, stamped, version)],
      notes: () => inputsNote(stamped),
      committed: end(() => {
        [this.#version, this.#saved] = [version + 1, JSON.stringify(position)];
        commit();
      }),
      aborted: end(() => (this.#version = null)),
      commitBy: (append) => {
        if (this.#user.signal.aborted) throw new FencedError('it no longer reads its inputs');
        const appending = append();
        if (appending === null) return null;
        isOpen = false;
        void batches.run(() => appending);
        return appending.then(commit).finally(release);
      },
    };
  }

  /** For a position that has moved without a commit, or is only in a note. */
  saveSoon(afterMs = SAVE_MS): void {
    const { seams } = this.#place;
    const { signal } = this.#user;
    if (this.#isSavePlanned) return;
    this.#isSavePlanned = true;
    const save = async (): Promise<void> => {
      await seams.clock.wait(afterMs, signal);
      this.#isSavePlanned = false;
      await this.save();
    };
    save().catch((error: unknown) => {
      if (!signal.aborted) seams.log.warn(`its checkpoint lags behind its state: ${String(error)}`);
    });
  }

  /** Resolves once the znode has all that is settled. @throws FencedError */
  async save(): Promise<void> {
    const release = await this.#acquire();
    try {
      while (!(await this.#tryToSave())) this.#version = null;
    } finally {
      release();
    }
  }

  async #tryToSave(): Promise<boolean> {
    const { signal } = this.#user;
    const position = this.#user.position();
    const text = JSON.stringify(position);
    if (text === this.#saved && this.#commits < COMMITS_MAX) return true;
    const version = await this.#knownVersion();
    const notesFrom = await notesFromNow(this.#place, signal);
    const op = opOf(this.#place.path, { ...this.#stamped(position), notesFrom }, version);
    if ((await write(this.#place, [op], signal)) === 'conflict') return false;
    [this.#version, this.#saved, this.#notesFrom, this.#commits] = [version + 1, text, notesFrom, 0];
    this.#serial += 1;
    this.#user.onMoved();
    return true;
  }

  #stamped(position: SettledPosition): SettledPosition & Stamp {
    const counts = { before: this.#count, after: position.count };
    invariant(counts.after >= counts.before, 'E611: a position never goes back behind a commit', counts);
    return { ...position, owner: this.#owner, serial: this.#serial + 1, notesFrom: this.#notesFrom };
  }

  /** A transaction that is abandoned with an unknown outcome never releases the lock. */
  #acquire(): (() => void) | Promise<() => void> {
    const { signal } = this.#user;
    const isFree = this.#lock.size === 0 && !signal.aborted;
    const { ready, release } = this.#lock.reserve();
    const fenced = (): never => {
      throw new FencedError('it no longer reads its inputs');
    };
    return isFree ? release : raceAbort(ready, signal).then(() => release, fenced);
  }

  /** A higher serial number is that of a commit which has seemed to fail. Only a new reader can continue from it. */
  async #knownVersion(): Promise<number> {
    if (this.#version !== null) return this.#version;
    const { position, version } = await readZnode(this.#place, this.#user.signal);
    const { owner, serial = 0 } = position;
    if (owner === this.#owner && serial <= this.#serial) {
      this.#version = version;
      return version;
    }
    this.#user.onTaken();
    throw new FencedError('another process reads its inputs by now, or a reprocess has begun');
  }
}
