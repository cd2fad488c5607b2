// timeout: 900s
/** Windows in several processes on Apache Kafka: what each one reads, a kill, and an upgrade from release 0.1.1 (E573). */

import type { CloudEvent } from 'threadkeeper';
import { type ApacheKafka, startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { builtRelease, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { openStreamSite, PARTITIONS, PATIENCE, type StreamSite, sum, untilShared } from '../support/stream-workers.ts';
import { assert, suite } from '../support/suite.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('interop/split on kafka', { timeoutMs: 400_000 });
const HOUR_MS = 3_600_000;
const WINDOWS = { tumbling: { sizeMs: HOUR_MS }, hopping: { sizeMs: HOUR_MS, everyMs: HOUR_MS / 4 } };
type Kind = keyof typeof WINDOWS;

let broker: ApacheKafka;
let site: StreamSite;
t.before(async () => {
  broker = await startApacheKafka({ config: { 'log.initial.task.delay.ms': HOUR_MS } });
});
t.after.each(() => site.close());
t.after(() => broker.stop());

/** The name of its aggregate says which pipeline a result is from. */
const pipelineOf = (kind: Kind) => ({
  name: kind,
  topic: 'in',
  operators: [{ use: 'window', options: { [kind]: WINDOWS[kind], aggregates: { [kind]: { by: 'count' } } } }],
  to: 'out',
});
const keysOf = (length: number) => Array.from({ length }, (_, at) => `key-${at}`);

function send(keys: readonly string[], minute: number): Promise<void> {
  const time = new Date(Date.UTC(2024, 0, 1, 0, minute)).toISOString();
  return site.publish(keys.map((partitionkey) => ({ type: 'visit', partitionkey, time, data: { page: '/' } })));
}

/** Closes all windows, and compares them with a count of the minutes at which each key had an event. */
async function expectWindows(
  results: readonly CloudEvent[],
  kinds: readonly Kind[],
  keys: readonly string[],
  minutes: readonly number[],
) {
  await send(keysOf(100), 600);
  const expected = kinds.flatMap((kind) =>
    (kind === 'tumbling' ? [0] : [-45, -30, -15, 0, 15, 30, 45]).flatMap((start) => {
      const count = minutes.filter((minute) => minute >= start && minute < start + 60).length;
      return count === 0 ? [] : keys.map((key) => `${kind} ${key} ${start} ${count}`);
    }),
  );
  await eventually(() => results.length >= expected.length, PATIENCE);
  const found = results.map(({ data }) => {
    const { key, start, tumbling, hopping } = unchecked<Record<string, string>>(data);
    const minute = (Date.parse(start ?? '') - Date.UTC(2024, 0, 1)) / 60_000;
    return `${tumbling === undefined ? 'hopping' : 'tumbling'} ${key} ${minute} ${tumbling ?? hopping}`;
  });
  assert.equal(found.sort(), expected.sort());
}

t('each of four restarted processes reads at most 0.35 of all input and state, also on an empty disk', async () => {
  site = await openStreamSite(broker, [pipelineOf('tumbling')], 'long');
  const keys = keysOf(16_000);
  const first = await site.startWorker('a');
  await send(keys, 1);
  await first.ask('catchUp', 'tumbling');
  await first.ask('pause', 'tumbling');
  await first.stop();
  const handled = sum(site.bytesOf('in'));
  const workers = await Promise.all(['b', 'c', 'd', 'e'].map((name) => site.startWorker(name)));
  await untilShared(workers, 'tumbling');
  for (const minute of [2, 3]) await send(keys, minute);
  await workers[0]?.ask('resume', 'tumbling');
  await workers[0]?.ask('catchUp', 'tumbling');
  // A worker that still ran would load the partitions of those that stop before it.
  for (const worker of workers) await worker.ask('pause', 'tumbling');
  const costs = await Promise.all(workers.map((worker) => worker.stop()));
  const [input, state] = [sum(site.bytesOf('in')) - handled, site.bytesOf('tumbling.state')];
  const shares = costs.map(({ bytes }) => bytes / (input + sum(state)));
  const facts = `shares ${shares.map((share) => share.toFixed(3))} of ${input} bytes of input and ${sum(state)} of state`;
  console.log(facts);
  assert.is(state.length, PARTITIONS + 1);
  assert.ok(
    Math.min(...shares) > 0.1 && Math.max(...shares) <= 0.35,
    `${facts}\n${workers.map(({ output }) => output).join('\n')}`,
  );
});

t('a kill with a takeover is exact, also while the live entries are written again', async () => {
  const kinds = ['tumbling', 'hopping'] as const;
  site = await openStreamSite(broker, kinds.map(pipelineOf));
  const [results, keys] = [site.results(), keysOf(1600)];
  const minutes = Array.from({ length: 24 }, (_, at) => 2 * at);
  const [killed, survivor] = await Promise.all([site.startWorker('a'), site.startWorker('b')]);
  for (const kind of kinds) await untilShared([killed, survivor], kind);
  for (const minute of minutes) {
    await send(keys, minute);
    if (minute === 36) await killed.kill();
    else if (minute < 34) await survivor.ask('catchUp', 'tumbling');
  }
  await expectWindows(results, kinds, keys, minutes);
});

t('an upgrade from release 0.1.1 is exact, and so is the split after it. That release then refuses', async () => {
  const [kinds, old] = [['tumbling', 'hopping'] as const, await builtRelease(RELEASES['0.1.1'])];
  site = await openStreamSite(broker, kinds.map(pipelineOf));
  const [results, keys] = [site.results(), keysOf(300)];
  const minutes: number[] = [];
  const workers = await Promise.all(['a', 'b'].map((name) => site.startWorker(name, old)));
  const sendMore = async (): Promise<void> => {
    minutes.push(5 * minutes.length);
    await send(keys, minutes.at(-1) ?? 0);
  };
  const handleMore = async (): Promise<void> => {
    for (const kind of kinds) await untilShared(workers, kind);
    await sendMore();
    for (const kind of kinds) await workers[0]?.ask('catchUp', kind);
  };
  const split = async () => (await workers[0]?.command('events', 'move', '--all', '--split')) ?? '';
  await handleMore();
  await sendMore();
  await Promise.all(workers.splice(0).map((worker) => worker.stop()));
  for (const name of ['a', 'b']) workers.push(await site.startWorker(name, THIS_CHECKOUT));
  await handleMore();
  assert.is(site.bytesOf('tumbling.state').length, 1);
  await sendMore();
  assert.match(await split(), /tumbling.state is split.*hopping.state is split/s);
  assert.is(site.bytesOf('tumbling.state').length, PARTITIONS + 1);
  await assert.rejects(site.startWorker('c', old), /format \d+, which needs a newer/);
  await workers.pop()?.kill();
  await handleMore();
  await expectWindows(results, kinds, keys, minutes);
});

t.run();
