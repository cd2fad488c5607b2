// timeout: 900s
/** The runs that the last release has left of a workflow without a `version`, and its failed jobs. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineApp } from 'threadkeeper';
import { retryRun, runsOf } from 'threadkeeper/workflow';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { openKafkaSite } from '../support/kafka-site.ts';
import { builtRelease, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { jobsOf } from './failed-job-app.ts';
import { tripOf } from './rewound-app.ts';
import { type KillPoint, orderOf } from './unversioned-app.ts';

const t = suite('release/unversioned-runs', { timeoutMs: 400_000 });
const OLD = await builtRelease(RELEASES['0.1.4']);
const KILLS: readonly KillPoint[] = ['after the upgrade', 'in the turn that holds', 'in an undo', 'after that turn'];
const WITHIN = { withinMs: 60_000 };
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

async function optionsOn(propagator: string) {
  const { path: cwd, remove } = makeTemporaryDirectory('unversioned');
  cleanUps.push(remove);
  const common = { cwd, env: {}, signals: false, connectTimeoutMs: 120_000 };
  if (propagator === 'log') return common;
  const site = await openKafkaSite(2);
  cleanUps.push(() => site.close());
  const { ensemble, propagator: kafka } = site.optionsOf('worker').config;
  const short = { sessionTimeoutMs: 6000 };
  const config = {
    ensemble: { connect: ensemble.connect },
    propagator: { ...kafka, options: { ...kafka.options, ...short } },
  };
  return { ...common, config };
}

for (const propagator of ['log', 'kafka'])
  t(
    `on ${propagator}, a start needs a version, and then each open run continues, through a kill at each step`,
    async () => {
      const options = await optionsOn(propagator);
      const main = join(import.meta.dirname, 'unversioned-app.js');
      const play = (root: string, mode: string) =>
        runThreadkeeper([root, JSON.stringify(options), mode], { cwd: options.cwd, main });
      const written = await play(OLD, 'write');
      assert.is(written.exitCode, 0, written.stderr);

      const effects: string[] = [];
      const code = { isUpgraded: true, onEffect: (line: string) => void effects.push(line) };
      const refused = defineApp({ ...options, handlers: [await orderOf(THIS_CHECKOUT, code)], log() {} });
      await assert.rejects(refused.start(), /version in workflow order.*onExhausted.*version: 1/s);
      await refused.stop();

      for (const point of KILLS) {
        const { exitCode, stderr } = await play(THIS_CHECKOUT, point);
        assert.is(exitCode, null, `${point}: ${stderr}`);
      }

      const order = await orderOf(THIS_CHECKOUT, { ...code, version: 1 });
      const app = defineApp({ ...options, handlers: [order], log() {} });
      cleanUps.push(() => app.stop());
      const orders = runsOf(app, order);
      await assert.rejects(orders.result('undoing'), /is failed: sold out/);
      await eventually(async () => (await orders.counts()).held === 2, WITHIN);
      const held = await collect(orders.list({ phase: 'held' }));
      assert.equal(
        held.map(({ key, run }) => [key, run.version, /the bank is closed/.test(run.error ?? '')]),
        [
          ['stopped/redriven', 0, true],
          ['stopped/retried', 0, true],
        ],
      );
      assert.is(await orders.retry({ prefix: 'stopped/retried' }), 1);
      await app.redrive('order');
      for (const { key } of held) await assert.rejects(orders.result(key), /is failed: sold out/);
      await assert.rejects(orders.retry('failed'), /is final.*Start a new one/);
      await assert.rejects(retryRun(app, 'order', 'failed'), /is final.*Start a new one/);

      await orders.send('waiting', 'packed');
      await eventually(async () => (await orders.get('waiting'))?.steps.length === 4, WITHIN);
      assert.equal([(await orders.check()).misfits, (await orders.get('waiting'))?.version], [[], 0]);
      await orders.send('waiting', 'approved');
      await eventually(async () => (await orders.get('waiting'))?.phase === 'held', WITHIN);

      const all = [...readFileSync(join(options.cwd, 'effects'), 'utf8').trim().split('\n'), ...effects];
      const undone = ['failed', 'stopped/redriven', 'stopped/retried', 'undoing'];
      const expected = [
        ...[...undone, 'waiting'].map((key) => `charge ${key}`),
        ...undone.map((key) => `refund ${key}`),
      ];
      // A kill may repeat the undo that it has interrupted.
      assert.equal([...new Set(all)].sort(), expected);
      assert.is(all.filter((line) => line.startsWith('charge')).length, 5);
    },
  );

async function writeRetriedRuns(propagator: string) {
  const options = await optionsOn(propagator);
  const main = join(import.meta.dirname, 'rewound-app.js');
  const { exitCode, stderr } = await runThreadkeeper([OLD, JSON.stringify(options)], { cwd: options.cwd, main });
  assert.is(exitCode, 0, stderr);
  const world = { cwd: options.cwd, isUpgraded: true, retried: { has: () => true } };
  return { options, trip: await tripOf(THIS_CHECKOUT, world) };
}

/** A stop may repeat an effect, but only with the same idempotency key. */
function effectsOf(cwd: string, key: string): string {
  const lines = new Set(readFileSync(join(cwd, 'effects'), 'utf8').trim().split('\n'));
  const effects = Array.from(lines, (line): string[] => JSON.parse(line));
  return effects.flatMap(([of, what]) => (of === key ? what : [])).join(' ');
}

for (const propagator of ['log', 'kafka'])
  t(`on ${propagator}, a retry of a failed run finishes, wherever the upgrade has interrupted it`, async () => {
    const { options, trip } = await writeRetriedRuns(propagator);
    const undone = 'quote charge hotel vacate refund';
    assert.is(effectsOf(options.cwd, 'resetting'), undone);
    const app = defineApp({ ...options, handlers: [trip], log() {} });
    cleanUps.push(() => app.stop());
    const trips = runsOf(app, trip);
    assert.is(await trips.result('requested'), 'early');
    for (const key of ['waiting', 'repeating', 'resetting']) {
      await trips.send(key, 'approved', key);
      assert.is(await trips.result(key), key);
    }
    const repeated = `${undone} charge hotel flight`;
    for (const key of ['requested', 'waiting', 'repeating', 'resetting'])
      assert.is(effectsOf(options.cwd, key), repeated, key);

    await trips.cancel('waiting/cancelled');
    await assert.rejects(trips.result('waiting/cancelled'), /cancelled/);
    assert.is(effectsOf(options.cwd, 'waiting/cancelled'), `${repeated} vacate refund`);
    assert.equal(await app.deadLetters('trip'), []);
  });

t("a failed job stays, although the week's timer that is stored with it has fired", async () => {
  const options = await optionsOn('log');
  const main = join(import.meta.dirname, 'failed-job-app.js');
  const written = await runThreadkeeper([OLD, JSON.stringify(options)], { cwd: options.cwd, main });
  assert.match(written.stdout, /bounced.*bounced/s, written.stderr);
  const [mail, note] = await jobsOf(THIS_CHECKOUT, true);
  const app = defineApp({ ...options, handlers: [mail, note], log() {} });
  cleanUps.push(() => app.stop());
  await eventually(async () => (await runsOf(app, note).get('k')) === undefined, WITHIN);
  await eventually(async () => (await collect(app.states('mail'))).every(({ timers }) => timers.length === 0), WITHIN);
  const mails = runsOf(app, mail);
  assert.is((await mails.get('k'))?.status, 'failed');
  await mails.retry('k');
  assert.is(await mails.result('k'), 'sent');
});

t.run();
