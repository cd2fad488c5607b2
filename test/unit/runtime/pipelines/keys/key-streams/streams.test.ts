import { setImmediate as nextTurn } from 'node:timers/promises';
import type { StreamItem } from '../../../../../../core/events/key-streams/stream-reader.ts';
import type { TaskContext, TaskSettings } from '../../../../../../core/hooks/tasks.ts';
import { streamResponseOf } from '../../../../../../runtime/app/calls/operations/stream-response.ts';
import { type PathOptions, PathRig } from '../../../../../support/path-rig.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/keys/key-streams');
t.after.each(() => PathRig.closeAll());
const HOUR = 3_600_000;
const NEVER = new AbortController().signal;

/** `wait` ignores the task's signal. */
type Run = (context: TaskContext & { readonly data: unknown; wait(ms: number): Promise<void> }) => unknown;

/** Writes the strings of its data, and waits for its numbers. */
const script: Run = async ({ data, write, wait }) => {
  for (const step of data as (string | number)[]) await (typeof step === 'string' ? write(step) : wait(step));
};

async function withStream(run: Run, options: Partial<PathOptions<unknown>> = {}) {
  const rig = await PathRig.start<unknown>({
    declares: { tasks: true },
    settings: { timeoutMs: 20_000 },
    ...options,
    handler: (clock) => ({
      handle: ({ data }) => ({ tasks: data, state: undefined }),
      runTask: ({ data }, context) => run({ ...context, data, wait: (ms) => clock.wait(ms, NEVER) }),
      onTask: ({ error }) => ({ state: error ? `${error.code}: ${error.message}` : 'done' }),
    }),
  });
  const follow = (after: string | null) => rig.pipelines.keys.stream('p', 'a', after);
  return {
    rig,
    follow,
    start: (tasks: TaskSettings) => rig.publish([`${rig.published.length}:a`], { data: tasks }),
    outcome: async () => String(await rig.pipelines.keysOf('p').stateOf('a')),
    notes: () => rig.pipelines.keysOf('p').query((all) => all.noteNames({ from: '', before: '~', limit: 9 })),
    async read(after: string | null = null) {
      const items: StreamItem[] = [];
      follow(after).subscribe((item) => item.type !== 'ended' && items.push(item as StreamItem));
      await rig.clock.advance(0);
      const show = (one: StreamItem) =>
        one.type === 'start' ? [] : one.type === 'data' ? String(one.data) : `${one.type} ${one.task} ${one.data}`;
      return { idAt: (at: number) => items.at(at)?.id ?? '', seen: () => items.flatMap(show) };
    },
  };
}

for (const propagator of ['log', 'memory']) {
  t(`over ${propagator}, a reader gets running tasks from their start, and continues after any id`, async () => {
    const { rig, start, read } = await withStream(script, { config: { propagator } });
    await start({ old: { data: ['gone'] } });
    await start({ x: { data: ['a', 'b\nb', 100, 'c'] } });
    const { seen, idAt } = await read();
    assert.equal(seen(), ['a', 'b\nb']);
    await rig.clock.advance(100);
    assert.equal(seen(), ['a', 'b\nb', 'c', 'end x done']);
    for (let at = 0; at <= 4; at += 1) assert.equal((await read(idAt(at))).seen(), seen().slice(at));
    assert.equal((await read()).seen(), []);
  });
}

t('a chunk is not shown before its commit, and the next attempt voids those after the checkpoint', async () => {
  const { rig, start, read } = await withStream(async ({ write, checkpoint, resumed, wait }) => {
    if (resumed === undefined) {
      write('kept');
      void checkpoint(1);
    }
    write('again');
    await wait(100);
    write('last');
  });
  const first = await read();
  await start({ x: {} });
  rig.isDead = true;
  await rig.clock.advance(100);
  assert.equal(first.seen(), ['kept', 'again']);
  await rig.restart();
  await rig.clock.advance(5000);
  assert.equal((await read(first.idAt(-1))).seen(), [`reset x ${first.idAt(1)}`, 'again', 'last', 'end x done']);
});

t('each retry resets, and the last failure ends the stream', async () => {
  const { rig, start, read } = await withStream(({ write, attempt }) => {
    write(attempt);
    throw new Error('no');
  });
  const { seen } = await read();
  await start({ x: { retry: { attempts: 2 } } });
  await rig.clock.advance(1000);
  assert.equal(seen(), ['1', 'reset x null', '2', 'end x failed']);
});

t('nothing that a call writes after a stop is shown, and its replacement follows its end', async () => {
  const { rig, start, read } = await withStream(script);
  const { seen } = await read();
  await start({ x: { data: ['a', 100, 'deaf', 30_000, 'deafer'] } });
  await start({ x: { data: ['b'] } });
  await rig.clock.advance(60_000);
  assert.equal(seen(), ['a', 'end x cancelled', 'b', 'end x done']);
});

t('a task that writes nothing stores nothing, unless a reader waits for its end', async () => {
  const { start, read, notes } = await withStream(script);
  await start({ x: { data: [] } });
  assert.equal(await notes(), []);
  const { seen } = await read();
  await start({ x: { data: [] } });
  assert.equal(seen(), ['end x done']);
});

t('a new reader skips a task that has ended beside a running one, also after it reconnects', async () => {
  const { rig, start, read } = await withStream(script);
  const early = await read();
  await start({ long: { data: ['a', 20, 'b', 5 * HOUR], timeoutMs: 9 * HOUR }, short: { data: [10, 'other'] } });
  await rig.clock.advance(20);
  assert.equal((await read((await read()).idAt(1))).seen(), ['b']);
  assert.equal((await read(early.idAt(1))).seen(), ['other', 'end short done', 'b']);
  await rig.clock.advance(2 * HOUR);
  const late = await read(early.idAt(1));
  assert.equal([late.seen(), (await read(late.idAt(1))).seen()], [['reset long null', 'a', 'b'], ['b']]);
});

t('chunks are kept for an hour after their task ends, and an expired or unknown id gives a reset', async () => {
  const data = ['a', 2 * HOUR, 'b'.repeat(300_000)];
  const { rig, start, read, notes } = await withStream((context) => script({ ...context, data: context.data ?? data }));
  const live = await read();
  await start({ x: { timeoutMs: 9 * HOUR } });
  for (const id of ['nonsense', 'zzzzzzzzzzz-0', '1-1']) assert.equal((await read(id)).seen(), ['reset x null', 'a']);
  await rig.clock.advance(3 * HOUR - 1);
  assert.equal((await read(live.idAt(1))).seen(), live.seen().slice(1));
  await rig.clock.advance(60_000);
  assert.equal([await notes(), (await read(live.idAt(1))).seen()], [[], ['reset null null']]);
  await start({ x: { data: ['c'] } });
  assert.equal(live.seen().slice(2), ['end x done', 'c', 'end x done']);
});

t('a stream of more batches than one commit can remove expires whole', async () => {
  const run: Run = async ({ write, checkpoint }) => {
    for (let count = 0; count < 2100; count += 1) await checkpoint(write(count));
  };
  const { rig, start, notes, outcome } = await withStream(run, { config: { propagator: 'memory' } });
  await start({ x: {} });
  while ((await outcome()) !== 'done') await nextTurn();
  await rig.clock.advance(2 * HOUR);
  assert.equal(await notes(), []);
});

t('an erase removes the stream, tells its readers, and is not undone by a late write', async () => {
  const { rig, start, read, notes } = await withStream(script);
  const { seen } = await read();
  await start({ x: { data: ['secret', 5000, 'more'] } });
  await rig.during(rig.pipelines.erase('a'));
  await rig.clock.advance(10_000);
  assert.equal([seen(), await notes()], [['secret', 'reset x null', 'end x cancelled'], []]);
});

t('a task fails with a clear message at each limit', async () => {
  const run: Run = ({ data, write }) => {
    for (const length of data as number[]) write('x'.repeat(length));
  };
  const { rig, start, outcome } = await withStream(run, {
    settings: { stateMiB: 20 },
    config: { propagator: 'memory' },
  });
  await start({ x: { data: [1 << 20] } });
  assert.match(await outcome(), 'the chunk takes 1048578 characters');
  await start({ x: { data: Array(17).fill(1e6) } });
  assert.match(await outcome(), 'await a checkpoint');
  await start({ x: { data: Array(9).fill(1e6), retry: { attempts: 1 } } });
  assert.match(await outcome(), 'write-refused');
  assert.match(rig.lines.join(), 'streams have reached stateMiB');
});

t('a response that nobody reads leaves its chunks in the store, and has them all once it is read', async () => {
  const lines = Array.from({ length: 200 }, (_, n) => `${n}\n`.padEnd(10_000));
  const { rig, start, follow, outcome } = await withStream(({ write }) => lines.forEach(write));
  const leaving = new AbortController();
  const { body } = streamResponseOf(new Request('http://localhost/', { signal: leaving.signal }), follow);
  await start({ x: {} });
  assert.equal([await outcome(), rig.pipelines.keysOf('p').hasChunkReader('a')], ['done', false]);
  const seen: unknown[] = [];
  for await (const bytes of body ?? []) {
    const [, id, json] = /^id: (.*)\ndata: (.*)\n\n$/.exec(Buffer.from(bytes).toString()) ?? [];
    if (json === undefined) continue;
    assert.is(JSON.parse(json).id, id);
    if (seen.push(JSON.parse(json).data) > lines.length) leaving.abort();
  }
  assert.equal([seen, rig.pipelines.keysOf('p').hasChunkReader('a')], [[...lines, 'done'], false]);
});

t('a response continues after Last-Event-ID, or else after the query, and ends with the pipeline', async () => {
  const { rig, start, follow, read } = await withStream(script);
  await start({ x: { data: ['a', 'b', 'c', 100] } });
  const { idAt } = await read();
  const texts = [{}, { 'last-event-id': idAt(2) }].map((headers) =>
    streamResponseOf(new Request(`http://localhost/?after=${idAt(1)}`, { headers }), follow).text(),
  );
  await rig.clock.advance(0);
  await rig.close();
  assert.equal(
    (await Promise.all(texts)).map((text) => text.match(/(?<="data":")\w/g)),
    [['b', 'c'], ['c']],
  );
});

t.run();
