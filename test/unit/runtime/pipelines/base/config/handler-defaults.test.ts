/** Options count in a handler's definition, and a wrong one is refused. */

import type { HandlerSettings } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('pipeline/handler defaults');
const MINUTE = 60_000;

/** Runs a job of five minutes for each priority. @returns the calls, as `key@minute` */
async function run(defined: object, configured: Partial<HandlerSettings> = {}, priorities = [3]) {
  const calls: string[] = [];
  const use = defineHandler({
    name: 'video',
    ...defined,
    create(_, { clock }) {
      const startMs = clock.now();
      return {
        async handle({ partitionkey }, { signal }) {
          calls.push(`${partitionkey}@${Math.floor((clock.now() - startMs) / MINUTE)}`);
          await clock.wait(5 * MINUTE, signal);
        },
      };
    },
  });
  const pipelines = [{ name: 'video', topic: 'video', handler: { use, ...configured } }];
  const topology = await testTopology({ propagator: 'log', limiters: { gpu: { concurrent: 1 } }, pipelines });
  for (const [at, priority] of priorities.entries())
    await topology.publish('video', { type: 'uploaded', partitionkey: `k${at}`, priority });
  await topology.advance(60 * MINUTE);
  await topology.close();
  return { calls: calls.join(' '), log: topology.lines.join('\n') };
}

const LONG = { timeoutMs: 10 * MINUTE };

t("a definition's timeoutMs and retry apply", async () => {
  assert.is((await run(LONG)).calls, 'k0@0');
  assert.is((await run({ timeoutMs: MINUTE, retry: { attempts: 2 } })).calls, 'k0@0 k0@1');
});

t('the configuration wins value by value, also where it repeats a default', async () => {
  const retry = { delayMs: 2 * MINUTE, maxDelayMs: 2 * MINUTE, jitter: 0 };
  assert.is((await run({ ...LONG, retry: { attempts: 2 } }, { timeoutMs: 30_000, retry })).calls, 'k0@0 k0@2');
});

t("a definition's limits and limiter apply, unless the configuration lifts them", async () => {
  for (const [defined, lifted] of [
    [{ limits: { concurrent: 1 } }, { limits: { concurrent: null } }],
    [{ limiter: 'gpu' }, { limiter: null }],
  ]) {
    const limited = { ...LONG, concurrency: 5, ...defined };
    assert.is((await run(limited, {}, [3, 3])).calls, 'k0@0 k1@5');
    assert.is((await run(limited, lifted, [3, 3])).calls, 'k0@0 k1@0');
  }
});

t("a definition's priorities apply", async () => {
  assert.is((await run({ ...LONG, priorities: true }, {}, [3, 5, 1])).calls, 'k0@0 k2@5 k1@10');
});

t('threads without a file get a warning, and the other options still apply', async () => {
  const { calls, log } = await run({ ...LONG, threads: 2 });
  assert.match(log, /threads in the handler's definition is ignored: add file/);
  assert.is(calls, 'k0@0');
});

t('a wrong value is refused, so that no handler runs without its limits', async () => {
  await assert.rejects(run({ retry: { atempts: 2 } }), /the definition of video: retry.atempts: .*attempts/);
  await assert.rejects(run({ limiter: { max: 5 } }), /the definition of video: limiter: expected a name/);
  await assert.rejects(run({ limiter: 'cpu' }), /limiter: expected a name from the section "limiters".*cpu/);
});

t('an unknown option is refused, with the nearest one', async () => {
  await assert.rejects(run({ timeout: 5 }), /definition of video has no option "timeout": .*Did you mean timeoutMs\?/);
  await assert.rejects(run({ attempts: 5 }), /Did you mean retry/);
});

t.run();
