/** The selections of `states$` share their reads, and each still gets what a comparison of its own would find. */

import type { Subscription } from 'rxjs';
import type { KeyStore } from '../../../../../../core/events/state/key-store.ts';
import type { StatesItem } from '../../../../../../core/events/state/state-updates.ts';
import { defineHandler } from '../../../../../../core/hooks/define.ts';
import type { Runtime } from '../../../../../../runtime/app/index.ts';
import type { Comparison, KeyStates } from '../../../../../../runtime/pipelines/base/state/key-states.ts';
import { itemOf, type StatesSelection } from '../../../../../../runtime/pipelines/base/state/selected-states.ts';
import { Prng } from '../../../../../simulation/prng.ts';
import { start } from '../../../../../support/start-runtime.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/base/state/selected-states');

interface Change {
  readonly state: number | null;
  readonly labels: Record<string, string> | null;
}

const BROKEN = -1;
let runtime: Runtime;
let states: KeyStates;
let shows = 0;

const use = defineHandler({
  name: 'sets',
  state: true,
  labels: true,
  view: {
    show(state) {
      shows += 1;
      if (state === BROKEN) throw new Error('the view is broken');
      return state;
    },
    store: (state) => ({ state }),
  },
  create: () => ({ handle: ({ data }) => data as Change }),
});

t.before.each(async () => {
  const pipelines = [{ name: 'p', topic: 'in', propagator: 'log', handler: { use, threads: 0 } }];
  runtime = await start({ config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1 }, pipelines }, log() {} });
  states = runtime.pipelines.keys.statesOf('p');
  // The first record loads the store.
  await change([['first', { state: 1, labels: null }]]);
});
t.after.each(() => runtime.close());

async function change(changes: readonly (readonly [key: string, change: Change])[]): Promise<void> {
  await runtime.publish(
    'in',
    changes.map(([partitionkey, data]) => ({ type: 'set', partitionkey, data })),
  );
  await runtime.catchUp('p');
}

function follow(selection: StatesSelection, items: unknown[]): Subscription {
  const changes = states.selected$(selection, { afterLoad: { type: 'listing' }, onPosition() {} });
  return changes.subscribe({ next: (item) => items.push(item), error: (error) => items.push(String(error)) });
}

/** It asks the index of labels, as a listing does. */
function plainComparison({ prefix, where }: StatesSelection): Comparison<StatesItem> {
  const jsonIn = (records: KeyStore, key: string): string | undefined => {
    const isSelected = key.startsWith(prefix) && records.filter(where).matches(key);
    return isSelected ? JSON.stringify(states.stateIn(records, key)) : undefined;
  };
  return (before, key) => {
    const earlier = jsonIn(before, key);
    return (after) =>
      jsonIn(after, key) === earlier ? [] : [itemOf(key, { json: jsonIn(after, key), isPartial: false })];
  };
}

t('selections that come and go get the same items, in the same order, as with a comparison for each', async () => {
  const prng = new Prng(1);
  const some = <Value>(values: readonly Value[]) =>
    Object.fromEntries(
      ['color', 'toString', '__proto__'].flatMap((name) => (prng.chance(0.4) ? [[name, prng.pick(values)]] : [])),
    );
  const pairs: { shared: unknown[]; plain: unknown[]; subscription: Subscription }[] = [];
  for (let round = 0; round < 30; round++) {
    const selection = { prefix: prng.pick(['', '', 'a', 'b1']), where: some<string | true>(['x', 'y', '', true]) };
    const [shared, plain]: [unknown[], unknown[]] = [[], []];
    const subscription = follow(selection, shared);
    subscription.add(states.commits$(plainComparison(selection)).subscribe((item) => plain.push(item)));
    pairs.push({ shared, plain, subscription });
    const changeOf = (): Change => ({ state: prng.pick([null, 1, 2]), labels: some(['x', 'y', '']) });
    await change(Array.from({ length: 20 }, () => [prng.pick(['a', 'b']) + prng.below(12), changeOf()]));
    if (prng.chance(0.3)) prng.pick(pairs).subscription.unsubscribe();
  }
  for (const { shared, plain } of pairs) assert.equal(shared, plain);
  assert.ok(pairs.flatMap(({ shared }) => shared).length > 300);
});

t('a change is read once before and once after, for any number of selections, and each gets its own copy', async () => {
  const items: unknown[] = [];
  const key = 'k'.repeat(300);
  await change([[key, { state: 1, labels: { color: 'x' } }]]);
  for (let length = 1; length <= 300; length++) follow({ prefix: key.slice(0, length), where: { color: 'x' } }, items);
  shows = 0;
  await change([[key, { state: 2, labels: { color: 'x' } }]]);
  assert.equal([shows, new Set(items).size], [2, 300]);
});

t('a view that throws fails only the selections that have the key', async () => {
  const [red, blue]: [unknown[], unknown[]] = [[], []];
  follow({ prefix: '', where: { color: 'red' } }, red);
  follow({ prefix: '', where: { color: 'blue' } }, blue);
  await change([['a', { state: BROKEN, labels: { color: 'red' } }]]);
  await change([['b', { state: 1, labels: { color: 'blue' } }]]);
  assert.equal([red, blue], [['Error: the view is broken'], [itemOf('b', { json: '1', isPartial: false })]]);
});

t.run();
