/**
 * Takes the steps that a reprocess has left for the time when its pipeline runs again (E531, E532).
 *
 *     for each growth: handle all events before it ─▶ move the state of operators ─▶ read on
 *     with countLate:  the pipelines before it have finished ─▶ handle all that is stored ─▶ close what is due
 *
 * A step is removed from the pipeline's round once it is done, so a start repeats the open ones. Each process that runs the pipeline takes
 * them, and so none has to notice that another has died.
 */

import type { InputPosition } from '../../../../core/events/groups/merge-position.ts';
import { FORWARDED_MS_MAX } from '../../../../core/events/state/key-homes.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { PATIENCE } from '../../../../core/kit/retry.ts';
import { retry } from '../../../kit/retry.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import type { StoredRound } from '../../lifecycle/rounds.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import type { BaseServices } from '../../lifecycle/services.ts';
import { untilHandled } from '../keys/catch-up.ts';
import { MOVING_STATE, type OtherProcesses } from '../reprocess/other-processes.ts';
import { pausedError, untilClosed } from './closing.ts';
import { untilAllIsHandled } from './stored-events.ts';

const LOOK_MS = 100;
const RETRIES = { ...PATIENCE, delayMs: 100, maxDelayMs: 1000 };

/** Tries until it succeeds or the process stops, and logs each new cause of a failure. Never rejects. */
export async function untilDone(
  { seams, draining: signal }: BaseServices,
  what: string,
  attempt: () => Promise<void>,
): Promise<void> {
  let logged = '';
  const onFailure = (error: unknown): void => {
    if (messageOf(error) !== logged) seams.log.warn(`${what}: ${messageOf(error)}`);
    logged = messageOf(error);
  };
  await retry(attempt, { time: seams, signal, policy: RETRIES, passes: () => true, onFailure }).catch(() => {}); // the next start continues
}

export class RoundSteps {
  readonly #running: RunningPipelines;
  readonly #others: OtherProcesses;
  /** By stored name: those whose steps are being taken. */
  readonly #busy = new Set<string>();
  /** By stored name: the last step that has begun. */
  readonly #steps = new Map<string, { readonly round: string; readonly end: (reason: unknown) => void }>();

  constructor(running: RunningPipelines, others: OtherProcesses) {
    this.#running = running;
    this.#others = others;
  }

  /** Takes the open steps of all pipelines, until the process stops. Idempotent. */
  start(): void {
    for (const { storedName } of this.#running.config.pipelines) {
      const step = this.#steps.get(storedName);
      // It could wait for ever for events that the new round does not read yet.
      if (step?.round !== this.#running.services.rounds.of(storedName)) step?.end(new Error('a new round has begun'));
      if (this.#busy.has(storedName) || this.#openRoundOf(storedName) === null) continue;
      this.#busy.add(storedName);
      void this.#takeAll(storedName).finally(() => this.#busy.delete(storedName));
    }
  }

  /** Resolves once the pipeline has counted its late events. @throws RangeError if a pause is in the way */
  async untilCounted(pipeline: string, signal?: AbortSignal): Promise<void> {
    const { services, ended } = this.#running;
    const open = () => services.rounds.stored.get(this.#running.configOf(pipeline).storedName)?.countsLate;
    for (let step = open(); step !== undefined; step = open()) {
      const before = step.after
        .filter((one) => services.rounds.countsLate(one))
        .flatMap((one) => this.#nameOf(one) ?? []);
      const paused = [...before, pipeline].find((name) => this.#running.named(name).state === 'paused');
      if (paused !== undefined) throw pausedError(paused);
      signal?.throwIfAborted();
      await services.seams.clock.wait(LOOK_MS, ended.signal);
    }
  }

  async #takeAll(storedName: string): Promise<void> {
    const { services } = this.#running;
    while (!services.draining.aborted && this.#openRoundOf(storedName) !== null) {
      await untilDone(services, `${this.#nameOf(storedName)}: its reprocess waits`, () => this.#takeNext(storedName));
      this.#applyStops(storedName);
    }
  }

  async #takeNext(storedName: string): Promise<void> {
    const { rounds, seams, draining } = this.#running.services;
    const [name, open] = [this.#nameOf(storedName), this.#openRoundOf(storedName)];
    if (name === undefined || open === null) return;
    const { round, growths: [growth] = [], countsLate } = open;
    const isNext = !countsLate?.after.some((one) => this.#nameOf(one) !== undefined && rounds.countsLate(one));
    if (this.#running.named(name).reprocess !== null || (growth === undefined && !isNext))
      return await seams.clock.wait(LOOK_MS, draining);
    this.#applyStops(storedName);
    await withAnySignal([draining], async (signal, end) => {
      this.#steps.set(storedName, { round, end });
      await (growth === undefined
        ? this.#countLate(name, round, signal)
        : this.#passGrowth(name, round, growth, signal)
      ).catch((error: unknown) => {
        if (rounds.of(storedName) === round) throw error;
      });
    });
  }

  async #passGrowth(name: string, round: string, growth: InputPosition, signal: AbortSignal): Promise<void> {
    const { rounds, seams } = this.#running.services;
    const { storedName } = this.#running.configOf(name);
    const others = this.#others.reachedByOthers.bind(this.#others);
    // After a move, its offsets mean nothing.
    if ((await this.#running.named(name).topic.propagator.bounds?.extent(signal))?.topicId === growth.topicId) {
      await untilHandled(this.#running, name, Object.fromEntries(growth.offsets.entries()), {
        reach: 'settled',
        others,
        signal,
      });
      while (await hasForwarded(this.#running.named(name).intake)) await seams.clock.wait(LOOK_MS, signal);
    }
    await this.#moveState(name, round, growth.offsets.length);
    await rounds.endStep(storedName, round, ({ growths = [], ...rest }) => {
      const left = growths.filter(({ offsets }) => offsets.length > growth.offsets.length);
      return left.length === 0 ? rest : { ...rest, growths: left };
    });
  }

  /** @param from  the number of partitions before the growth */
  async #moveState(name: string, round: string, from: number): Promise<void> {
    const { stages, topic } = this.#running.named(name);
    if (stages.sink === null) throw new Error('a reload is replacing it');
    const { growth } = stages.sink;
    if (growth === null) return;
    const { growths = [] } = this.#running.services.rounds.stored.get(growth.parts.config.storedName) ?? {};
    const to =
      growths.find(({ offsets }) => offsets.length > from)?.offsets.length ?? topic.propagator.partitionCount();
    // A growth that has failed is recorded too.
    if (to === null || to <= from) return;
    await this.#others.requireOfOthers(name, MOVING_STATE);
    await growth.moveAgain({ from, to }, round);
  }

  async #countLate(name: string, round: string, signal: AbortSignal): Promise<void> {
    const { rounds, seams } = this.#running.services;
    const { storedName } = this.#running.configOf(name);
    const options = { others: this.#others, signal };
    await untilAllIsHandled(this.#running, name, options);
    await untilClosed(this.#running, { pipeline: name, round, toMs: null }, options);
    await rounds.endStep(storedName, round, ({ countsLate: _, ...rest }) => rest);
    seams.log.info(`${name}: its reprocess has counted all stored events`);
  }

  /** The round may also have changed by a read of its znode, after another process has ended a step. */
  #applyStops(storedName: string): void {
    const { intake } = this.#running.byName.get(this.#nameOf(storedName) ?? '') ?? {};
    intake?.subscription.stopAt(this.#running.services.rounds.stopsOf(storedName));
  }

  #openRoundOf(storedName: string): StoredRound | null {
    const stored = this.#running.services.rounds.stored.get(storedName);
    if (stored === undefined || this.#nameOf(storedName) === undefined) return null;
    return stored.growths === undefined && stored.countsLate === undefined ? null : stored;
  }

  /** Undefined once a reload has removed it. */
  #nameOf(storedName: string): string | undefined {
    return this.#running.config.pipelines.find((one) => one.storedName === storedName)?.name;
  }
}

/** Beside other processes, an event's offset is settled once it waits at its key's home (E352). */
async function hasForwarded(intake: Intake | null): Promise<boolean> {
  if (intake?.store.isShared !== true) return false;
  const { store } = intake;
  await store.mirror.catchUp('takeover');
  const firstIn = (partition: string) =>
    store.mirror.read((all) => all.due('delayed', Number(partition), { limit: 1 }));
  const firsts = await store.query(() => Object.keys(store.mirror.counts.partitions).flatMap(firstIn));
  return firsts.some(({ dueMs }) => dueMs < FORWARDED_MS_MAX);
}
