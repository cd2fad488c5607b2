/**
 * Tells a stream's steps which events retention or compaction has removed before they were read (E970). The steps note that in the
 * commit of the next events, so no later value lacks its mark. A position may pass a gap without that note, as when those events fail. So
 * a znode gets the gap first.
 *
 * A reader meets a gap by itself, except for the one before its first event. So the znode also has what each input lacked when the stream
 * began to read it. A stream that was told where to begin, by `from: 'end'` or by a reprocess, lacks nothing.
 *
 * Nothing says whether a removed offset had an event, or only the marker of a transaction. So each one counts, and a stream stores its
 * position past the markers that it has seen.
 */

import type { StepGraph } from '../../../core/events/backfill/branch.ts';
import { type MissedEvents, newlyMissed, stepsFolding } from '../../../core/events/backfill/missed-events.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { setLimits } from '../../../core/events/operators/time-limits.ts';
import { CATALOG_PATH } from '../../../core/events/plan/catalog.ts';
import { fieldOf, inputsOf } from '../../../core/events/plan/config-shape.ts';
import { isMergedStream } from '../../../core/events/plan/outline.ts';
import type { RemovedRange } from '../../../core/events/progress/removed-offsets.ts';
import { timeOfRound } from '../../../core/events/reprocess/round.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { jsonIn, updateJson, type Znodes } from '../../events/shared/znodes.ts';
import { retry } from '../../kit/retry.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import { oldestMs } from '../../pipelines/base/topics/oldest-event.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';

interface Gap extends MissedEvents {
  readonly partition: number;
}

interface Starts {
  /** A reprocess begins a new note. */
  readonly round: string;
  readonly topics: readonly string[];
  readonly gaps: readonly Gap[];
}

interface InputGapsParts {
  readonly config: PipelineConfig;
  readonly round: string;
  /** How much later than its storing an event's time may be. */
  readonly aheadMs: number;
  readonly graph: StepGraph;
  /** The last gaps that its reader has met in each partition. */
  readonly removed: () => readonly RemovedRange[];
  /** A partition may come from a process that has stored a gap since. */
  readonly assignments: () => ReadonlyMap<number, number>;
  readonly topics: Topics;
  readonly znodes: Znodes;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

/** A reload keeps the reader. By then, retention may have moved on, and suggest a later time. */
const KNOWN = new WeakMap<RemovedRange, Promise<Gap | null>>();

export class InputGaps {
  readonly #parts: InputGapsParts;
  /** By topic. */
  readonly #folding = new Map<string, readonly string[]>();
  readonly #path: string;
  #stored: readonly Gap[] = [];
  /** The last grant of a partition, as of which `#stored` is known. */
  #storedAt = 0;
  #met: readonly Gap[] = [];
  /** As of the last `remember`. */
  #rememberedEnds = 0;

  constructor(parts: InputGapsParts) {
    this.#parts = parts;
    this.#path = `/threadkeeper/pipelines/${parts.config.storedName}/input-gaps`;
  }

  /** Call it before the steps get an event. */
  async open(): Promise<void> {
    const { config, round, znodes, seams: time, signal } = this.#parts;
    const path = this.#path;
    this.#storedAt = this.#lastGrant;
    const read = (at: string) => retry(() => znodes.read(at), { time, signal });
    // In this order, because another process writes its note before it enters the stream in the catalog.
    const hasRun = (await read(`${CATALOG_PATH}/${config.storedName}`)) !== null;
    const stored = jsonIn((await read(path))?.data ?? null) as Starts | null | undefined;
    const topics = isMergedStream(config) ? inputsOf(config) : [config.topic];
    const isKnown = stored == null ? hasRun : stored.round < round;
    const noted = stored == null || isKnown ? { round, topics: [], gaps: [] } : stored;
    const added = topics.filter((topic) => !noted.topics.includes(topic));
    const isTold = isKnown || (!isMergedStream(config) && fieldOf(config.propagator.options, 'from') === 'end');
    const found = isTold ? [] : (await Promise.all(added.map((topic) => this.#gapsBefore(topic)))).flat();
    const next: Starts = { ...noted, topics: [...noted.topics, ...added], gaps: [...noted.gaps, ...found] };
    if (added.length > 0) await updateJson({ znodes, path, time, signal }, () => next);
    this.#stored = next.gaps;
  }

  /** Whether `update` or `tell` has anything to do. */
  get hasAny(): boolean {
    return this.#stored.length > 0 || this.#storedAt !== this.#lastGrant || this.#parts.removed().some(this.#matters);
  }

  /** It changes with each gap that the reader meets. */
  get ends(): number {
    return this.#parts
      .removed()
      .filter(this.#matters)
      .reduce((sum, { end }) => sum + end, 0);
  }

  get #lastGrant(): number {
    let last = 0;
    for (const grant of this.#parts.assignments().values()) last = Math.max(last, grant);
    return last;
  }

  async update(): Promise<void> {
    while (this.#storedAt !== this.#lastGrant) await this.#readStored();
    this.#met = await this.#gapsMet();
  }

  async #gapsMet(): Promise<readonly Gap[]> {
    const ranges = this.#parts.removed().filter(this.#matters);
    const gaps = await Promise.all(ranges.map((range) => KNOWN.getOrInsertComputed(range, () => this.#gapOf(range))));
    return gaps.filter((gap) => gap !== null);
  }

  async #readStored(): Promise<void> {
    const { znodes, seams: time, signal, round } = this.#parts;
    const grant = this.#lastGrant;
    const found = await retry(() => znodes.read(this.#path), { time, signal });
    const noted = jsonIn(found?.data ?? null) as Starts | null | undefined;
    if (noted?.round === round) this.#stored = noted.gaps;
    this.#storedAt = grant;
  }

  /** Call it before the position passes a gap. After a restart or a handover, no reader would meet that gap again. */
  async remember(): Promise<void> {
    const { znodes, seams: time, signal, round } = this.#parts;
    const { ends } = this;
    if (ends === this.#rememberedEnds) return;
    const met = await this.#gapsMet();
    const isReplaced = (gap: Gap) => newlyMissed(this.#concerning(gap.partition, met), [gap]).length === 0;
    const withMet = (json: unknown): Starts => {
      const noted = json as Starts;
      return noted.round === round
        ? { ...noted, gaps: [...noted.gaps.filter((gap) => !isReplaced(gap)), ...met] }
        : noted;
    };
    if (met.length > 0) await updateJson({ znodes, path: this.#path, time, signal }, withMet);
    this.#rememberedEnds = ends;
  }

  /** What the steps of this partition have missed, as of the last `update`. */
  of(partition: number): readonly MissedEvents[] {
    return this.#concerning(partition, [...this.#stored, ...this.#met]).map(({ partition: _, ...missed }) => missed);
  }

  #concerning(partition: number, gaps: readonly Gap[]): readonly Gap[] {
    return isMergedStream(this.#parts.config) ? gaps : gaps.filter((gap) => gap.partition === partition);
  }

  /** Call it before each batch and tick. */
  async tell(states: Iterable<PartitionState>): Promise<void> {
    await this.update();
    for (const state of states) setLimits(state, { missed: this.of(state.partition) });
  }

  readonly #matters = ({ topic, isThinned }: RemovedRange): boolean => !isThinned || this.#foldingOf(topic).length > 0;

  #foldingOf(topic: string): readonly string[] {
    return this.#folding.getOrInsertComputed(topic, () => stepsFolding(topic, this.#parts.graph));
  }

  /** Null if the stream lacks nothing. If a topic cannot be asked, that is not proven. */
  async #gapOf(range: RemovedRange): Promise<Gap | null> {
    const { topic, partition, end, isThinned } = range;
    if (isThinned && !(await this.#isCompaction(range).catch(() => true))) return null;
    const untilMs = await this.#untilMsOf(topic, partition, end);
    return { topic, partition, untilMs, ...(isThinned && { steps: this.#foldingOf(topic) }) };
  }

  /** An erase leaves holes too. And a reprocess was told to count what is left of the earlier events. */
  async #isCompaction({ topic: name, partition, from: offset }: RemovedRange): Promise<boolean> {
    const { topics, round, signal } = this.#parts;
    const topic = topics.named(name);
    if ((await topic.propagator.rewind?.cleanup?.())?.policy === 'delete') return false;
    return round === '' || ((await oldestMs(topic, { partition, offset }, signal)) ?? Infinity) > timeOfRound(round);
  }

  async #gapsBefore(topic: string): Promise<readonly Gap[]> {
    const { topics, seams: time, signal } = this.#parts;
    const { rewind } = topics.named(topic).propagator;
    const starts = rewind === undefined ? [] : await retry(() => rewind.offsetsAt('start', signal), { time, signal });
    const gaps: Gap[] = [];
    for (const [partition, start] of starts.entries())
      if (start > 0)
        gaps.push({ topic, partition, untilMs: await this.#untilMsOf(topic, partition, start), isStart: true });
    return gaps;
  }

  /** The missed events were stored before the one at this offset. If that cannot be read, they were stored before now. */
  async #untilMsOf(topic: string, partition: number, offset: number): Promise<number> {
    const { topics, seams, aheadMs, signal } = this.#parts;
    const storedMs = await oldestMs(topics.named(topic), { partition, offset }, signal).catch(() => null);
    return Math.ceil((storedMs ?? seams.clock.now()) + aheadMs);
  }
}
