/** Plays what follows a deploy, in a real app: with a backfill, with a reprocess, or with neither. */

import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import type { BackfillReport, Runtime } from 'threadkeeper';
import * as plugin from 'threadkeeper/plugin';
import { definePipeline, type PipelineDefinition } from 'threadkeeper/streams';
import type { Events } from '../../release/oracle/plan.ts';
import { KEYS, START_MS } from '../../release/oracle/random-events.ts';
import { addSteps, type Step } from '../../release/oracle/steps.ts';
import { type Change, meets } from './changes.ts';

/** A backfill that has read for less than 100 ms takes itself for up to date, and moves its time. Late events would then not count. */
const HELD_MS = 110;
/** A history may outlast its key's latest value, so no list has all. These are the frequent keys, also after a `keyBy`. */
const HISTORY_KEYS = [...KEYS, 'ada/0', 'bob/1'];

/** The JSON of each key's value and of each window, by its table and its place there. */
export type Values = ReadonlyMap<string, ReadonlyMap<string, string>>;

export interface Sight {
  readonly values: Values;
  /** Sorted. Each begins with the type that names its step. */
  readonly outputs: readonly string[];
}

export interface Filled {
  /** Or the refusal. */
  readonly report: BackfillReport | string;
  /** What a reader has seen, from the last live event to the end of the backfill. */
  readonly polls: readonly Values[];
}

export class Story {
  readonly change: Change;
  /** The next call of a `mapAsync` waits for it. */
  #hold: (() => Promise<void>) | null = null;

  constructor(change: Change) {
    this.change = change;
  }

  /** A `mapAsync` follows each `from`, so that live events can come in the middle of a backfill. */
  definitionOf(steps: readonly Step[]): PipelineDefinition {
    const { name, unitMs, size } = this.change;
    const pass = async (value: unknown) => {
      const hold = this.#hold;
      this.#hold = null;
      await hold?.();
      return value;
    };
    const held = steps.map(
      (step): Step => (step.on === null ? { on: null, calls: [...step.calls, ['mapAsync', pass]] } : step),
    );
    return definePipeline(name, (from) => addSteps(from, held, { plugin }, { unitMs, size, isBroken: false }));
  }

  /** Where partitions meet, it takes a pause, so that their order does not depend on timing. */
  async feed(app: Runtime, events: Events): Promise<void> {
    const { name } = this.change;
    if (meets(this.change)) await app.pause(name);
    for (const [topic, list] of Object.entries(events)) if (list.length > 0) await app.publish(topic, list);
    if (meets(this.change)) await app.resume(name);
    await app.catchUp(name);
  }

  async backfill(app: Runtime): Promise<Filled> {
    const { target, events } = this.change;
    let [isOver, goOn] = [false, (): void => {}];
    const held = new Promise<void>((onHeld) => {
      this.#hold = () => new Promise((resolve) => ([goOn] = [resolve, onHeld()]));
    });
    const isRefusal = (error: unknown) => error instanceof RangeError && error.message.includes('cannot be backfilled');
    const outcome = app
      .backfill(target)
      .catch((error: Error) => (isRefusal(error) ? error.message : Promise.reject(error)))
      .finally(() => (isOver = true));
    await Promise.race([held, outcome]);
    this.#hold = null;
    await Promise.all([this.feed(app, events.meanwhile), pause(HELD_MS)]);
    const polls = [await this.#values(app)];
    for (goOn(); !isOver; await nextTurn()) polls.push(await this.#values(app));
    return { report: await outcome, polls };
  }

  async reprocess(app: Runtime): Promise<void> {
    const { name, events } = this.change;
    await this.feed(app, events.meanwhile);
    await app.reprocess(name, { countLate: true });
    await app.catchUp(name);
  }

  /** Looks now, after more events, and at the end of all windows. Only the later two show the state of the steps. */
  async finish(app: Runtime): Promise<readonly Sight[]> {
    const { name, events, unitMs } = this.change;
    const sights = [await this.#look(app)];
    await this.feed(app, events.afterSwitch);
    sights.push(await this.#look(app));
    await app.advanceTime(name, START_MS + 60 * unitMs);
    await app.catchUp(name);
    return [...sights, await this.#look(app)];
  }

  async #look(app: Runtime): Promise<Sight> {
    const { name } = this.change;
    const outputs: string[] = [];
    const { propagator } = app.pipelines.services.topics.named(`${name}-out`);
    for await (const events of propagator.scan(new AbortController().signal))
      outputs.push(...events.map(({ type, partitionkey, data }) => `${type} ${JSON.stringify([partitionkey, data])}`));
    return { values: await this.#values(app), outputs: outputs.sort() };
  }

  async #values(app: Runtime): Promise<Values> {
    const tables = new Map<string, Map<string, string>>();
    for (const { name, hasHistory } of this.change.tables) {
      const values = new Map<string, string>();
      for await (const { key, state } of app.states(name)) values.set(key, JSON.stringify(state));
      // A backfill stores no mark of a deletion.
      for (const key of hasHistory ? HISTORY_KEYS : [])
        for await (const entry of app.entries(name, key))
          if (entry.name !== 'deleted') values.set(`${key} ${entry.name}`, JSON.stringify(entry.value));
      tables.set(name, values);
    }
    return tables;
  }
}
