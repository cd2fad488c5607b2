/** What a growth asks of the pipelines whose operators have state. streams/growth has their side. */

import type { Growth } from '../../../../core/events/operators/growth-plan.ts';
import type { StateMovers } from '../../../events/shared/state-movers.ts';
import {
  hasClock,
  hasEntries,
  placedOperatorsOf,
  refusalOf,
  refusalOfWaiting,
} from '../../../streams/growth/obstacles.ts';
import type { OpenGrowth } from '../../../streams/growth/placement.ts';
import { LOOK_MS, type StateGrowth } from '../../../streams/growth/state-growth.ts';
import type { PausableWrites } from '../../base/topics/pausable-writes.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import { MOVING_STATE, type OtherProcesses } from '../reprocess/other-processes.ts';
import { untilWritesEnd } from './write-pause.ts';

/** The topic's writes are paused meanwhile. */
const STOP_MS = 5000;

export interface TopicGrowth {
  readonly topic: string;
  readonly partitions: number;
}

/** Resolves once the topic has grown, and its state has moved. @param grow  adds the partitions */
export async function withStateMoves(
  running: RunningPipelines,
  { topic, partitions }: TopicGrowth,
  others: OtherProcesses,
  grow: (movers: StateMovers) => Promise<void>,
): Promise<void> {
  const readers = (): StateGrowth[] =>
    running.all().flatMap(({ intake, stages }) => (intake?.topic.name === topic && stages.sink?.growth) || []);
  const run = async (begin = async () => {}): Promise<void> => {
    // A command that is repeated after a crash may find the last move unfinished.
    for (const pipeline of readers()) {
      const { growth } = await pipeline.znode.read();
      if (growth !== undefined) await pipeline.untilOver(growth.id);
    }
    const movers = new Movers(readers(), partitions, others, begin);
    await grow(movers).finally(() => movers.release());
    await movers.untilMoved();
  };
  // A pipeline that a reprocess has stopped is no reader now, but will be one once the lock is free.
  const mayHaveState = running
    .all()
    .flatMap(({ name, reprocess }) => (reprocess === null ? [] : running.configOf(name)))
    .some((config) => config.topic === topic && config.operators.length > 0);
  await (readers().length === 0 && !mayHaveState ? run() : running.lock.runAfterChecks('growth', run));
}

/** The pipelines that take part in one growth. */
export class Movers implements StateMovers {
  #pipelines: readonly StateGrowth[];
  readonly #to: number;
  readonly #others: OtherProcesses;
  /** Ends what gives way to a growth. */
  readonly #begin: () => Promise<void>;
  readonly #begun = new Map<StateGrowth, OpenGrowth>();
  /** They stop once their running calls have ended, and then move what those have stored. */
  readonly #unawaited = new Set<StateGrowth>();
  #pausedRedrives: PausableWrites | null = null;

  constructor(pipelines: readonly StateGrowth[], to: number, others: OtherProcesses, begin = async () => {}) {
    this.#begin = begin;
    this.#pipelines = pipelines;
    this.#to = to;
    this.#others = others;
  }

  get groups(): readonly string[] {
    return this.#pipelines.map(({ parts }) => parts.config.storedName);
  }

  async check(from: number): Promise<string | null> {
    if (!(await this.#pauseRedrives())) return 'a write of a redrive has not ended: try again';
    for (const pipeline of this.#pipelines) {
      const { config, isReplaying } = pipeline.parts;
      if (isReplaying())
        return `pipeline ${config.name} is being reprocessed, and has not passed the last growth yet: wait for that`;
      if (!(await this.#canAllMove(pipeline))) continue;
      const refusal = await this.#refusalOf(pipeline, { from, to: this.#to });
      if (refusal === null) continue;
      // The entries of another process's growth look misplaced.
      const { growth, moved } = await pipeline.znode.read();
      return growth === undefined && (moved?.to ?? 0) <= from ? refusal : busyText(pipeline);
    }
    return null;
  }

  /** At a broker, they pause with the topic's other writes, in all processes. @returns false if one still writes */
  async #pauseRedrives(): Promise<boolean> {
    const { sink, services } = this.#pipelines[0]?.parts ?? {};
    if (sink === undefined || services === undefined || sink.intake.topic.writes !== null) return true;
    this.#pausedRedrives = sink.intake.topic.redrives;
    void this.#pausedRedrives.pause();
    return await untilWritesEnd(this.#pausedRedrives, services.seams.clock, sink.closing);
  }

  /** Without any state, a topic also grows beside a process that cannot move it. @throws Error with the cause otherwise */
  async #canAllMove(pipeline: StateGrowth): Promise<boolean> {
    try {
      await this.#others.requireOfOthers(pipeline.parts.config.name, MOVING_STATE);
      return true;
    } catch (error) {
      if (await hasEntries(pipeline.parts)) throw error;
      this.#pipelines = this.#pipelines.filter((one) => one !== pipeline);
      return false;
    }
  }

  async #refusalOf({ parts, znode }: StateGrowth, growth: Growth): Promise<string | null> {
    const refusal = await refusalOf(parts, growth, (await znode.read()).leftBehindBy ?? []);
    return refusal && unmovableText(parts, refusal);
  }

  async areEmpty(): Promise<boolean> {
    for (const { parts } of this.#pipelines) if (await hasEntries(parts)) return false;
    return true;
  }

  async goOnWithout(group: string): Promise<boolean> {
    const pipeline = this.#pipelines.find(({ parts }) => parts.config.storedName === group);
    if (pipeline === undefined) return true;
    if (hasClock(pipeline.parts) || (await hasEntries(pipeline.parts))) return false;
    this.#unawaited.add(pipeline);
    return true;
  }

  async stop(from: number): Promise<string | null> {
    await this.#begin();
    for (const pipeline of this.#pipelines) {
      const { sharing, seams } = pipeline.parts.services;
      const id = Math.floor(seams.random() * 2 ** 48).toString(36);
      const growth = { id, from, to: this.#to, stops: from, by: sharing?.neighbours.ownId ?? '' };
      pipeline.ownGrowth = id;
      this.#begun.set(pipeline, growth);
      await pipeline.znode.update((before) => ({ growth: before.growth ?? growth }));
      if ((await pipeline.znode.read()).growth?.id !== id) return busyText(pipeline);
      pipeline.look();
    }
    for (const [pipeline, growth] of this.#begun) {
      const refusal = this.#unawaited.has(pipeline) ? null : await this.#untilStopped(pipeline, growth);
      if (refusal !== null) return refusal;
    }
    return null;
  }

  async #untilStopped(pipeline: StateGrowth, growth: OpenGrowth): Promise<string | null> {
    const { parts, znode } = pipeline;
    const { clock } = parts.services.seams;
    const lateMs = clock.elapsedMs() + STOP_MS;
    for (let left = await znode.running(growth); left.length > 0; left = await znode.running(growth)) {
      if (clock.elapsedMs() > lateMs) {
        if (await this.goOnWithout(parts.config.storedName)) return null;
        return `pipeline ${parts.config.name} has not stopped in partitions ${left.join(', ')}: try again`;
      }
      await clock.wait(LOOK_MS / 5, parts.sink.closing);
    }
    // Its last events came after the check. They may have opened state, or be delayed.
    const mayBeBlocked = placedOperatorsOf(parts).some(({ obstacle }) => obstacle !== null);
    if (mayBeBlocked) return await this.#refusalOf(pipeline, growth);
    const refusal = await refusalOfWaiting(parts, growth);
    return refusal && unmovableText(parts, refusal);
  }

  /** After a failure, we may not know whether the topic has grown. The owner of partition 0 asks, and then moves the state or not. */
  async release(): Promise<void> {
    this.#pausedRedrives?.resume();
    for (const [pipeline, growth] of this.#begun) {
      pipeline.ownGrowth = null;
      await pipeline.znode.updateOpen(growth, () => ({ growth: { ...growth, by: null } })).catch(() => {}); // closed
    }
  }

  async untilMoved(): Promise<void> {
    for (const [pipeline, growth] of this.#begun) {
      if (this.#unawaited.has(pipeline)) continue;
      await pipeline.untilOver(growth.id).catch((cause: unknown) => {
        const what = `the topic has grown, and pipeline ${pipeline.parts.config.name} moves its state when it runs again`;
        throw new Error(what, { cause });
      });
    }
  }
}

function unmovableText({ config }: StateGrowth['parts'], refusal: string): string {
  return `the state of pipeline ${config.name} cannot move, because ${refusal}`;
}

function busyText({ parts }: StateGrowth): string {
  return `pipeline ${parts.config.name} still moves its state for another growth: wait for that`;
}
