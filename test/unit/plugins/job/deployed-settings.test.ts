/** Which `timeoutMs` and `retry` a job or a step has after a deploy (E472). */

import {
  defineJob,
  defineWorkflow,
  type RunsHandle,
  runsOf,
  type StepContext,
} from '../../../../plugins/workflow/index.ts';
import { MapZnodes, type TestTopology, testTopology, VirtualClock } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/job, deployed settings');
const MINUTE = 60_000;
const BACKOFF = { delayMs: MINUTE };
const OLD = { timeoutMs: 1000, attempts: 2 };
const NEW = { timeoutMs: 5000, attempts: 3 };

let topology: TestTopology | undefined;
let kept: { clock: VirtualClock; znodes: MapZnodes };
/** How long each attempt has run until its timeout. */
let lasted: number[];
t.before.each(() => {
  topology = undefined;
  kept = { clock: new VirtualClock(), znodes: new MapZnodes() };
  lasted = [];
});
t.after.each(() => topology?.close());

async function hang({ signal }: StepContext): Promise<void> {
  const sinceMs = kept.clock.now();
  await kept.clock.wait(10 * MINUTE, signal).finally(() => lasted.push(kept.clock.now() - sinceMs));
}

const job = ({ timeoutMs, attempts }: typeof OLD) =>
  defineJob({ name: 'w', timeoutMs, retry: { attempts, ...BACKOFF }, run: (_, call) => hang(call) });
const workflow = (retry: object, own: object = {}) =>
  defineWorkflow({
    name: 'w',
    version: 1,
    retry: { ...retry, ...BACKOFF },
    run: (_, { step }) => step('s', hang, own),
  });
const KINDS = { job, workflow, 'step with options': (own: object) => workflow({}, own) };

async function deploy(use: ReturnType<typeof job>, configured: object = {}): Promise<RunsHandle> {
  await topology?.close();
  const pipelines = [{ name: 'w', topic: 'w', handler: { use, ...configured } }];
  topology = await testTopology({ ...kept, propagator: 'log', pipelines, realWaitMs: 0 });
  return runsOf(topology, use);
}

async function startInPause(runs: RunsHandle, options: object = {}): Promise<void> {
  await runs.pause();
  await runs.start(null, { key: 'k', ...options });
  await topology?.advance(MINUTE);
}

async function attemptsWithin(ms: number): Promise<number[]> {
  await topology?.advance(ms);
  return lasted.splice(0);
}

for (const [kind, define] of Object.entries(KINDS)) {
  t(`a ${kind} takes the settings of its first attempt, and keeps them until it is retried by hand`, async () => {
    await startInPause(await deploy(define(OLD)));
    await (await deploy(define(NEW))).resume();
    assert.equal(await attemptsWithin(10_000), [5000]);
    const runs = await deploy(define(OLD));
    assert.equal(await attemptsWithin(5 * MINUTE), [5000, 5000]);
    await runs.retry('k');
    assert.equal(await attemptsWithin(5 * MINUTE), [1000, 1000]);
  });
}

for (const [what, use, options, expected] of [
  ["overrides a job's definition", job(OLD), {}, [7000, 7000, 7000]],
  ["overrides a workflow's definition", workflow(OLD), {}, [7000, 7000, 7000]],
  ["yields to a start's attempts", job(OLD), { attempts: 1 }, [7000]],
  ["yields to a step's options", workflow({}, OLD), {}, [1000, 1000]],
] as const)
  t(`for waiting work, a new configuration ${what}`, async () => {
    await startInPause(await deploy(use), options);
    await (await deploy(use, { timeoutMs: 7000, retry: { attempts: 3 } })).resume();
    // The definition's delay still applies.
    assert.equal(await attemptsWithin(30_000), expected.slice(0, 1));
    assert.equal(await attemptsWithin(5 * MINUTE), expected.slice(1));
  });

t('a jitter outside 0 to 1 is refused', () => {
  for (const jitter of [-0.1, 2, NaN]) assert.throws(() => workflow({ jitter }), /needs a jitter from 0 to 1/);
});

t.run();
