/** Later replies, duplicates, `cancel` and `onFailure` on the pool, for a caller in another process. */

import { type Runtime, start } from 'threadkeeper';
import { connectRuntime, type RemoteRuntime, RequestError } from 'threadkeeper/client';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/later replies');
const directory = makeTemporaryDirectory('later-replies');
const password = 'a password';
let port: number;
let runtime: Runtime;
let remote: RemoteRuntime;

async function run(settings: object = {}): Promise<void> {
  const handler = {
    use: testPlugin('patient-handler'),
    threads: 1,
    concurrency: 4,
    retry: { attempts: 1 },
    ...settings,
  };
  const ensemble = { clientPort: 0, replicas: 1, dataDir: directory.path, ui: { port, password } };
  const pipelines = [{ name: 'p', topic: 'in', handler }];
  runtime = await start({ config: { ensemble, propagator: 'log', pipelines }, log: () => {} });
}

const outcomeOf = (reply: Promise<unknown>): Promise<string> =>
  reply.then(String, (error) => (error instanceof RequestError ? `${error.reason}: ${error.message}` : `${error}`));
const ask = (type: string, data?: string) => outcomeOf(remote.request('in', { type, data, partitionkey: 'ada' }));

t.before(async () => {
  port = await findFreePortRun(1);
  await run();
  remote = await connectRuntime(`http://127.0.0.1:${port}`, { password, log: () => {} });
});

t.after(async () => {
  await remote.close();
  await runtime.close();
  directory.remove();
});

t('a timer replies, and so does onFailure after an error or the end of a thread', async () => {
  assert.equal([await ask('count'), await ask('throw')], ['1', 'it threw']);
  assert.match(await ask('exit'), /^[^:]*thread.*exit/);
  assert.equal(runtime.pipelines.deadLetters('p'), []);
});

t('a request that is repeated after a restart gets its first reply', async () => {
  const once = () => remote.request('in', { type: 'count', id: 'a', partitionkey: 'bob' }, { onDuplicate: 'reply' });
  assert.equal(await Promise.all([once(), once()]), [1, 1]);
  await runtime.close();
  await run();
  assert.equal([await once(), await runtime.stateOf('p', 'bob')], [1, 1]);
});

t('a cancel aborts the call on its thread, and one of a paused pipeline lasts through a restart', async () => {
  const hanging = ask('hang');
  await eventually(() => runtime.pipelines.status().pipelines[0]?.running === 1);
  assert.is(await remote.cancel('p', { key: 'ada' }), 1);
  assert.match(await hanging, /^cancelled: /);
  await runtime.pipelines.pause('p');
  await runtime.stop();
  await run();
  await remote.publish('in', [{ type: 'count', partitionkey: 'ada' }]);
  assert.is(await remote.cancel('p', { key: 'ada' }), 0);
  await runtime.stop();
  await run();
  await runtime.pipelines.resume('p');
  assert.equal([await ask('count'), runtime.pipelines.status().pipelines[0]?.cancelled], ['2', 1]);
  await assert.rejects(
    () => remote.cancel('none', { key: 'ada' }),
    (error: unknown) => error instanceof RangeError,
  );
});

t('a parked event reaches onFailure when it is released as a dead letter', async () => {
  await runtime.close();
  await run({ onPoison: 'park' });
  const parked = ask('throw');
  await eventually(() => runtime.pipelines.parked('p').length === 1);
  assert.is(await runtime.pipelines.release({ pipeline: 'p', by: 'dead-letter' }), 1);
  assert.match(await parked, /^plugin patient .*it threw$/);
});

t('an onFailure that throws, hangs, blocks or ends its thread loses no dead letter', async () => {
  await runtime.close();
  await run({ timeoutMs: 300 });
  for (const how of ['throw', 'hang', 'block', 'exit'])
    assert.match(await ask('throw', how), /^dead-letter: .*it threw/);
  const causes = runtime.pipelines.deadLetters('p').map(({ cause }) => /then onFailure failed/.test(cause.message));
  assert.equal(causes, [true, true, true, true]);
});

t.run();
