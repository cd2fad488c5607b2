/**
 * Takes a sink's operators through a growth of their topic (E580).
 *
 *     the growth is noted ─▶ each owner stops, and says so ─▶ the topic grows ─▶ the state moves ─▶ the note is removed ─▶ all load their tables
 *
 * The owner of partition 0 moves the state of all partitions. Each write proves that its partition has not moved, and each step can be
 * repeated, so the next owner continues after a crash. If the process that has begun the growth ends before the topic has grown, the
 * note is removed with nothing moved.
 */

import type { Growth } from '../../../core/events/operators/growth-plan.ts';
import { FencedError } from '../../../core/events/results/failure.ts';
import { forgetKeyPartitions } from '../../../core/hooks/keyed-operators.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { runtimeClosedError } from '../../kit/runtime-closed.ts';
import { HandlerWatches } from '../../pipelines/base/handler/watches.ts';
import type { GrowthHold } from '../loop/stream-loop.ts';
import type { GrowthParts } from './parts.ts';
import { type OpenGrowth, PlacementZnode } from './placement.ts';
import { SplitWatch } from './split-watch.ts';

export const LOOK_MS = 50;
const AGAIN_MS = 1000;
/** A process that has not added the partitions by then counts as gone. */
const ABANDONED_MS = 60_000;

export class StateGrowth implements GrowthHold {
  readonly parts: GrowthParts;
  readonly znode: PlacementZnode;
  /** The id of the growth whose partitions this process is about to add. */
  ownGrowth: string | null = null;
  holdUp: string | null = null;
  readonly #splits: SplitWatch;
  /** How often it was asked to read the znode, and up to which of those it has. */
  readonly #looks = { asked: 1, done: 0 };
  #wake = (): void => {};
  /** The growth for which it has stopped last, until its tables are loaded again. */
  #stopped: { readonly id: string; readonly sinceMs: number } | null = null;
  #problem: string | null = null;

  constructor(parts: GrowthParts) {
    const { config, services, sink } = parts;
    this.parts = parts;
    this.znode = new PlacementZnode(config.storedName, services.znodes, services.seams, sink.closing);
    this.#splits = new SplitWatch(parts, this.znode);
  }

  /** A partition that has just arrived may be part of a growth. */
  get isHolding(): boolean {
    return this.#stopped !== null || this.#looks.done < this.#looks.asked;
  }

  get stoppedSinceMs(): number | null {
    return this.#stopped?.sinceMs ?? null;
  }

  get splitState(): string | null {
    return this.#splits.split;
  }

  /** Follows the znode until the sink closes. */
  start(): void {
    const { sink, services, writer } = this.parts;
    const { subscription, topic } = sink.intake;
    const watches = new HandlerWatches(services.watch ?? undefined, services.seams);
    const stop = topic.propagator.external && subscription.onAssigned(() => this.look());
    if (services.sharing !== null && services.watch !== null)
      watches.watch(this.znode.path).subscribe(() => this.look());
    const close = (): void => {
      stop?.();
      this.#splits.close();
      watches.close();
      writer.close();
      this.#wake();
    };
    sink.closing.addEventListener('abort', close, { once: true });
    void this.#follow();
  }

  /** The znode or the partitions may have changed. */
  look(): void {
    this.#looks.asked += 1;
    this.#wake();
  }

  /** Resolves once the operators run again. @throws once the sink closes, or the process stops */
  async untilOver(id: string): Promise<void> {
    const { sink, services } = this.parts;
    this.look();
    while (this.isHolding || (await this.znode.read()).growth?.id === id) {
      if (services.draining.aborted) throw runtimeClosedError();
      await services.seams.clock.wait(LOOK_MS, sink.closing);
    }
  }

  /** For a reprocess that has handled all events from before a growth. Each process calls it, and the state moves once. */
  async moveAgain({ from, to }: Growth, round: string): Promise<void> {
    const stops = this.parts.sink.intake.topic.propagator.partitionCount() ?? to;
    const growth = { id: `${round}/${to}`, from, to, round, stops, by: null };
    for (;;) {
      const { moved, growth: open } = await this.znode.read();
      if (moved?.round === round && moved.to >= to) return;
      if (open === undefined)
        await this.znode.update((now) => (now.moved?.id === moved?.id ? { growth: now.growth ?? growth } : {}));
      await this.untilOver((open ?? growth).id);
    }
  }

  async #follow(): Promise<void> {
    const { sink, services } = this.parts;
    while (!sink.closing.aborted) {
      const waitMs = await this.#step().catch((error: unknown) => this.#onFailure(error));
      if (waitMs !== null)
        await services.seams.clock.wait(waitMs, sink.closing).catch(() => {}); // closed
      else if (!this.isHolding && !sink.closing.aborted) await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  #onFailure(error: unknown): number {
    const { sink, services } = this.parts;
    if (sink.closing.aborted || sink.intake.haltIfBug(error) || error instanceof FencedError) return LOOK_MS;
    this.holdUp = `the state of its operators cannot move to the new partitions yet: ${messageOf(error)}`;
    if (this.holdUp !== this.#problem) services.seams.log.warn(this.holdUp);
    this.#problem = this.holdUp;
    return AGAIN_MS;
  }

  /** @returns when to take the next one. Null: once something changes */
  async #step(): Promise<number | null> {
    const { sink, services } = this.parts;
    const { asked } = this.#looks;
    const placement = await this.znode.read();
    sink.closing.throwIfAborted();
    const { growth } = placement;
    if (growth === undefined) {
      this.#splits.follow(placement);
      this.#resume(asked);
      return null;
    }
    if (this.#stopped?.id !== growth.id) this.#stopped = { id: growth.id, sinceMs: services.seams.clock.elapsedMs() };
    const why = `it pauses while the state of its operators moves from ${growth.from} to ${growth.to} partitions`;
    this.holdUp = this.#problem ?? why;
    await this.parts.loop.untilAtRest();
    const running = await this.#reportStop(growth);
    if (running.length > 0) this.holdUp = `${why}: it waits for partitions ${running.join(', ')}`;
    const assignment = sink.intake.subscription.assignments().get(0);
    if (assignment === undefined) return LOOK_MS;
    // Before the count, because a process that is done has added the partitions.
    const isAbandoned = this.#isAbandoned(growth);
    const hasGrown = (await this.#countPartitions()) >= growth.to;
    if (hasGrown && running.length === 0) await this.#move(growth, assignment);
    else if (hasGrown || !isAbandoned) return LOOK_MS;
    else await this.znode.updateOpen(growth, () => ({ growth: undefined }));
    return 0;
  }

  #resume(asked: number): void {
    const { sink, states } = this.parts;
    if (this.#stopped !== null) {
      states.reload();
      forgetKeyPartitions();
    }
    this.#stopped = this.holdUp = this.#problem = null;
    this.#looks.done = asked;
    sink.onChange();
  }

  /** @returns the partitions that have not stopped */
  async #reportStop(growth: OpenGrowth): Promise<readonly number[]> {
    const { subscription } = this.parts.sink.intake;
    const running = await this.znode.running(growth);
    const own = [...subscription.assignments()].filter(([partition]) => running.includes(partition));
    if (own.length === 0) return running;
    const fields = Object.fromEntries(own.map(([partition]) => [partition, { by: 'last', value: growth.id } as const]));
    await this.parts.writer.apply([{ type: 'combine', path: this.znode.stopsPath, fields }], {
      publishes: [],
      settles: [],
      guards: own.map(([partition]) => partition),
      isCurrent: () => own.every(([partition, its]) => subscription.assignments().get(partition) === its),
    });
    return await this.znode.running(growth);
  }

  #isAbandoned({ id, by }: OpenGrowth): boolean {
    const { sharing, seams } = this.parts.services;
    if (id === this.ownGrowth) return false;
    if (by === null || sharing === null || by === sharing.neighbours.ownId) return true;
    const waitedMs = seams.clock.elapsedMs() - (this.#stopped?.sinceMs ?? 0);
    return sharing.neighbours.isRunning?.(by) === false || waitedMs > ABANDONED_MS;
  }

  /** Asks the broker, if there is one. */
  async #countPartitions(): Promise<number> {
    const { propagator } = this.parts.sink.intake.topic;
    return (await propagator.external?.layout?.())?.partitions ?? propagator.partitionCount() ?? 1;
  }

  async #move(growth: OpenGrowth, assignment: number): Promise<void> {
    const { log, clock } = this.parts.services.seams;
    const { id, from, to, round } = growth;
    const { moveState } = await import('./move-state.ts');
    const count = await moveState(this.parts, growth, assignment);
    await this.znode.updateOpen(growth, ({ partitions = 0 }) => ({
      partitions: round === undefined ? to : Math.max(partitions, to),
      growth: undefined,
      moved: { id, from, to, atMs: clock.now(), during: this.parts.round, ...(round !== undefined && { round }) },
    }));
    log.info(
      `${this.parts.config.name}: the state of its operators is in ${to === 1 ? 'one partition' : `${to} partitions`} now (entries moved: ${count})`,
    );
  }
}
