/**
 * A contender that repeatedly acquires a lock or leadership and writes to the guarded data, using the real recipe and
 * client. The writer may be a different process than the holder, with its own session, and may ignore the hold's
 * signal. So lost holders keep writing, and only the token protects the next holder.
 */

import { invariant } from '../../../core/kit/assert.ts';
import { EnsembleError } from '../../../core/kit/errors.ts';
import {
  Client,
  DistributedAtomicLong,
  type Hold,
  HoldLostError,
  InterProcessMutex,
  LeaderLatch,
} from '../../../runtime/client/index.ts';
import type { Cluster } from '../cluster.ts';
import type { Prng } from '../prng.ts';
import type { SimProcess } from './sim-process.ts';

export interface ContestOptions {
  readonly kind: 'mutex' | 'latch';
  readonly lockPath: string;
  readonly resourcePath: string;
  readonly connectString: string;
  readonly sessionTimeoutMs: number;
}

/** What is written to the resource: whose it is. */
export interface GuardedWrite {
  readonly who: string;
  /** The token's. */
  readonly zxid: number;
  readonly number: number;
}

const WRITES_MAX = 6;
/** All contestants count their turns together. */
export const COUNTER_PATH = '/turns/count';

/** Notes the creations whose answer was lost. */
class NotingClient extends Client {
  readonly lostCreations = new Set<string>();

  override create(...parts: Parameters<Client['create']>): Promise<string> {
    const creating = super.create(...parts);
    creating.catch((error: unknown) => {
      if (isExpected(error) && error.code === 'CONNECTION_LOSS') this.lostCreations.add(parts[0]);
    });
    return creating;
  }
}

export class Contestant {
  readonly name: string;
  readonly accepted: GuardedWrite[] = [];
  /** Paths asked for, without their numbers, of creations whose answer was lost. */
  readonly lostCreations = new Set<string>();
  /** What the common counter showed after each increment that was acknowledged. */
  readonly counts: bigint[] = [];
  /** Increments of which nobody knows whether they were made: the session ended first. */
  unknownCount = 0;
  /** Times that it got what it wanted. */
  turnCount = 0;
  /** Turns in which a write was accepted. */
  goodTurnCount = 0;
  hold: Hold | null = null;
  isDone = false;
  failure: unknown = null;
  readonly #options: ContestOptions;
  readonly #cluster: Cluster;
  readonly #prng: Prng;
  readonly #holder: SimProcess;
  readonly #writer: SimProcess;
  #isStopping = false;
  #writeCount = 0;

  constructor(
    options: ContestOptions,
    cluster: Cluster,
    prng: Prng,
    { holder, writer }: { readonly holder: SimProcess; readonly writer: SimProcess },
  ) {
    this.#options = options;
    this.#cluster = cluster;
    this.#prng = prng;
    this.#holder = holder;
    this.#writer = writer;
    this.name = holder.name;
  }

  get isFrozen(): boolean {
    return this.#holder.isFrozen;
  }

  start(): void {
    this.#compete()
      .catch((error: unknown) => {
        this.failure = error;
      })
      .finally(() => {
        this.isDone = true;
      });
  }

  /** After the present turn: closes everything, and looks that nothing of it is left. */
  stop(): void {
    this.#isStopping = true;
  }

  async #compete(): Promise<void> {
    const { resourcePath } = this.#options;
    let writer = this.#connect(this.#writer);
    while (!this.#isStopping) {
      const client = this.#connect(this.#holder);
      try {
        await this.#ensure(client, resourcePath);
        await this.#takeTurns(client, () => {
          if (writer.state === 'lost') writer = this.#connect(this.#writer);
          return writer;
        });
      } catch (error) {
        this.#say(`starts over: ${String(error)}`);
        if (!isExpected(error)) throw error;
      }
      for (const path of client.lostCreations) this.lostCreations.add(path);
      await client.close();
    }
    await writer.close();
  }

  async #takeTurns(client: Client, writer: () => Client): Promise<void> {
    const { kind, lockPath } = this.#options;
    const mutex = new InterProcessMutex(client, lockPath, { data: this.name });
    const counter = new DistributedAtomicLong(client, COUNTER_PATH);
    try {
      while (!this.#isStopping && client.state !== 'lost') {
        if (kind === 'mutex') await this.#turn(await mutex.acquire(), writer);
        else await this.#reign(client, writer);
        await this.#count(counter);
        await this.#wait(this.#holder, 20);
      }
    } finally {
      await mutex.close();
      await counter.close();
      await this.#requireNothingLeft(client);
    }
  }

  async #count(counter: DistributedAtomicLong): Promise<void> {
    try {
      const { postValue } = await counter.increment();
      this.counts.push(postValue);
    } catch (error) {
      this.unknownCount++;
      throw error;
    }
  }

  async #requireNothingLeft(client: Client): Promise<void> {
    const left = await client.getEphemerals('/').catch(noneIfLost);
    invariant(left.length === 0, 'R8: who closes leaves no znode behind', { name: this.name, left: left.join() });
  }

  async #reign(client: Client, writer: () => Client): Promise<void> {
    const latch = new LeaderLatch(client, this.#options.lockPath, { id: this.name });
    latch.start();
    try {
      await this.#turn(await latch.untilLeader(), writer);
    } finally {
      await latch.close();
    }
  }

  async #turn(hold: Hold, writer: () => Client): Promise<void> {
    this.turnCount++;
    this.hold = hold;
    this.#say(`has its turn, token ${hold.token.zxid}`);
    hold.signal.addEventListener('abort', () => this.#onLost(hold));
    const heeds = this.#prng.chance(0.3);
    const before = this.accepted.length;
    for (let left = this.#prng.between(1, WRITES_MAX); left > 0; left--) {
      await this.#wait(this.#writer, 60);
      if (heeds && hold.signal.aborted) break;
      await this.#write(hold, writer());
    }
    if (this.accepted.length > before) this.goodTurnCount++;
    this.hold = null;
    if (this.#options.kind === 'mutex') await hold.release();
  }

  #onLost(hold: Hold): void {
    const { reason } = hold.signal;
    this.#say(`is told: ${String(reason)}`);
    if (!(reason instanceof HoldLostError)) return;
    const { marks } = this.#cluster;
    if (reason.code === 'SESSION_IN_DOUBT') marks.hit('hold lost because nobody confirmed the session');
    if (reason.code === 'SESSION_ENDED') marks.hit('hold lost with its session');
  }

  async #write(hold: Hold, client: Client): Promise<void> {
    const { resourcePath: path } = this.#options;
    const write: GuardedWrite = { who: this.name, zxid: hold.token.zxid, number: ++this.#writeCount };
    this.#say(`writes ${write.number} with token ${write.zxid}`);
    try {
      await client.multi([hold.token.check(), { type: 'setData', path, data: JSON.stringify(write) }]);
      this.accepted.push(write);
    } catch (error) {
      this.#say(`write ${write.number}: ${String(error)}`);
      if (!isExpected(error)) throw error;
      if (error.code === 'NO_NODE') this.#cluster.marks.hit('write by a lost holder refused');
    }
  }

  /** Somebody else may make it first, and the answer may be lost. */
  async #ensure(client: Client, path: string): Promise<void> {
    while ((await client.exists(path).catch(orNullIfLost)) === null) {
      await client.create(path).catch((error: unknown) => {
        if (!isExpected(error)) throw error;
        if (error.code === 'SESSION_EXPIRED') throw error;
      });
    }
  }

  #connect(process: SimProcess): NotingClient {
    const { connectString, sessionTimeoutMs } = this.#options;
    const { clock, openTransport } = process;
    return new NotingClient(connectString, { sessionTimeoutMs, clock, openTransport });
  }

  #wait(process: SimProcess, msMax: number): Promise<void> {
    return new Promise((resolve) => {
      process.clock.startTimer(this.#prng.between(1, msMax), resolve);
    });
  }

  #say(line: string): void {
    this.#cluster.transcript.write(this.name, () => line);
  }
}

function isExpected(error: unknown): error is EnsembleError {
  return (
    error instanceof EnsembleError &&
    ['CONNECTION_LOSS', 'SESSION_EXPIRED', 'NO_NODE', 'NODE_EXISTS', 'SESSION_MOVED'].includes(error.code)
  );
}

function noneIfLost(error: unknown): readonly string[] {
  if (isExpected(error)) return [];
  throw error;
}

function orNullIfLost(error: unknown): null {
  if (error instanceof EnsembleError && error.code === 'CONNECTION_LOSS') return null;
  throw error;
}
