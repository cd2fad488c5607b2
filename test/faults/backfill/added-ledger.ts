/** The tables of ledger.ts, as a deploy adds them to an older one, or changes their windows. */

import { definePipeline } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { KeptRecords } from '../../../runtime/pipelines/keys/kept-records.ts';
import { OperatorRunner } from '../../../runtime/streams/operators/operator-runner.ts';
import { add, numbers, SUM, TEN_SECONDS } from '../../scenario/streams/support.ts';
import { start } from '../../support/start-runtime.ts';
import { unchecked } from '../../support/unchecked.ts';

export type Earlier = 'old tables' | 'larger windows';

export function openWith(version: Earlier | 'added tables', dataDir: string): Promise<Runtime> {
  const definition = definePipeline('p', (from) => {
    const values = from(numbers);
    values.scan(add, 0, { name: 'old-sum' }).keep({ name: 'old' });
    if (version === 'old tables') return;
    values.scan(add, 0, { name: 'sum' }).keep({ name: 'totals' });
    const windows = values
      .window(version === 'larger windows' ? { tumbling: { sizeMs: 20_000 } } : TEN_SECONDS)
      .aggregate(SUM);
    windows.map(({ sum }) => sum).keep({ name: 'sums', historyMs: 1e9 });
  });
  const ensemble = { replicas: 1, clientPort: null, dataDir };
  const config = { ensemble, propagator: 'log', topics: { numbers: { partitions: 2 } }, pipelines: [definition] };
  return start({ config: unchecked(config), log: () => {} });
}

/** Calls the listener before each commit of a backfill, counted from 1. @returns a function that ends that */
export function onEachCommit(listener: (step: number) => void): () => void {
  let steps = 0;
  const watch = (target: object, method: string): (() => void) => {
    const original = Reflect.get(target, method);
    Reflect.set(target, method, function (this: unknown, ...args: unknown[]) {
      listener(++steps);
      return original.apply(this, args);
    });
    return () => Reflect.set(target, method, original);
  };
  const stops = [watch(OperatorRunner.prototype, 'edit'), watch(KeptRecords.prototype, 'replace')];
  return () => {
    for (const stop of stops) stop();
  };
}
