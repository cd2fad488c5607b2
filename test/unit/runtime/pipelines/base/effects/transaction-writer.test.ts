import type { ZnodeEffect } from '../../../../../../core/events/contracts.ts';
import { EnsembleError } from '../../../../../../core/kit/errors.ts';
import { MapZnodes } from '../../../../../../runtime/app/testing.ts';
import { TransactionWriter } from '../../../../../../runtime/pipelines/base/effects/transaction-writer.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { seedsToPlay } from '../../../../../support/seeds.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const writer = suite('runtime/pipeline/transaction-writer');

const log = { info: () => {}, warn: () => {} };
/** Waits end at once: only the order of events matters here. */
const clock = {
  now: () => 0,
  elapsedMs: () => 0,
  wait: (_ms: number, signal: AbortSignal) =>
    new Promise<void>((resolve, reject) => setImmediate(() => (signal.aborted ? reject(signal.reason) : resolve()))),
};
const seams = { clock, random: () => 0.5, log };

function open(znodes: MapZnodes, run = 'run'): TransactionWriter {
  return new TransactionWriter({ znodes, pipeline: 'p', run, frameBytesMax: 10_000, seams });
}

function add(value: number, path = '/a/count'): readonly ZnodeEffect[] {
  return [{ type: 'combine', path, fields: { count: { by: 'sum', value } } }];
}

writer('the writer creates parents, combines values, and marks its transactions', async () => {
  const znodes = new MapZnodes();
  const effects = open(znodes);
  await effects.apply(add(1, '/a/b/c'));
  await effects.apply([...add(2, '/a/b/c'), { type: 'put', path: '/text', data: 'hello' }]);
  assert.equal(znodes.json('/a/b/c'), { count: 3 });
  assert.is(znodes.text('/text'), 'hello');
  assert.equal(znodes.json('/threadkeeper/pipelines/p'), { run: 'run', commit: 2 });
  await effects.apply([{ type: 'delete', path: '/text' }]);
  assert.is(znodes.text('/text'), null);
});

writer('effects that arrive during a transaction wait for their turn', async () => {
  const znodes = new MapZnodes();
  const effects = open(znodes);
  await Promise.all(Array.from({ length: 50 }, () => effects.apply(add(1))));
  assert.equal(znodes.json('/a/count'), { count: 50 });
  assert.is(znodes.commits, 50);
});

writer('a lost reply applies no effect twice, and a lost request loses none', async () => {
  for (const fault of ['reply lost', 'request lost'] as const) {
    const znodes = new MapZnodes();
    znodes.faultOf = (commit) => (commit === 2 ? fault : 'none');
    const effects = open(znodes);
    await effects.apply(add(1));
    await effects.apply(add(10));
    await effects.apply(add(100));
    assert.equal(znodes.json('/a/count'), { count: 111 }, fault);
  }
});

writer('the writer waits for an ensemble whose disk is full', async () => {
  const znodes = new MapZnodes();
  let refusals = 0;
  znodes.beforeCommit = () => {
    refusals += 1;
    if (refusals <= 4) throw new EnsembleError('SYSTEM_ERROR', null, 'no space left on the device');
  };
  await open(znodes).apply(add(1));
  assert.equal([refusals, znodes.json('/a/count')], [5, { count: 1 }]);
});

writer('with random lost messages and concurrent writers, every delta counts once', async () => {
  for (const seed of seedsToPlay(15)) {
    const znodes = new MapZnodes();
    let state = seed;
    const chance = (): number => {
      state = (Math.imul(state, 1103515245) + 12345) & 0x7fffffff;
      return state / 0x7fffffff;
    };
    znodes.faultOf = () => {
      const draw = chance();
      return draw < 0.2 ? 'reply lost' : draw < 0.4 ? 'request lost' : 'none';
    };
    let intruded = 0;
    znodes.beforeCommit = () => {
      if (chance() > 0.2 || znodes.text('/a/count') === null) return;
      intruded += 1;
      const { count } = znodes.json('/a/count') as { readonly count: number };
      znodes.put('/a/count', JSON.stringify({ count: count + 1000 }));
    };
    const effects = open(znodes);
    for (let round = 0; round < 20; round += 1) await effects.apply(add(1));
    assert.equal(znodes.json('/a/count'), { count: 20 + 1000 * intruded }, `seed ${seed}`);
  }
});

writer('a deleted znode is created again', async () => {
  const znodes = new MapZnodes();
  const effects = open(znodes);
  await effects.apply(add(5));
  znodes.remove('/a/count');
  znodes.remove('/a');
  await effects.apply(add(1));
  assert.equal(znodes.json('/a/count'), { count: 1 });
});

writer('a refused effect gets its reason, and does not affect its neighbours', async () => {
  const znodes = new MapZnodes();
  znodes.put('/broken', 'not json');
  const effects = open(znodes);
  const results = await Promise.allSettled([
    effects.apply(add(1)),
    effects.apply(add(1, '/broken')),
    effects.apply(add(2)),
  ]);
  assert.equal(
    results.map((result) => (result.status === 'rejected' ? String(result.reason.message) : 'applied')),
    ['applied', '/broken: the znode does not hold JSON', 'applied'],
  );
  assert.equal(znodes.json('/a/count'), { count: 3 });
  assert.is(znodes.text('/broken'), 'not json');
});

writer('effects too large for one request are refused at once, and smaller ones are applied', async () => {
  const znodes = new MapZnodes();
  const effects = open(znodes);
  const large = effects.apply([{ type: 'put', path: '/large', data: 'x'.repeat(20_000) }]);
  const small = effects.apply(add(1));
  await assert.rejects(large, /4 znodes need 2\d{4} bytes, more than 10000/);
  await small;
  assert.equal(znodes.json('/a/count'), { count: 1 });
});

writer('a second process with the same pipeline does not mistake the marker of the first for its own', async () => {
  const znodes = new MapZnodes();
  const first = open(znodes, 'one');
  const second = open(znodes, 'two');
  await first.apply(add(1));
  znodes.faultOf = (commit) => (commit === 2 ? 'request lost' : 'none');
  await second.apply(add(10));
  await first.apply(add(100));
  assert.equal(znodes.json('/a/count'), { count: 111 });
});

writer('closing a writer with many waiting effects logs the wait only once', async () => {
  const znodes = new MapZnodes();
  znodes.faultOf = () => 'request lost';
  const lines: string[] = [];
  const loud = { ...seams, log: { ...log, warn: (text: string) => void lines.push(text) } };
  const effects = new TransactionWriter({ znodes, pipeline: 'p', run: 'run', frameBytesMax: 10_000, seams: loud });
  const waiting = Promise.allSettled(Array.from({ length: 300 }, () => effects.apply(add(1))));
  await eventually(() => lines.length > 0);
  effects.close();
  assert.ok((await waiting).every(({ status }) => status === 'rejected'));
  assert.is(lines.length, 1, lines.join('\n'));
});

writer('closing ends the wait for an unavailable ensemble', async () => {
  const znodes = new MapZnodes();
  znodes.faultOf = () => 'request lost';
  const effects = open(znodes);
  const waiting = effects.apply(add(1));
  effects.close();
  await assert.rejects(waiting, /pipeline p was closed/);
  await assert.rejects(effects.apply(add(1)), /pipeline p was closed/);
});

writer.run();
