/** Plays what follows a deploy, in a real app: with a backfill, with a reprocess, or with neither. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BackfillReport, Runtime } from 'threadkeeper';
import type { EventInit } from 'threadkeeper/plugin';
import * as plugin from 'threadkeeper/plugin';
import { definePipeline, type PipelineDefinition } from 'threadkeeper/streams';
import type { Setting } from '../../release/oracle/functions.ts';
import type { Events } from '../../release/oracle/plan.ts';
import { KEYS, START_MS } from '../../release/oracle/random-events.ts';
import { addSteps, type Step } from '../../release/oracle/steps.ts';
import { assert } from '../../support/suite.ts';
import { advancesFirst, type Change, meets, newestMsOf } from './changes.ts';

const FAILED = 'or set skipFailed (--skip-failed)';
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
  /** Whether a failure has ended it, before its repeat with `skipFailed`. */
  readonly hasFailed: boolean;
  /** What a reader has seen, from the last live event until after the backfill. */
  readonly polls: readonly Values[];
}

export class Story {
  readonly change: Change;
  readonly #setting: Setting;
  /** The next call of a `mapAsync` waits for it. */
  #hold: (() => Promise<void>) | null = null;

  constructor(change: Change) {
    this.change = change;
    this.#setting = { unitMs: change.unitMs, size: change.size, isBroken: false };
  }

  /** A `mapAsync` follows each `from`, so that live events can come in the middle of a backfill. */
  definitionOf(steps: readonly Step[]): PipelineDefinition {
    this.#setting.isBroken = false;
    const pass = async (value: unknown) => {
      const hold = this.#hold;
      this.#hold = null;
      await hold?.();
      return value;
    };
    const held = steps.map(
      (step): Step => (step.on === null ? { on: null, calls: [...step.calls, ['mapAsync', pass]] } : step),
    );
    return definePipeline(this.change.name, (from) => addSteps(from, held, { plugin }, this.#setting));
  }

  /** Functions may fail from here on. A reprocess drops expired events, so its copy has none. */
  async followDeploy(app: Runtime, { mayExpire }: { readonly mayExpire: boolean }): Promise<void> {
    const { twist, events } = this.change;
    const expired = (event: EventInit, at: number) =>
      mayExpire && twist === 'expired events' && at % 2 === 0 ? { ...event, expiresat: '2001-01-01T00:00:00Z' } : event;
    const lists = Object.entries(events.afterDeploy).map(([topic, list]) => [topic, list.map(expired)]);
    this.#setting.isBroken = twist === 'failures';
    await this.feed(app, Object.fromEntries(lists));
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
    let goOn = (): void => {};
    const held = new Promise<void>((onHeld) => {
      this.#hold = () => new Promise((resolve) => ([goOn] = [resolve, onHeld()]));
    });
    const first = this.#call(app, false);
    await Promise.race([held, first]);
    this.#hold = null;
    await this.feed(app, this.change.events.meanwhile);
    const before = await this.#values(app);
    goOn();
    const polls = [before, ...(await this.#pollDuring(app, first))];
    if ((await first) !== FAILED) return { report: await first, hasFailed: false, polls };
    assert.equal(polls.at(-1), before, 'a failure changes nothing');
    const second = this.#call(app, true);
    polls.push(...(await this.#pollDuring(app, second)));
    return { report: await second, hasFailed: true, polls };
  }

  #call(app: Runtime, skipFailed: boolean): Promise<Filled['report']> {
    const { target, fromMs } = this.change;
    const from = fromMs === null ? undefined : { timeMs: fromMs };
    return app.backfill(target, { from, skipFailed }).catch((error: Error) => {
      if (!skipFailed && error.message.endsWith(FAILED)) return FAILED;
      if (error instanceof RangeError && error.message.includes('cannot be backfilled')) return error.message;
      throw error;
    });
  }

  /** The last poll begins after the call. */
  async #pollDuring(app: Runtime, call: Promise<unknown>): Promise<readonly Values[]> {
    let isOver = false;
    void Promise.allSettled([call]).then(() => (isOver = true));
    const polls: Values[] = [];
    for (; !isOver; await nextTurn()) polls.push(await this.#values(app));
    return [...polls, await this.#values(app)];
  }

  async reprocess(app: Runtime): Promise<void> {
    const { name, events } = this.change;
    await this.feed(app, events.meanwhile);
    await app.reprocess(name, { countLate: true });
    await app.catchUp(name);
  }

  /** Looks now, after more events, and at the end of all windows. Only the later two show the state of the steps. */
  async finish(app: Runtime): Promise<readonly Sight[]> {
    const { events, unitMs } = this.change;
    if (advancesFirst(this.change)) await this.#advance(app, newestMsOf(this.change));
    const sights = [await this.#look(app)];
    await this.feed(app, events.afterSwitch);
    sights.push(await this.#look(app));
    await this.#advance(app, START_MS + 60 * unitMs);
    return [...sights, await this.#look(app)];
  }

  async #advance(app: Runtime, timeMs: number): Promise<void> {
    await app.advanceTime(this.change.name, timeMs);
    await app.catchUp(this.change.name);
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
