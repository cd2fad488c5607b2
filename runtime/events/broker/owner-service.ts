/** The owner's end of the link to the event log: opens and closes partitions for it, and serves its requests as those of any client. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { SpaceRules } from '../../../core/events/disk/disk-level.ts';
import { apis } from '../../../core/events/kafka/apis.ts';
import { decodeRequestHeader } from '../../../core/events/kafka/frames.ts';
import type { Loss } from '../../../core/events/records/loss.ts';
import { asError, isError } from '../../../core/kit/errors.ts';
import { Fifo } from '../../../core/kit/fifo.ts';
import { JuteReader } from '../../../core/kit/jute-reader.ts';
import type { JuteWriter } from '../../../core/kit/jute-writer.ts';
import type { Link } from '../../kit/bus/message-bus.ts';
import { type Answer, type RequestContext, type ServeRequest, serversOf } from '../shared/api-handlers.ts';
import { codeOf } from './append.ts';
import { Broker, type BrokerOptions, type EraseRequest, type OpenRequest } from './broker.ts';
import type { ExtentReport } from './extent-news.ts';
import { removeHeld, replayHeld, replayJournals } from './journal-replay.ts';
import { LinkFrame, readOpenRequest, writeOpened } from './link-frames.ts';
import type { PartitionHome } from './partition-home.ts';

/** Partitions that are opened before the thread's replica gets a turn again: thousands may come at once. */
const OPENED_PER_TURN = 4;

export interface OwnerServiceOptions extends BrokerOptions {
  readonly link: Link;
}

/** The event log of this process has no address. */
const OWN_CONTEXT: RequestContext = {
  clientId: '',
  principal: null,
  clientHost: '',
  broker: 0,
  brokerHost: '',
  signal: new AbortController().signal,
};

export class OwnerService {
  readonly broker: Broker;
  readonly #options: OwnerServiceOptions;
  readonly #link: Link;
  readonly #servers: ReadonlyMap<number, ServeRequest>;
  readonly #reader = new JuteReader();
  /** By handle, which the event log gives each opening. */
  readonly #homes = new Map<number, PartitionHome>();
  readonly #toOpen = new Fifo<{ readonly id: number; readonly handle: number; readonly request: OpenRequest }>();
  /** Resolves after the last opening; never rejects. */
  #opening: Promise<void> = Promise.resolve();
  #isOpening = false;
  #isClosed = false;
  /** Fetches that wait for room on the link. */
  readonly #waiting = new Fifo<() => void>();

  constructor(options: OwnerServiceOptions) {
    const { link, warn } = options;
    this.broker = new Broker(options, (error) => this.#fail(error));
    this.#options = options;
    this.#servers = serversOf(this.broker.handlersFor('runtime'));
    this.#link = link;
    link.onFrames((bytes, start, end) => this.#onFrame(bytes, start, end));
    link.onWritable(() => this.#onWritable());
    // The event log is gone. Its next start opens the files again.
    link.onDown(() => {
      this.close().catch((error: unknown) => warn(`partitions were not closed in order: ${String(error)}`));
    });
  }

  /** Syncs everything that was appended, and closes the files. Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#opening;
    await this.broker.closeAll();
    this.#link.close();
  }

  /** Ends without closing anything, like a killed thread. */
  abandon(): void {
    this.#isClosed = true;
    this.broker.abandon();
    this.#link.close();
  }

  #onFrame(bytes: Buffer, start: number, end: number): void {
    const kind = bytes[start];
    if (kind === LinkFrame.kafka) return this.#onKafka(bytes, start + 1, end);
    const reader = this.#reader.reset(bytes, start + 1, end);
    const id = reader.readInt();
    switch (kind) {
      case LinkFrame.open:
        this.#toOpen.push({ id, handle: reader.readInt(), request: readOpenRequest(reader) });
        if (!this.#isOpening) this.#opening = this.#openWaiting();
        return;
      case LinkFrame.close:
        return this.#answerAfter(id, this.#closeHome(reader.readInt()));
      case LinkFrame.explain:
        return this.#explain(id, reader.readInt(), reader.readLong());
      case LinkFrame.uncache:
        return this.#answerAfter(id, this.#uncache(reader.readInt()));
      case LinkFrame.accept:
        return this.#answerAfter(id, this.#accept(reader));
      case LinkFrame.erase:
        return this.#erase(id, reader.readInt(), JSON.parse(reader.readString() ?? ''));
      case LinkFrame.trim:
        return this.#answerAfter(id, this.#trim(reader.readInt(), reader.readLong()));
      case LinkFrame.space:
        return this.#answerAfter(id, this.#setSpaceRules(reader.readInt(), JSON.parse(reader.readString() ?? '')));
      case LinkFrame.overdue: {
        const overdueTo = this.#homes.get(reader.readInt())?.log?.overdueTo ?? 0;
        return this.#answer(id, (writer) => writer.writeLong(overdueTo));
      }
      case LinkFrame.forget:
        return this.#answerAfter(id, this.#forget(reader.readString() ?? ''));
      case LinkFrame.remove:
        return this.#answerAfter(id, this.#remove(reader.readString() ?? ''));
      case LinkFrame.replay:
        return this.#answerAfter(id, replayJournals(reader.readString() ?? '', this.#options));
      default:
        throw new RangeError(`a frame of kind ${kind} is unknown`);
    }
  }

  #onKafka(bytes: Buffer, start: number, end: number): void {
    const header = decodeRequestHeader(bytes, start, end);
    const serve = this.#servers.get(header.key);
    if (serve === undefined) throw new RangeError(`the owner serves no API ${header.key}`);
    const run = async (): Promise<void> => {
      try {
        this.#send(await serve({ header, bytes, start, end }, OWN_CONTEXT));
      } catch (error) {
        this.#fail(error);
      }
    };
    // Fetches are not answered faster than the link can carry.
    const mustWait = header.key === apis.fetch.key && (this.#waiting.size > 0 || !this.#link.writable);
    if (mustWait) this.#waiting.push(() => void run());
    else void run();
  }

  #send(answer: Answer): void {
    if (this.#isClosed || answer === null) return;
    const writer = this.#link.beginFrame();
    writer.writeByte(LinkFrame.kafka);
    if (Buffer.isBuffer(answer)) writer.writeBytes(answer);
    else {
      writer.writeParts(answer.parts);
      answer.onSent();
    }
    this.#link.endFrame();
  }

  #onWritable(): void {
    while (this.#link.writable) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      next();
    }
  }

  /** Handles a bug or a failing disk by closing the link, so that the partitions move to another owner. */
  #fail(error: unknown): void {
    this.#options.warn(`the owner of partitions has failed: ${isError(error) ? error.stack : String(error)}`);
    this.#link.close();
  }

  async #openWaiting(): Promise<void> {
    this.#isOpening = true;
    for (let count = 0; ; count += 1) {
      if (count % OPENED_PER_TURN === 0) await nextTurn();
      const opening = this.#isClosed ? undefined : this.#toOpen.shift();
      if (opening === undefined) break;
      const { id, handle, request } = opening;
      try {
        await replayHeld(request, this.#options);
        const home = await this.broker.open(request, (report) => this.#tellMoved(handle, report));
        this.#homes.set(handle, home);
        for (const loss of home.log.losses.all) this.#tellLost(handle, loss);
        home.log.losses.watch((loss) => this.#tellLost(handle, loss));
        const { startOffset: start, stableOffset: stable, jumps } = home.log;
        this.#answer(id, (writer) => writeOpened(writer, { start, stable, jumps, open: home.log.openTransactions() }));
      } catch (error) {
        this.#refuse(id, error);
      }
    }
    this.#isOpening = false;
  }

  async #closeHome(handle: number): Promise<void> {
    const home = this.#homes.get(handle);
    this.#homes.delete(handle);
    if (home !== undefined) await this.broker.close(home);
  }

  #explain(id: number, handle: number, from: number): void {
    const log = this.#homes.get(handle)?.log;
    if (log === undefined) return this.#refuse(id, new Error('the partition was closed meanwhile'));
    try {
      const { next, problem, isAccepted = false } = log.read(from, { bytesMax: 1, isolation: 'committed' });
      this.#answer(id, (writer) => {
        writer.writeLong(next);
        writer.writeString(problem);
        writer.writeBoolean(isAccepted);
      });
    } catch (error) {
      this.#refuse(id, error);
    }
  }

  async #uncache(handle: number): Promise<void> {
    const home = this.#homes.get(handle);
    if (home !== undefined) this.broker.uncache(home);
  }

  async #trim(handle: number, offset: number): Promise<void> {
    const home = this.#homes.get(handle);
    if (home === undefined || home.isClosed) return;
    home.log.removeBefore(offset);
    home.onSynced();
  }

  async #setSpaceRules(handle: number, rules: SpaceRules): Promise<void> {
    const log = this.#homes.get(handle)?.log;
    if (log !== undefined) log.spaceRules = rules;
  }

  async #accept(reader: JuteReader): Promise<void> {
    const home = this.#homes.get(reader.readInt());
    const ranges = Array.from({ length: reader.readInt() }, () => ({
      first: reader.readLong(),
      next: reader.readLong(),
    }));
    if (home === undefined) throw new Error('the partition was closed meanwhile');
    await home.log.acceptLosses(ranges);
  }

  #erase(id: number, handle: number, request: EraseRequest): void {
    const home = this.#homes.get(handle);
    (home === undefined ? Promise.resolve(null) : this.broker.erase(home, request)).then(
      (erased) => this.#answer(id, (writer) => writer.writeString(JSON.stringify(erased))),
      (error: unknown) => this.#refuse(id, error),
    );
  }

  async #remove(topic: string): Promise<void> {
    await removeHeld(topic, this.#options);
    await this.broker.remove(topic);
  }

  async #forget(topic: string): Promise<void> {
    await this.#opening;
    for (const [handle, home] of this.#homes) if (home.topic === topic) this.#homes.delete(handle);
    await this.broker.forget(topic);
  }

  #tellMoved(handle: number, { start, stable, isSpaced }: ExtentReport): void {
    if (this.#isClosed || !this.#link.isUp) return;
    const writer = this.#link.beginFrame();
    writer.writeByte(LinkFrame.moved);
    writer.writeInt(handle);
    writer.writeLong(start);
    writer.writeLong(stable);
    writer.writeBoolean(isSpaced);
    this.#link.endFrame();
  }

  #tellLost(handle: number, { first, next, message }: Loss): void {
    if (this.#isClosed || !this.#link.isUp) return;
    const writer = this.#link.beginFrame();
    writer.writeByte(LinkFrame.lost);
    writer.writeInt(handle);
    writer.writeLong(first);
    writer.writeLong(next);
    writer.writeString(message);
    this.#link.endFrame();
  }

  #answerAfter(id: number, work: Promise<unknown>): void {
    work.then(
      () => this.#answer(id, () => undefined),
      (error: unknown) => this.#refuse(id, error),
    );
  }

  #answer(id: number, write: (writer: JuteWriter) => void): void {
    if (this.#isClosed) return;
    const writer = this.#link.beginFrame();
    writer.writeByte(LinkFrame.done);
    writer.writeInt(id);
    write(writer);
    this.#link.endFrame();
  }

  #refuse(id: number, error: unknown): void {
    if (this.#isClosed) return;
    const failure = asError(error);
    const writer = this.#link.beginFrame();
    writer.writeByte(LinkFrame.failed);
    writer.writeInt(id);
    writer.writeString(codeOf(failure));
    writer.writeString(failure.message);
    this.#link.endFrame();
  }
}
