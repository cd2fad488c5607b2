/** A small definition whose deploy changes a factor, and what its tables must hold. */

import { definePipeline } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { OperatorRunner } from '../../../runtime/streams/operators/operator-runner.ts';
import { add, at, numbers, SUM, TEN_SECONDS } from '../../scenario/streams/support.ts';
import { start } from '../../support/start-runtime.ts';
import { assert } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';

/** They reach both partitions. */
export const KEYS = ['ada', 'bob', 'cy', 'dan'];
/** Two windows are final, and the third is open. */
const SECONDS = [1, 2, 11, 21];

/** Changing it stands for a deploy. */
export const code = { factor: 1 };

const definition = definePipeline('p', (from) => {
  const values = from(numbers).map((value) => code.factor * value);
  values.scan(add, 0).keep({ name: 'totals' });
  values
    .window(TEN_SECONDS)
    .aggregate(SUM)
    .map(({ sum }) => sum)
    .keep({ name: 'sums', historyMs: 1e9 });
});

export function open(dataDir: string, log: (level: string, text: string) => void = () => {}): Promise<Runtime> {
  const ensemble = { replicas: 1, clientPort: null, dataDir };
  const config = { ensemble, propagator: 'log', topics: { numbers: { partitions: 2 } }, pipelines: [definition] };
  return start({ config: unchecked(config), log });
}

/** Each event has the value 1. */
export async function feed(app: Runtime, keys: readonly string[], seconds = SECONDS): Promise<void> {
  await app.publish(
    numbers,
    seconds.flatMap((second) => keys.map((key) => at(second, key, 1))),
  );
  await app.catchUp('p');
}

/** Its total, its latest window, and its history. */
export async function rowOf(app: Runtime, key: string): Promise<readonly unknown[]> {
  const history = await app.historyOf('p/sums', key);
  return [await app.stateOf('p/totals', key), await app.stateOf('p/sums', key), ...history];
}

export function rowWith(factor: number): readonly number[] {
  return [4, 1, 2, 1].map((count) => count * factor);
}

/** @returns the factors that the values have now */
export async function checkFactors(app: Runtime, allowed: readonly number[]): Promise<ReadonlySet<number>> {
  const found = new Set<number>();
  for (const key of KEYS) {
    const row = await rowOf(app, key);
    const factors = rowWith(1).map((count, at) => Number(row[at]) / count);
    assert.ok(row.length === 4 && factors.every((one) => allowed.includes(one)), `${key} has ${row}, with ${allowed}`);
    for (const factor of factors) found.add(factor);
  }
  return found;
}

/** Backfills, and calls the listener before this commit of the switch, counted from 1. It does not if the switch has fewer. */
export async function backfillWith(app: Runtime, step: number, onStep: () => void): Promise<void> {
  const { mirror } = app.pipelines.keys.statesOf('p').store;
  let steps = 0;
  const watch = (target: object, method: string): (() => void) => {
    const original = Reflect.get(target, method);
    Reflect.set(target, method, function (this: unknown, ...args: unknown[]) {
      if (++steps === step) onStep();
      return original.apply(this, args);
    });
    return () => Reflect.set(target, method, original);
  };
  const stops = [watch(OperatorRunner.prototype, 'edit'), watch(mirror, 'commit')];
  try {
    await app.backfill('p');
  } finally {
    for (const stop of stops) stop();
  }
}
