/**
 * Feeds a table from a topic, without a consumer group. Its batches go to the writer as bytes. Only a topic with a schema, or one whose
 * scan a plugin has wrapped, is decoded on this thread, where that code is.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { keyOf } from '../../core/events/envelope/envelope.ts';
import type { StoredEvent } from '../../core/events/envelope/event-selection.ts';
import { growthsIn, growthsPath } from '../../core/events/groups/growths.ts';
import { dataIn, type Row, rowOfEvent, UNREADABLE } from '../../core/events/tables/rows.ts';
import { jsonSchemaOf } from '../../core/events/tables/schema-columns.ts';
import {
  canContinue,
  firstPosition,
  lagOf,
  movedTo,
  nextReads,
  refusalOf,
  type TopicFacts,
  type TopicPosition,
} from '../../core/events/tables/topic-position.ts';
import type { TopicBounds } from '../../core/hooks/merge-access.ts';
import type { StandardSchema } from '../../core/kit/standard-schema.ts';
import { ERASED_EVENT, type StoredErases } from '../events/shared/erased-events.ts';
import type { ScannedChunk } from '../events/shared/scanned-chunk.ts';
import { jsonIn } from '../events/shared/znodes.ts';
import { hasAllOffsets, readEvents } from '../events/stored-batches.ts';
import { monotonicMs } from '../kit/clock.ts';
import { sharedAbort } from '../kit/shared-abort.ts';
import { isTurnOver, takeTurn } from '../kit/take-turn.ts';
import type { Topic } from '../pipelines/base/topics/topic.ts';
import type { Pipelines } from '../pipelines/pipelines.ts';
import { type FedTable, type Feed, SILENCE_MS, TableRefusal, unlessSilent } from './follower.ts';
import type { TableChange } from './writer.ts';

const READ_BYTES = 1 << 20;
const OPEN_TRANSACTION_MS = 20;

export interface TopicSource {
  readonly pipelines: Pick<Pipelines, 'services' | 'config'>;
  /** That of a typed topic. */
  readonly schema: StandardSchema | undefined;
  /** The offset to which the last restore has jumped. */
  readonly restoredFrom: number | undefined;
}

interface Round {
  readonly topic: Topic;
  readonly bounds: TopicBounds;
  readonly signal: AbortSignal;
  ask<Value>(request: Promise<Value>): Promise<Value>;
}

interface Read {
  readonly partition: number;
  readonly from: number;
  readonly end: number;
}

/** The next events of a partition. */
interface Piece extends Pick<TableChange, 'rows' | 'batches'> {
  readonly next: number;
  /** False if events have been removed among them. */
  readonly isGapless: boolean;
}

export class TopicFeed implements Feed {
  readonly #table: FedTable;
  readonly #source: TopicSource;
  readonly #schemaText: unknown;
  #facts: TopicFacts | null = null;
  #watched: { readonly topic: Topic; readonly partitions: number; readonly stop: () => void } | null = null;
  /** Whether this process has begun the build. The gaps that it meets then are older than its rows. */
  #isFresh = false;
  /** The newest list of a broker's topic. */
  #erases: StoredErases | null = null;

  constructor(table: FedTable, source: TopicSource) {
    this.#table = table;
    this.#source = source;
    this.#schemaText = source.schema && (jsonSchemaOf(source.schema) ?? source.schema['~standard'].vendor);
  }

  async catchUp({ signal, isThorough }: Parameters<Feed['catchUp']>[0]): Promise<void> {
    const round = this.#begin(signal);
    const facts = await this.#survey(round, isThorough);
    const refusal = refusalOf(this.#table.spec, facts);
    if (refusal !== null) throw new TableRefusal(refusal);
    const { position } = this.#table.state;
    if (position === null || !canContinue(position, facts) || (await this.#hasLostWitness(round)))
      await this.#rebuild(facts);
    await this.#followErases(round);
    await this.#table.expect(this.status().lag);
    await this.#readToEnd(round, facts);
    if (isThorough || facts.hasRetention) await this.#followRetention(round, facts);
    this.#isFresh = false;
  }

  status(): ReturnType<Feed['status']> {
    const { ends = [] } = this.#facts ?? {};
    const { offsets, starts } = this.#position;
    const lag = lagOf(offsets, ends, this.#source.restoredFrom);
    const total = lagOf(starts, ends, this.#source.restoredFrom);
    return { lag, ...(!this.#table.state.isBuilt && { progress: { done: Math.max(0, total - lag), total } }) };
  }

  close(): void {
    this.#watched?.stop();
  }

  get #position(): TopicPosition {
    return this.#table.state.position ?? firstPosition('');
  }

  #begin(signal: AbortSignal): Round {
    const { source } = this.#table.spec;
    const topic = this.#source.pipelines.services.topics.get(source);
    const bounds = topic?.propagator.bounds;
    if (topic === undefined || bounds === undefined || !topic.propagator.canScanPartition)
      throw new TableRefusal(`topic ${source} keeps no past events: give it the propagator log or kafka`);
    const silence = `topic ${source} cannot be read now: its broker does not respond, or an open transaction hides its events`;
    return { topic, bounds, signal, ask: (request) => unlessSilent(request, signal, silence) };
  }

  async #survey({ topic, bounds, signal, ask }: Round, isThorough: boolean): Promise<TopicFacts> {
    // Before the ends are taken, so that no write falls in between.
    this.#watch(topic, bounds);
    const { topicId, ends } = await ask(bounds.extent(signal));
    const known = this.#facts;
    const isSame = known?.ends.length === ends.length && known.identity.startsWith(`${topicId} `);
    if (isSame && !isThorough) {
      this.#facts = { ...known, ends };
      return this.#facts;
    }
    const { services, config } = this.#source.pipelines;
    const cleanup = await ask(Promise.resolve(topic.propagator.rewind?.cleanup?.()));
    const stored = isSame ? null : await ask(services.znodes.read(growthsPath(topic.name)));
    const growths = isSame
      ? known.growths
      : growthsIn(jsonIn(stored?.data ?? null), topicId).map(({ offsets }) => offsets);
    const { policy = 'delete', retentionMs = null, hasSizeLimit = false } = cleanup ?? {};
    const isCompacted = policy !== 'delete';
    // Without compaction, `all` has kept no witnesses.
    const hasWitnesses = isCompacted && this.#table.spec.kind === 'all';
    const reading = [this.#source.restoredFrom, hasWitnesses, config.schemas[topic.name], this.#schemaText];
    const hasRetention = policy !== 'compact' && (retentionMs !== null || hasSizeLimit);
    this.#facts = { identity: `${topicId} ${JSON.stringify(reading)}`, ends, growths, isCompacted, hasRetention };
    return this.#facts;
  }

  #watch(topic: Topic, bounds: TopicBounds): void {
    const partitions = topic.propagator.partitionCount() ?? 0;
    if (this.#watched?.topic === topic && this.#watched.partitions === partitions) return;
    this.#watched?.stop();
    const [watching, wake] = [sharedAbort(), () => this.#table.wake()];
    bounds.watch(wake, watching.signal);
    topic.listeners.add(wake);
    watching.signal.addEventListener('abort', () => topic.listeners.delete(wake));
    this.#watched = { topic, partitions, stop: () => watching.abort() };
  }

  async #rebuild({ identity }: TopicFacts): Promise<void> {
    [this.#isFresh, this.#erases] = [true, null];
    await this.#table.write({ clears: true, position: firstPosition(identity) });
  }

  /** A broker keeps erased records, and reads skip them. So only the rows from before an erase have to go. */
  async #followErases({ topic, signal, ask }: Round): Promise<void> {
    if (topic.erased === null) return;
    const erases = (await ask(topic.erased.since(this.#erases?.version ?? null, signal))) ?? this.#erases;
    this.#erases = erases;
    if (erases !== null && erases.version !== this.#position.erases)
      await this.#table.write({ erases, position: { ...this.#position, erases: erases.version } });
  }

  async #followRetention({ bounds, signal, ask }: Round, { ends }: TopicFacts): Promise<void> {
    const starts = await ask(Promise.all(ends.map((_, partition) => bounds.startOf(partition, signal))));
    if (starts.some((start, partition) => start > (this.#position.starts[partition] ?? 0)))
      await this.#table.write({ starts, position: { ...this.#position, starts } });
  }

  async #hasLostWitness(round: Round): Promise<boolean> {
    for (const [partition, offset] of Object.values(this.#table.state.witnesses))
      if (!(await this.#hasEvent(round, partition, offset))) return true;
    return false;
  }

  async #hasEvent(round: Round, partition: number, offset: number): Promise<boolean> {
    const { topic, bounds, signal, ask } = round;
    if (bounds.batchesAt === undefined) {
      const scan = topic.propagator.scanPartition(partition, offset, signal)[Symbol.asyncIterator]();
      const { value }: IteratorResult<ScannedChunk, undefined> = await ask(scan.next());
      await scan.return?.();
      return value?.events[0]?.offset === offset;
    }
    const batches = await ask(bounds.batchesAt(partition, offset, 1, signal));
    const first = readEvents(batches, { topic: topic.name, partition, from: offset, onProblem: () => {} }).next();
    return first.done !== true && first.value.offset === offset;
  }

  async #readToEnd(round: Round, facts: TopicFacts): Promise<void> {
    let progressMs = monotonicMs();
    for (let reads = nextReads(this.#position, facts); reads.length > 0; reads = nextReads(this.#position, facts)) {
      const before = this.#position;
      for (const read of reads) {
        if ((await this.#readPartition(round, read, facts)) === 'whole') continue;
        await this.#rebuild(facts);
        await this.#followErases(round);
        break;
      }
      if (this.#position !== before) progressMs = monotonicMs();
      else if (monotonicMs() - progressMs < SILENCE_MS)
        await pause(OPEN_TRANSACTION_MS, null, { signal: round.signal });
      else throw new Error(`topic ${round.topic.name} cannot be read now: an open transaction hides its events`);
    }
  }

  /** Compaction may have removed a tombstone from a gap, and the table may have the row that it has deleted. */
  async #readPartition(round: Round, read: Read, { isCompacted }: TopicFacts): Promise<'whole' | 'outdated'> {
    const { topic, bounds } = round;
    // A plugin that has wrapped the scan has to see the events.
    const takesBytes = topic.propagator.hasOwnScan() && topic.schema === null && !this.#source.schema;
    const pieces = takesBytes && bounds.batchesAt ? batchesIn(round, read, this.#erases) : this.#rowsIn(round, read);
    for await (const { next, isGapless, ...change } of pieces) {
      if (isCompacted && !isGapless && !this.#isFresh) return 'outdated';
      // A build must not take the space that accepted events need.
      const noRoom = this.#table.state.isBuilt ? null : topic.propagator.diskGate?.problemAt('full');
      if (noRoom) throw new Error(noRoom);
      await this.#table.write({ ...change, isCompacted, position: movedTo(this.#position, read.partition, next) });
    }
    return 'whole';
  }

  async *#rowsIn({ topic, bounds, signal, ask }: Round, { partition, from, end }: Read): AsyncGenerator<Piece> {
    const scan = topic.propagator.scanPartition(partition, from, signal)[Symbol.asyncIterator]();
    let reached = from;
    try {
      while (reached < end) {
        const { value: chunk }: IteratorResult<ScannedChunk, undefined> = await ask(scan.next());
        if (chunk === undefined || chunk.next <= reached) break;
        const events = chunk.events.filter(({ offset }) => offset < end);
        const rows = await ask(this.#rowsOf(topic, partition, events));
        reached = Math.min(chunk.next, end);
        yield { rows, next: reached, isGapless: chunk.isGapless ?? chunk.hasGaps !== true };
      }
    } finally {
      // It is not awaited, because a read that hangs would hold it up.
      scan.return?.().catch(() => {});
    }
    const start = reached < end ? await ask(bounds.startOf(partition, signal)) : 0;
    if (start > reached) yield { next: Math.min(start, end), isGapless: false };
  }

  async #rowsOf(topic: Topic, partition: number, events: readonly StoredEvent[]): Promise<readonly Row[]> {
    const { spec } = this.#table;
    const { clock } = this.#source.pipelines.services.seams;
    const shown = spec.kind === 'all' ? events.filter(({ event }) => event.type !== ERASED_EVENT) : events;
    const rows: Row[] = [];
    for (const stored of shown) {
      const isPlain = dataIn(stored) === null || (topic.schema === null && this.#source.schema === undefined);
      const row = rowOfEvent(
        spec,
        stored,
        partition,
        isPlain ? undefined : await this.#valueOf(topic, partition, stored),
      );
      if (row !== null) rows.push(row);
      if (isTurnOver(clock)) await takeTurn(clock);
    }
    return rows;
  }

  async #valueOf(topic: Topic, partition: number, stored: StoredEvent): Promise<unknown> {
    const { offset, event, timeMs } = stored;
    const [read] = await topic.read([{ topic: topic.name, partition, offset, key: keyOf(event), event, timeMs }]);
    const data = read === undefined || read.schemaFault !== undefined ? UNREADABLE : dataIn(read);
    if (data === UNREADABLE || this.#source.schema === undefined) return data;
    try {
      const checked = await this.#source.schema['~standard'].validate(data);
      return checked.issues === undefined ? (checked.value ?? null) : UNREADABLE;
    } catch {
      return UNREADABLE;
    }
  }
}

async function* batchesIn(
  { bounds, signal, ask }: Round,
  { partition, from: first, end }: Read,
  erases: StoredErases | null,
): AsyncGenerator<Piece> {
  for (let from = first; from < end && bounds.batchesAt !== undefined;) {
    const { bytes, aborted, next: reached } = await ask(bounds.batchesAt(partition, from, READ_BYTES, signal));
    const next = Math.min(reached, end);
    if (next <= from) return;
    const skipped = erases?.erases.some(({ ends }) => from < (ends[partition] ?? 0)) ? erases : null;
    // A message would copy all of the buffer that these bytes are a part of.
    const batches = { bytes: new Uint8Array(bytes), aborted, partition, from, end: next, skipped };
    yield { batches, next, isGapless: hasAllOffsets(bytes, { from, next }) };
    from = next;
  }
}
