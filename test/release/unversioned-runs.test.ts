// timeout: 900s
/** The runs that the last release has left of a workflow without a `version`. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineApp } from 'threadkeeper';
import { retryRun, runsOf } from 'threadkeeper/workflow';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { openKafkaSite } from '../support/kafka-site.ts';
import { builtRelease, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { type KillPoint, orderOf } from './unversioned-app.ts';

const t = suite('release/unversioned-runs', { timeoutMs: 400_000 });
const OLD = await builtRelease();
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

t.run();
