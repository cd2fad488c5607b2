/**
 * The positions that a pipeline has committed in its state topic, until their znodes have them too (E391).
 *
 *     a commit writes notes ─▶ unsaved ─▶ within 250 ms, or when someone needs the znodes: saved
 *     after a crash: the end of the state topic is read ─▶ unsaved ─▶ saved, before any member gets a partition
 *
 * Each znode says where in the state topic its later notes begin (`notesFrom`), so a start reads little, and needs no store of keys.
 *
 * A *note* here is a record in the state topic with the new offset of one partition.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { type CommittedOffset, EMPTY_GROUP, encodeGroup } from '../../../../core/events/groups/group-state.ts';
import {
  type PositionNote,
  positionEvent,
  readPositionEvent,
  standingOf,
} from '../../../../core/events/groups/position-note.ts';
import { groupPath, notedPath, OWN_TOPICS_PATH, stateTopicOf } from '../../../../core/events/topics/names.ts';
import { invariant } from '../../../../core/kit/assert.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { Seams } from '../../shared/seams.ts';
import { scanPartition } from '../consume/topic-scan.ts';
import type { Partition } from '../partition.ts';
import type { GroupOffsets } from './group-offsets.ts';

const SAVE_MS = 250;
/** After so many records of the state topic, the znodes of idle partitions are written too, so that no start reads much more. */
const RECORDS = { base: 256, perPartition: 16 };
/** So many records at the end of a state topic include a note, if it has any. A commit has up to 4,096. */
const PROBED_RECORDS = 5000;

export interface PositionNotesOptions {
  readonly group: string;
  readonly topic: string;
  readonly partitions: readonly Partition[];
  readonly znodes: EventZnodes;
  readonly offsets: GroupOffsets;
  /** Null if the topic does not exist. */
  readonly findTopic: (name: string) => Promise<{ readonly partitions: readonly Partition[] } | null>;
  readonly seams: Seams;
  /** Aborted when the event log closes. */
  readonly signal: AbortSignal;
}

export class PositionNotes {
  readonly stateTopic: string;
  readonly #options: PositionNotesOptions;
  readonly #unsaved = new Map<number, PositionNote>();
  #state: Partition | null = null;
  /** The state topic whose znode says that it has notes. */
  #marked: Partition | null = null;
  #recovery: Promise<void> | null = null;
  /** Where the state topic ended when all znodes were last due. */
  #sweptAt = 0;
  #isSweepDue = false;
  #isSavePlanned = false;

  constructor(options: PositionNotesOptions) {
    this.#options = options;
    this.stateTopic = stateTopicOf(options.group);
  }

  /** For a znode that is written now, with its offset held. */
  get notesFrom(): number {
    return this.#state?.isClosed === false ? this.#state.committedEnd : 0;
  }

  /** Whether the next commit needs notes even if it finishes no event. */
  get areDue(): boolean {
    return this.notesFrom - this.#sweptAt > this.#recordsMax;
  }

  /** Call it before each commit with notes. Null: there is nothing to wait for. */
  ready(): Promise<void> | null {
    return this.#marked?.isClosed === false ? null : this.#mark();
  }

  /** Call it before the commit that has the note. */
  eventOf(note: PositionNote): CloudEvent {
    const last = this.#unsaved.get(note.partition);
    // A seek or a new member writes the znode, so its notes have another version.
    const followsLast = last !== undefined && last.version === note.version && note.version >= 0;
    invariant(!followsLast || note.offset >= last.offset, 'E391: a position never goes back without a seek');
    return positionEvent(this.#topic, note);
  }

  /** @param notes  those that their znodes lack */
  onCommitted(notes: readonly PositionNote[]): void {
    for (const note of notes) this.#unsaved.set(note.partition, note);
    if (this.areDue) [this.#isSweepDue, this.#sweptAt] = [true, this.notesFrom];
    if (!this.#isSavePlanned && (notes.length > 0 || this.#isSweepDue)) void this.#saveLater();
  }

  /** The partition's znode was written from `positionOf`, or by a seek. */
  onSaved(partition: number): void {
    this.#unsaved.delete(partition);
  }

  /** The known content of the znode, with the note that it lacks. Hold the offset. */
  positionOf(partition: number): CommittedOffset | null {
    const { committed = null, version = -1 } = this.#options.offsets.known(partition) ?? {};
    const note = this.#unsaved.get(partition);
    if (note === undefined || standingOf(note, version) === 'replaced') return committed;
    const { member = '', generation = 0 } = committed ?? {};
    return { offset: note.offset, ahead: note.ahead, seek: note.seek || undefined, member, generation };
  }

  /** Saves what an earlier process has left. Call it before anything else writes the znodes. @throws Error if the state topic is unreadable */
  recover(): Promise<void> {
    this.#recovery ??= this.#recover().catch((error: unknown) => {
      this.#recovery = null;
      throw error;
    });
    return this.#recovery;
  }

  /** Resolves once the znodes have all that this process has committed so far. */
  async save(partitions = [...this.#unsaved.keys()]): Promise<void> {
    if (partitions.length === 0) return;
    const { offsets } = this.#options;
    const end = await offsets.acquire(partitions);
    try {
      await offsets.readAll(partitions.filter((partition) => offsets.known(partition) === null));
      while (!(await this.#tryToSave(partitions))) await offsets.readAll(partitions);
    } finally {
      end();
    }
  }

  /** @returns false if another client has changed a znode */
  async #tryToSave(partitions: readonly number[]): Promise<boolean> {
    const { offsets, znodes, group, topic } = this.#options;
    const moves = partitions.flatMap((partition) => {
      const position = this.positionOf(partition);
      return position === null ? [] : [{ partition, committed: { ...position, notesFrom: this.notesFrom } }];
    });
    const ops = moves.map(({ partition, committed }) => offsets.opOf(partition, committed));
    if (ops.some(({ type }) => type === 'create'))
      await znodes.ensure(groupPath(group, topic), encodeGroup(EMPTY_GROUP));
    if (ops.length > 0 && (await znodes.commit(ops)) === 'conflict') return false;
    for (const { partition, committed } of moves) {
      offsets.applied(partition, committed);
      this.onSaved(partition);
    }
    return true;
  }

  async #saveLater(): Promise<void> {
    const { seams, signal, group } = this.#options;
    this.#isSavePlanned = true;
    try {
      await seams.clock.wait(SAVE_MS, signal);
      const partitions = this.#isSweepDue ? this.#all : undefined;
      this.#isSavePlanned = this.#isSweepDue = false;
      await this.save(partitions);
    } catch (error) {
      if (!signal.aborted) seams.log.warn(`group ${group}: its offsets lag behind its state: ${String(error)}`);
    }
  }

  async #mark(): Promise<void> {
    const state = await this.#findState();
    if (state !== null) await this.#options.znodes.ensure(notedPath(this.stateTopic, this.#options.topic));
    this.#marked = state;
  }

  async #findState(): Promise<Partition | null> {
    const { findTopic, topic } = this.#options;
    const partitions = this.stateTopic === topic ? [] : ((await findTopic(this.stateTopic))?.partitions ?? []);
    this.#state = (partitions.length === 1 && partitions[0]) || null;
    this.#sweptAt = Math.min(this.#sweptAt, this.notesFrom);
    return this.#state;
  }

  async #recover(): Promise<void> {
    const { offsets, znodes, seams, group, topic } = this.#options;
    const state = await this.#findState();
    if (state === null) return;
    await state.until(() => state.servedBy !== null || state.stoppedFor !== null);
    if (state.stoppedFor !== null) throw new Error(`topic ${state.topic} is stopped: ${state.stoppedFor}`);
    const end = await offsets.acquire(this.#all);
    const known = await offsets
      .readAll(this.#all)
      .then(() => this.#all.map((partition) => offsets.known(partition)))
      .finally(end);
    const named = known.map((one) => one?.committed.notesFrom);
    const unnamed = named.includes(undefined) && (await this.#hasLostItsStart(state)) ? 0 : Infinity;
    const starts = named.map((start) => start ?? unnamed);
    const last = new Map<number, PositionNote>();
    for await (const { note, offset } of this.#notesIn(state, Math.min(...starts)))
      if (offset >= (starts[note.partition] ?? Infinity)) last.set(note.partition, note);
    for (const [partition, note] of last) {
      const standing = standingOf(note, known[partition]?.version ?? -1);
      if (standing !== 'replaced') this.#unsaved.set(partition, note);
      if (standing !== 'lost') continue;
      seams.log.warn(
        `the ensemble has lost writes, so pipeline ${group} takes offset ${note.offset} of ${topic}/${partition} from its state. Check the disk, your own znodes and the checkpoints of generators`,
      );
    }
    // Without this znode, the pipeline would not look for its state.
    if (this.#unsaved.size > 0) await znodes.ensure(`${OWN_TOPICS_PATH}/${this.stateTopic}`);
    await this.save();
    if (unnamed === 0) await this.#mark();
    this.#sweptAt = this.notesFrom;
  }

  /**
   * A znode without `notesFrom` is older than the notes, or someone has replaced or deleted it. Only in the first case can the marker be
   * missing while there are notes, because the ensemble loses its writes from the end.
   */
  async #hasLostItsStart(state: Partition): Promise<boolean> {
    if ((await this.#options.znodes.read(notedPath(this.stateTopic, this.#options.topic))) !== null) return false;
    for await (const _ of this.#notesIn(state, -(PROBED_RECORDS + this.#recordsMax))) return true;
    return false;
  }

  async *#notesIn(state: Partition, start: number) {
    for await (const { events } of scanPartition(state, this.#options.signal, start)) {
      for (const { offset, event } of events) {
        const note = readPositionEvent(this.#topic, event);
        if (note !== null) yield { note, offset };
      }
    }
  }

  get #topic() {
    return { name: this.#options.topic, id: this.#options.partitions[0]?.topicId ?? '' };
  }

  get #all(): number[] {
    return this.#options.partitions.map(({ index }) => index);
  }

  get #recordsMax(): number {
    return RECORDS.base + RECORDS.perPartition * this.#options.partitions.length;
  }
}
