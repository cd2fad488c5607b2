/**
 * Lines that wait behind a poison event until it is released: the line of its key, or every line of its partition.
 *
 * Nothing leaves by itself, except when a partition moves to another member or is assigned again. Owned by `KeyedOrder`.
 */

import type { DeadLetter } from '../contracts.ts';
import type { KeyLine, Poison } from './key-line.ts';

/** A poison event that blocks others. */
export interface ParkedKey {
  readonly scope: 'key' | 'partition';
  readonly key: string | null;
  readonly partition: number;
  /** The number of waiting events with this key, including the poison event. */
  readonly waiting: number;
  readonly letter: DeadLetter;
}

/** Selects the poison events that match all given fields. With no fields, it selects all of them. */
export interface ParkedSelection {
  /** Null matches events without a key. */
  readonly key?: string | null;
  readonly partition?: number;
}

export class ParkedLines {
  /** Lines with a poison event and their partitions, in the order in which they were parked. */
  readonly #poisoned = new Map<KeyLine, number>();
  /** By stopped partition: the poison events that stop it, and the other lines that wait for them. */
  readonly #stopped = new Map<number, { poisons: number; readonly lines: Set<KeyLine> }>();
  /** Events in the lines that wait here. */
  count = 0;
  /** How many of them hold a credit. */
  credits = 0;

  get poisons(): number {
    return this.#poisoned.size;
  }

  get stoppedPartitions(): readonly number[] {
    return [...this.#stopped.keys()].sort((a, b) => a - b);
  }

  list(): readonly ParkedKey[] {
    return [...this.#poisoned].flatMap(([{ key, length, poison }, partition]) =>
      poison === null ? [] : { ...poison, key, partition, waiting: length },
    );
  }

  select({ key, partition }: ParkedSelection): readonly KeyLine[] {
    return [...this.#poisoned]
      .filter(([line, its]) => (key === undefined || line.key === key) && (partition ?? its) === its)
      .map(([line]) => line);
  }

  /** From now on the line, or its whole partition, has to wait. */
  poison(line: KeyLine, partition: number, poison: Poison): void {
    if (line.poison !== null) return;
    line.poison = poison;
    this.#poisoned.set(line, partition);
    if (poison.scope === 'key') return;
    const stopped = this.#stopped.get(partition) ?? { poisons: 0, lines: new Set() };
    stopped.poisons += 1;
    this.#stopped.set(partition, stopped);
  }

  blocks(line: KeyLine, partition: number): boolean {
    return line.poison !== null || (this.#stopped.size > 0 && this.#stopped.has(partition));
  }

  /** Takes the line if it has to wait. @returns whether it has to */
  takes(line: KeyLine, partition: number): boolean {
    if (!this.blocks(line, partition)) return false;
    this.#stopped.get(partition)?.lines.add(line);
    line.place = 'parked';
    this.tally(line, 1);
    return true;
  }

  /** Call it with -1 before the size of a line changes, and with 1 afterwards. */
  tally(line: KeyLine, sign: 1 | -1): void {
    if (line.place !== 'parked') return;
    this.count += sign * line.length;
    this.credits += sign * line.credits;
  }

  /** Ends the line's poison. @returns the lines that left: the caller files them again */
  cure(line: KeyLine): readonly KeyLine[] {
    const partition = this.#poisoned.get(line) ?? -1;
    const stopped = line.poison?.scope === 'partition' ? this.#stopped.get(partition) : undefined;
    this.#poisoned.delete(line);
    line.poison = null;
    const lines = [line];
    if (stopped !== undefined) stopped.poisons -= 1;
    if (stopped?.poisons === 0) {
      this.#stopped.delete(partition);
      for (const other of stopped.lines) lines.push(other);
    }
    for (const one of lines) this.leave(one);
    return lines;
  }

  leave(line: KeyLine): void {
    this.tally(line, -1);
    if (line.place === 'parked') line.place = 'none';
  }
}
