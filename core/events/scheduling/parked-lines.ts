/**
 * Lines that wait behind a poison event until it is released: the line of its key, or every line of its partition.
 *
 * Nothing leaves by itself, except when a partition moves to another member or is assigned again. `count` is compared with the
 * owner's limit on parked and delayed events. Owned by `KeyedOrder`.
 */

import type { DeadLetter } from '../contracts.ts';
import type { KeyLine } from './key-line.ts';

/** A poison event that blocks others. */
export interface ParkedKey {
  readonly scope: 'key' | 'partition';
  readonly key: string | null;
  readonly partition: number;
  /** Events of the key that wait, including the poison event. */
  readonly waiting: number;
  readonly letter: DeadLetter;
}

/** Selects poison events: those that match every field given. Without fields: all. */
export interface ParkedSelection {
  /** Null: events without a key. */
  readonly key?: string | null;
  readonly partition?: number;
}

interface Poison {
  readonly line: KeyLine;
  readonly turn: number;
  readonly scope: 'key' | 'partition';
  readonly letter: DeadLetter;
}

export class ParkedLines {
  readonly #poisons = new Map<KeyLine, Poison>();
  /** Lines of stopped partitions, by partition. */
  readonly #stopped = new Map<number, Set<KeyLine>>();
  #count = 0;

  /** Events in the lines that wait here. */
  get count(): number {
    return this.#count;
  }

  get stoppedPartitions(): readonly number[] {
    return [...this.#stopped.keys()].sort((a, b) => a - b);
  }

  isStopped(partition: number): boolean {
    return this.#stopped.has(partition);
  }

  list(): readonly ParkedKey[] {
    return [...this.#poisons.values()]
      .filter(({ line }) => line.isParked)
      .map(({ line, scope, letter }) => {
        return { scope, key: line.key, partition: line.partition, waiting: line.length, letter };
      });
  }

  /** From now on the line, or its whole partition, has to wait. */
  addPoison(poison: Poison): void {
    const { line, scope } = poison;
    this.#poisons.set(line, poison);
    if (scope === 'partition' && !this.isStopped(line.partition)) this.#stopped.set(line.partition, new Set());
  }

  /** Takes the line if it has to wait. @returns whether it has to */
  takes(line: KeyLine): boolean {
    const stopped = this.#stopped.get(line.partition);
    if (stopped === undefined && !this.#poisons.has(line)) return false;
    stopped?.add(line);
    if (!line.isParked) this.#count += line.length;
    line.isParked = true;
    return true;
  }

  /** One more event has joined a line that waits here. */
  grew(): void {
    this.#count += 1;
  }

  /** Releases poison events. @returns those that match, each still in its line, and the other lines that continue */
  take({ key, partition }: ParkedSelection): {
    readonly poisons: readonly Poison[];
    readonly restarted: readonly KeyLine[];
  } {
    const poisons = [...this.#poisons.values()].filter(({ line }) => {
      return (
        line.isParked && (key === undefined || line.key === key) && (partition ?? line.partition) === line.partition
      );
    });
    for (const { line } of poisons) {
      this.#poisons.delete(line);
      this.#leave(line);
    }
    return { poisons, restarted: this.#restart().filter((line) => line.length > 0 && !isIn(poisons, line)) };
  }

  /** Drops everything known about the partition. @returns its lines that were waiting */
  dropPartition(partition: number): readonly KeyLine[] {
    const lines = new Set(this.#stopped.get(partition));
    this.#stopped.delete(partition);
    for (const line of [...this.#poisons.keys()].filter((poisoned) => poisoned.partition === partition)) {
      this.#poisons.delete(line);
      if (line.isParked) lines.add(line);
    }
    for (const line of lines) this.#leave(line);
    return [...lines];
  }

  /** Restarts partitions without a poison event of scope `partition`, except for lines behind a poison event of their own. */
  #restart(): readonly KeyLine[] {
    const stopping = new Set(
      [...this.#poisons.values()].flatMap(({ line, scope }) => {
        return scope === 'partition' ? [line.partition] : [];
      }),
    );
    const restarted: KeyLine[] = [];
    for (const [partition, lines] of this.#stopped) {
      if (stopping.has(partition)) continue;
      this.#stopped.delete(partition);
      for (const line of lines) {
        if (this.#poisons.has(line)) continue;
        this.#leave(line);
        restarted.push(line);
      }
    }
    return restarted;
  }

  #leave(line: KeyLine): void {
    if (line.isParked) this.#count -= line.length;
    line.isParked = false;
  }
}

function isIn(poisons: readonly Poison[], line: KeyLine): boolean {
  return poisons.some((poison) => poison.line === line);
}
