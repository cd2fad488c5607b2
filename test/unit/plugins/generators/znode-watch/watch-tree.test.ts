/** The flow of a watch over a scripted tree: where it begins, which place goes with which events, what a gap is told as. */

import type { ListedZnode, TreeAccess, TreeCommit } from '../../../../../core/hooks/tree-access.ts';
import { CompactedError } from '../../../../../core/kit/errors.ts';
import znodeWatch from '../../../../../plugins/generators/znode-watch/index.ts';
import { PLACE_EVERY } from '../../../../../plugins/generators/znode-watch/watch-tree.ts';
import { makeBench, makeGenerator } from '../../../../support/plugin-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('plugins/znode-watch');

interface Script {
  /** What `reached` answers, in turn. */
  readonly reached?: readonly number[];
  /** What each `follow` tells: batches, and an error to end with. Behind the last it stops the bench. */
  readonly follows: readonly (readonly (readonly TreeCommit[] | Error)[])[];
  readonly listed?: readonly ListedZnode[];
}

interface Told {
  readonly events: readonly string[];
  readonly place: unknown;
}

const change = (path: string) => ({ type: 'changed', path, data: Buffer.from('x'), version: 1 }) as const;
const commit = (zxid: number, ...paths: string[]): TreeCommit => ({ zxid, timeMs: 0, changes: paths.map(change) });
const listed = (path: string, mzxid: number): ListedZnode => {
  return { path, data: null, version: 0, mzxid, pzxid: mzxid, children: [] };
};

/** Runs a watch to the end of its script. */
async function play(script: Script, checkpoint: unknown, options: object = {}, batchSize = 1024) {
  const bench = makeBench();
  const asked: string[] = [];
  const reached = [...(script.reached ?? [])];
  const follows = [...script.follows];
  const tree: TreeAccess = {
    reached: async () => reached.shift() ?? -1,
    async *follow({ path, since }) {
      asked.push(`follow ${path} since ${since}`);
      for (const told of follows.shift() ?? []) {
        if (told instanceof Error) throw told;
        yield told;
      }
      bench.stop.abort(new Error('the script is over'));
    },
    async *list({ path, recursive }) {
      asked.push(`list ${path}${recursive ? ' and below' : ''}`);
      for (const znode of script.listed ?? []) yield [znode];
    },
  };
  const context = { ...bench.context, tree, checkpoint, batchSize };
  const generator = await makeGenerator(znodeWatch, { path: '/app', ...options }, { ...bench, context });
  const told: Told[] = [];
  for await (const yielded of generator) {
    assert.ok('checkpoint' in yielded && Array.isArray(yielded.events));
    const events = yielded.events.map(({ type, subject }) => `${type.replace('znode.', '')} ${subject}`);
    told.push({ events, place: (yielded.checkpoint as { readonly zxid: unknown }).zxid });
  }
  return { told, asked, lines: bench.lines };
}

const at = (zxid: number | null) => ({ path: '/app', recursive: true, zxid });

t('the first start writes a checkpoint before any event', async () => {
  const { told, asked } = await play({ reached: [5], follows: [[[commit(6, '/app')]]] }, null);
  assert.equal(asked, ['follow /app since 5']);
  assert.equal(told, [
    { events: [], place: 5 },
    { events: ['changed /app'], place: 6 },
  ]);
});

t('a later start continues after its checkpoint', async () => {
  const { told, asked } = await play({ follows: [[[commit(9, '/app/a'), commit(11, '/app/b')]]] }, at(8));
  assert.equal(asked, ['follow /app since 8']);
  assert.equal(told, [{ events: ['changed /app/a', 'changed /app/b'], place: 11 }]);
});

t('an invalid checkpoint and one of another watch are ignored', async () => {
  for (const other of [{ ...at(8), path: '/other' }, { ...at(8), recursive: false }, { line: 3 }, at(-1), 'x']) {
    const { asked } = await play({ reached: [50], follows: [[]] }, other);
    assert.equal(asked, ['follow /app since 50'], JSON.stringify(other));
  }
});

t('from: listing first lists all znodes, and only then has a checkpoint', async () => {
  const script = {
    reached: [5],
    listed: [listed('/app', 3), listed('/app/a', 4)],
    follows: [[[commit(6, '/app/a')]]],
  };
  const { told, asked } = await play(script, null, { from: 'listing' });
  assert.equal(asked, ['list /app and below', 'follow /app since 5']);
  assert.equal(told, [
    { events: ['present /app'], place: null },
    { events: ['present /app/a'], place: null },
    { events: ['listed /app'], place: 5 },
    { events: ['changed /app/a'], place: 6 },
  ]);
});

t('a listing that a crash interrupted starts again', async () => {
  const { asked } = await play({ reached: [5], listed: [], follows: [[]] }, at(null));
  assert.equal(asked, ['list /app and below', 'follow /app since 5']);
});

t('there is no checkpoint after a listing until the commits have passed what it showed', async () => {
  const script = {
    reached: [5],
    listed: [listed('/app', 7)],
    follows: [
      [[commit(6, '/app')], [commit(6, '/app/a')], [{ zxid: 7, timeMs: null, changes: [] }], [commit(8, '/app')]],
    ],
  };
  const { told } = await play(script, null, { from: 'listing' });
  assert.equal(told, [
    { events: ['present /app'], place: null },
    { events: ['listed /app'], place: null },
    { events: ['changed /app/a'], place: null },
    { events: [], place: 7 },
    { events: ['changed /app'], place: 8 },
  ]);
});

t('missing history becomes a gap event with a warning, followed by a listing', async () => {
  const compacted = new CompactedError('/app', { since: 9, oldestZxid: 40 });
  const script = {
    reached: [50],
    listed: [listed('/app', 45)],
    follows: [[[commit(9, '/app')], compacted], [[commit(51, '/app')]]],
  };
  const { told, asked, lines } = await play(script, at(8));
  assert.equal(asked, ['follow /app since 8', 'list /app and below', 'follow /app since 50']);
  assert.equal(told, [
    { events: ['changed /app'], place: 9 },
    { events: ['gap /app'], place: null },
    { events: ['present /app'], place: null },
    { events: ['listed /app'], place: 50 },
    { events: ['changed /app'], place: 51 },
  ]);
  assert.is(lines.length, 1);
  assert.match(lines[0] ?? '', /changes at \/app after 0x9 are missing, because the history begins at 0x28/);
});

t('any other error while following fails the generator', async () => {
  await assert.rejects(play({ follows: [[new Error('refused')]] }, at(8)), /refused/);
});

t('without events the checkpoint moves only after many commits elsewhere', async () => {
  const quiet = (zxid: number): readonly TreeCommit[] => [{ zxid, timeMs: null, changes: [] }];
  const follows = [[quiet(8 + PLACE_EVERY - 1), quiet(8 + PLACE_EVERY), quiet(8 + PLACE_EVERY + 1)]];
  const { told } = await play({ follows }, at(8));
  assert.equal(told, [{ events: [], place: 8 + PLACE_EVERY }]);
});

t('many commits become several batches, each with a checkpoint', async () => {
  const commits = Array.from({ length: 600 }, (_, index) => commit(10 + index, '/app'));
  const { told } = await play({ follows: [[commits]] }, at(9));
  assert.equal(
    told.map(({ events, place }) => [events.length, place]),
    [
      [256, 265],
      [256, 521],
      [88, 609],
    ],
  );
});

t('commits share a batch only within batchSize, so that it fits the transaction of its checkpoint', async () => {
  const commits = [1, 2, 2, 5, 1].map((count, index) => commit(10 + index, ...Array<string>(count).fill('/app')));
  const { told } = await play({ follows: [[commits]] }, at(9), {}, 4);
  assert.equal(
    told.map(({ events, place }) => `${events.length} up to ${place}`),
    ['3 up to 11', '2 up to 12', '5 up to 13', '1 up to 14'],
  );
});

t('it refuses invalid options, and to run without an ensemble', async () => {
  const bench = makeBench();
  await assert.rejects(makeGenerator(znodeWatch, { path: '/app' }, bench), /needs the runtime with its ensemble/);
  await assert.rejects(
    makeGenerator(znodeWatch, { path: '/app', kinds: [] }, bench),
    /expected at least one of created/,
  );
  await assert.rejects(makeGenerator(znodeWatch, { path: '/app', kinds: ['gone'] }, bench), /one of created, changed/);
});

t.run();
