/**
 * Takes the steps that a reprocess has left for the time when its pipeline runs again (E531, E532).
 *
 *     for each growth: handle all events before it ─▶ read on
 *     with countLate:  the pipelines before it have finished ─▶ handle all that is stored ─▶ close what is due
 *
 * A step is removed from the pipeline's round once it is done, so a start repeats the open ones. Each process that runs the pipeline takes
 * them, and so none has to notice that another has died.
 */

import { FORWARDED_MS_MAX } from '../../../../core/events/state/key-homes.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { PATIENCE } from '../../../../core/kit/retry.ts';
import { retry } from '../../../kit/retry.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import type { PipelineServices } from '../../running/lifecycle/make-pipeline.ts';
import type { StoredRound } from '../../running/lifecycle/rounds.ts';
import type { RunningPipelines } from '../../running/lifecycle/running-pipelines.ts';
import { catchUp, untilHandled } from '../keys/catch-up.ts';
import type { OtherProcesses } from '../reprocess/other-processes.ts';
import { pausedError, untilClosed } from './closing.ts';

const LOOK_MS = 100;
const RETRIES = { ...PATIENCE, delayMs: 100, maxDelayMs: 1000 };

/** Tries until it succeeds or the process stops, and logs each new cause of a failure. Never rejects. */
export async function untilDone(
  { seams, draining: signal }: PipelineServices,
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

  constructor(running: RunningPipelines, others: OtherProcesses) {
    this.#running = running;
    this.#others = others;
  }

  /** Takes the open steps of all pipelines, until the process stops. Idempotent. */
  start(): void {
    for (const { storedName } of this.#running.config.pipelines) {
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
    while (!services.draining.aborted && this.#openRoundOf(storedName) !== null)
      await untilDone(services, `${this.#nameOf(storedName)}: its reprocess waits`, () => this.#takeNext(storedName));
  }

  async #takeNext(storedName: string): Promise<void> {
    const { rounds, seams, draining: signal } = this.#running.services;
    const [name, open] = [this.#nameOf(storedName), this.#openRoundOf(storedName)];
    if (name === undefined || open === null) return;
    if (this.#running.named(name).reprocess !== null) return await seams.clock.wait(LOOK_MS, signal);
    const { round, growths: [growth] = [], countsLate } = open;
    const options = { others: () => this.#others.settledByOthers(name), signal };
    if (growth !== undefined) {
      const { topic } = this.#running.named(name);
      // After a move, its offsets mean nothing.
      if ((await topic.propagator.bounds?.extent(signal))?.topicId === growth.topicId) {
        await untilHandled(this.#running, name, Object.fromEntries(growth.offsets.entries()), options);
        while (await hasForwarded(this.#running.named(name).intake)) await seams.clock.wait(LOOK_MS, signal);
      }
      await rounds.endStep(storedName, round, ({ growths = [], ...rest }) => {
        const left = growths.filter(({ offsets }) => offsets.length > growth.offsets.length);
        return left.length === 0 ? rest : { ...rest, growths: left };
      });
      this.#running.named(name).intake?.subscription.stopAt(rounds.stopsOf(storedName));
    } else if (countsLate?.after.some((one) => this.#nameOf(one) !== undefined && rounds.countsLate(one))) {
      await seams.clock.wait(LOOK_MS, signal);
    } else {
      const { intake } = this.#running.named(name);
      if (intake !== null || this.#running.mergeOf(name) !== null) await catchUp(this.#running, name, options);
      await untilClosed(this.#running, { pipeline: name, round, toMs: null }, { others: this.#others, signal });
      await rounds.endStep(storedName, round, ({ countsLate: _, ...rest }) => rest);
      seams.log.info(`${name}: it has counted all stored events, and its windows close again`);
    }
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
