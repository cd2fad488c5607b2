/** An event that only reads a large value does not walk it, and an undo still takes back just what has failed (E32). */

import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import type { StateStore } from '../../core/events/operators/state-table.ts';
import { defineOperator } from '../../core/hooks/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/large-values');

interface List {
  readonly first: { cents: number };
  readonly second: { cents: number };
  readonly rest: readonly number[];
}

let runtime: Runtime;
let seen: unknown[];
let walks = 0;
/** Each needs its own name. */
let operatorCount = 0;
t.after.each(() => runtime.close());

const newList = (): List => ({ first: { cents: 1 }, second: { cents: 1 }, rest: Array(1000).fill(0) });
const reads = (count: number): string[] => Array(count).fill('read');

function operatorOf(act: (event: CloudEvent, state: StateStore) => unknown, stateless = false) {
  const apply = (event: CloudEvent, { state }: { state: StateStore }) => [
    { event: { ...event, data: act(event, state) }, topic: null },
  ];
  return { use: defineOperator({ name: `own-${++operatorCount}`, stateless, create: () => ({ apply }) }) };
}

async function begin(operators: readonly object[]): Promise<void> {
  seen = [];
  const pipelines = [{ name: 'p', topic: 'in', operators, handler: ({ data }: CloudEvent) => void seen.push(data) }];
  const config = { ensemble: { replicas: 1, clientPort: 0, inMemory: true }, propagator: 'log', pipelines };
  runtime = await start({ config: unchecked(config), log() {} });
}

/** Each argument is a batch, with the types of its events. */
async function send(...batches: readonly (string | readonly string[])[]): Promise<void> {
  for (const batch of batches) {
    const eventOf = (type: string) => ({ type, partitionkey: 'k', data: type === 'row' ? newList() : {} });
    await runtime.publish('in', [batch].flat().map(eventOf));
    await runtime.catchUp('p');
  }
}

function listIn(state: StateStore, make = newList): List {
  if (state.get('list') === undefined) state.put('list', make());
  return state.get('list') as List;
}

/** Each snapshot, comparison and copy of it counts as a walk. */
function watched<Value extends object>(value: Value): Value {
  return Object.defineProperty(value, 'probe', { enumerable: true, get: () => void walks++ });
}

t('live events that read a large entry, and store a part of it, neither walk it each time nor run twice', async () => {
  let calls = 0;
  await begin([
    operatorOf((_, state) => {
      calls += 1;
      const { first } = listIn(state, () => watched(newList()));
      state.put('last', { calls, first });
      return first.cents;
    }),
  ]);
  await send(...reads(10));
  walks = 0;
  await send(...reads(30));
  assert.equal({ walks, calls, outputs: seen.length }, { walks: 0, calls: 40, outputs: 40 });
});

const mediumList = (): List => ({ ...newList(), rest: Array(100).fill(0) });

t('a backlog that reads an entry of medium size walks it once for each event', async () => {
  await begin([operatorOf((_, state) => listIn(state, () => watched(mediumList())).first.cents)]);
  await send('read');
  walks = 0;
  await send(reads(100));
  assert.ok(walks < 120, `${walks} walks`);
});

/** What it does depends on the words in the event's type. */
function edit({ type }: CloudEvent, state: StateStore, make = newList): string {
  const list = listIn(state, make);
  if (type.includes('first')) list.first.cents += 1;
  if (type.includes('second')) list.second.cents += 1;
  if (type.includes('put')) state.put('list', list);
  if (type.includes('part')) state.put('part', list.first);
  if (type.includes('throw')) throw new Error('no price for this one');
  return `${list.first.cents} ${list.second.cents}`;
}

const editor = operatorOf(edit);

t('an undo in a backlog takes back only its own change of an entry of medium size', async () => {
  await begin([operatorOf((event, state) => edit(event, state, mediumList))]);
  await send('read', ['read', 'read', 'first', 'read', 'first second throw', 'read']);
  assert.equal(seen.slice(-2), ['2 1', '2 1']);
});

t('a bad event after a change does not make its whole batch walk a large entry', async () => {
  await begin([operatorOf((event, state) => edit(event, state, () => watched(newList())))]);
  await send(...reads(3));
  walks = 0;
  await send(['first put', ...reads(100), 'throw'], 'read');
  assert.is(seen.at(-1), '2 1');
  assert.ok(walks < 50, `${walks} walks`);
});

const UNDOS: Record<string, readonly [change: string, failing: string | string[], expected: string]> = {
  'a change before a throw leaves no trace': ['read', 'first throw', '1 1'],
  'a change before a throw leaves no trace in a backlog': ['read', ['read', 'first throw', 'read'], '1 1'],
  'a change that was put outlasts an undo': ['first put', 'first throw', '2 1'],
  'a part that was put under another name outlasts an undo': ['first part', 'first throw', '2 1'],
  'a change that was never put outlasts the failure of a reader': ['first', 'throw', '2 1'],
  'a change that was never put outlasts the undo of another': ['first', 'second throw', '2 1'],
  'a change that was never put outlasts the undo of a batch': ['first', ['read', 'second throw'], '2 1'],
};

for (const [name, [change, failing, expected]] of Object.entries(UNDOS)) {
  t(`after many reads, ${name}`, async () => {
    await begin([editor]);
    await send(...reads(4), change, failing, 'read');
    assert.is(seen.at(-1), expected);
  });
}

t('an operator that never puts its changes loses none of them to an undo', async () => {
  await begin([editor]);
  await send(...Array(4).fill('first'), 'first throw', 'read');
  assert.is(seen.at(-1), '5 1');
});

const LOOKUP = { use: 'lookup', options: { table: { part: 'type', is: 'row' } } };
const PASS = operatorOf(({ data }) => data, true);
const rowOf = ({ data }: CloudEvent): List => (data as { row: List }).row;

t('a large row passes between operators with one copy in all', async () => {
  const rows: List[] = [];
  await begin([LOOKUP, PASS, operatorOf((event) => rows.push(rowOf(event)), true)]);
  await send('row', reads(50), reads(50));
  assert.equal({ calls: rows.length, objects: new Set(rows).size }, { calls: 100, objects: 2 });
});

t('an operator that changes each passed row gets copies, and runs once for each event', async () => {
  let calls = 0;
  const raise = (event: CloudEvent) => [++calls, ++rowOf(event).first.cents];
  await begin([LOOKUP, PASS, operatorOf(raise, true)]);
  await send('row', reads(3));
  assert.equal(
    seen,
    [1, 2, 3].map((call) => [call, 2]),
  );
});

t('a rare change of a passed row reaches no other event', async () => {
  const raise = (event: CloudEvent) => (rowOf(event).first.cents += Number(event.type === 'raise'));
  await begin([LOOKUP, PASS, operatorOf(raise, true)]);
  await send('row', reads(2), ['read', 'raise', 'read'], 'read');
  assert.equal(seen, [1, 1, 1, 2, 1, 1]);
});

t('a rare change of the stored row by the first operator stays', async () => {
  const raise = (event: CloudEvent) =>
    event.type === 'raise' ? { row: { first: { cents: ++rowOf(event).first.cents } } } : event.data;
  await begin([LOOKUP, operatorOf(raise, true), operatorOf((event) => rowOf(event).first.cents, true)]);
  await send('row', ...reads(3), 'raise', 'read');
  assert.equal(seen, [1, 1, 1, 2, 2]);
});

const FILTER = { use: 'filter', options: { where: { part: 'type', is: 'read' } } };
const windowOf = (value: object) => ({ use: 'window', options: { tumbling: { sizeMs: 1e9 }, aggregates: { value } } });
const READERS = {
  map: [
    FILTER,
    { use: 'dedupe', options: { withinMs: 1000 } },
    { use: 'map', options: { data: { first: 'data.first' } } },
  ],
  window: [windowOf({ by: 'sum', of: 'data.first.cents' })],
};

for (const [name, readers] of Object.entries(READERS)) {
  t(`a stored value is not copied on its way into a ${name}`, async () => {
    await begin([operatorOf((_, state) => listIn(state, () => watched(newList()))), ...readers]);
    await send(...reads(3));
    walks = 0;
    await send(reads(50));
    assert.ok(walks < 10, `${walks} walks`);
  });
}

const raising = operatorOf((event, state) => edit({ ...event, type: 'first put' }, state) && listIn(state));

t('what built-in operators pass on of a stored value keeps its content', async () => {
  await begin([raising, ...READERS.map]);
  await send(reads(3));
  assert.equal(
    seen,
    [2, 3, 4].map((cents) => ({ first: { cents } })),
  );
});

t('what a window stores of a stored value keeps its content', async () => {
  await begin([raising, windowOf({ by: 'collect', of: 'data.first' })]);
  await send(reads(2));
  await runtime.advanceTime('p', Date.now() + 2e9);
  assert.match(JSON.stringify(seen), '[{"cents":2},{"cents":3}]');
});

t.run();
