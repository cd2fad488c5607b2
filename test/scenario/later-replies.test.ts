/** Later replies and `onFailure` on the pool, for a caller in another process. */

import { type Runtime, start } from 'threadkeeper';
import { connectRuntime, type RemoteRuntime, RequestError } from 'threadkeeper/client';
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

async function run(timeoutMs = 60_000): Promise<void> {
  const handler = { use: testPlugin('patient-handler'), threads: 1, concurrency: 4, timeoutMs, retry: { attempts: 1 } };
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

t('an onFailure that throws, hangs, blocks or ends its thread loses no dead letter', async () => {
  await runtime.close();
  await run(300);
  for (const how of ['throw', 'hang', 'block', 'exit'])
    assert.match(await ask('throw', how), /^dead-letter: .*it threw/);
  const causes = runtime.pipelines.deadLetters('p').map(({ cause }) => /then onFailure failed/.test(cause.message));
  assert.equal(causes, [true, true, true, true]);
});

t.run();
