/**
 * What a worker thread is running, in shared memory. A thread that loops or has died cannot say that in a message.
 *
 * Only the worker writes. The app's thread compares the pulse, and trusts the rest only once the worker has ended, so it needs no atomics.
 */

const [PULSE, SESSION, PARTITION, SUSPECT] = [0, 1, 2, 3];
const CELLS = 4;

export interface Running {
  readonly session: number;
  readonly partition: number;
  /** See `Suspects`. */
  readonly suspect: number;
}

export class Activity {
  readonly memory: Float64Array;

  constructor(memory: Float64Array = new Float64Array(new SharedArrayBuffer(CELLS * Float64Array.BYTES_PER_ELEMENT))) {
    this.memory = memory;
  }

  get pulse(): number {
    return this.memory[PULSE] as number;
  }

  /** Null outside the steps. */
  get running(): Running | null {
    const [, session = 0, partition = 0, suspect = 0] = this.memory;
    return session === 0 ? null : { session, partition, suspect };
  }

  get suspect(): number {
    return this.memory[SUSPECT] as number;
  }

  set suspect(suspect: number) {
    this.memory[SUSPECT] = suspect;
    this.beat();
  }

  beat(): void {
    this.memory[PULSE] = this.pulse + 1;
  }

  enter(session: number, partition: number, suspect: number): void {
    this.memory[SESSION] = session;
    this.memory[PARTITION] = partition;
    this.suspect = suspect;
  }

  leave(): void {
    this.memory[SESSION] = 0;
  }
}
