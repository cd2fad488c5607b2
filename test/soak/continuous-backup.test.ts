// timeout: 1500s
/** The continuous backup against SeaweedFS: a bank loses its machine, and its bucket fails. */

import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Bucket } from '../../runtime/app/data/continuous-backup/bucket.ts';
import { BankSite } from '../interop/bank-site.ts';
import { CREDENTIALS } from '../interop/seaweedfs.ts';
import { OutsideWorld } from '../kills/outside-world.ts';
import { Prng } from '../simulation/prng.ts';
import type { StoreFault } from '../support/faulty-store.ts';
import { assert, suite } from '../support/suite.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('soak/continuous backup', { timeoutMs: 1_200_000 });

const KILLS = Number(process.env.KILLS ?? 20);
/** For the kills. One starts in half the time of three. */
const REPLICAS = Number(process.env.REPLICAS ?? 1);
const FAULTS: readonly StoreFault[] = ['down', 'busy', 'slow', 'cut', 'unanswered'];

let world: OutsideWorld | undefined;
t.after.each(async () => {
  await world?.close();
  world = undefined;
});
const site = new BankSite(t);

t(
  `a bank that is killed ${KILLS} times and loses its disk has consistent books, with all that status had promised, and the world outside has each transfer once`,
  async () => {
    const random = new Prng(Number(process.env.SEED ?? 1));
    const outside = await OutsideWorld.open(join(site.directory.path, 'outside.db'), REPLICAS);
    world = outside;
    const machine = { replicas: REPLICAS, env: { OUTSIDE_WORLD: JSON.stringify(outside.addresses) } };
    let least: readonly number[] = [];
    for (let kills = 0; kills < KILLS; kills += 1) {
      const bank = site.startBank('a', { keepMs: 4000 }, machine);
      const counts = await bank.opens(least);
      const [observed, consumed] = [outside.observed.length, outside.consumed.length];
      await outside.connect();
      await bank.until(() => outside.observed.length > observed && outside.consumed.length > consumed);
      await bank.advances();
      // Every other kill meets uploads that fail.
      if (kills % 2 === 1) site.store.faultOf = () => FAULTS[Math.floor(random.unit() * FAULTS.length * 3)] ?? null;
      // The first one surely loses work that the world has seen.
      if (kills === 0) {
        site.store.faultOf = () => 'down';
        const seen = outside.consumed.length;
        await bank.until(() => outside.consumed.length > seen + 50);
        await outside.untilWhole(outside.consumed.slice());
      }
      await delay(random.unit() * 600);
      await bank.kill9();
      await outside.disconnect();
      site.store.faultOf = () => null;
      least = counts.map((count, account) => Math.max(count, bank.promised[account] ?? 0));
      site.loseDisk('a');
    }
    const last = site.startBank('a', {}, machine);
    process.stdout.write(`transfers by account after ${KILLS} kills: ${await last.opens(least)}\n`);
    await outside.connect();
    await outside.untilWhole(last.transfers);
    process.stdout.write(`charges that were repeated with their key: ${outside.repeatedCalls}\n`);
    assert.ok(outside.repeatedCalls > 0);
    const { exitCode, stdout, stderr } = await runThreadkeeper(['verify', site.to], {
      cwd: site.directory.path,
      env: { ...CREDENTIALS, AWS_ENDPOINT_URL_S3: site.seaweed.endpoint },
    });
    assert.is(exitCode, 0, stdout + stderr);
    assert.match(stdout, 'no damage');
    assert.ok(site.store.requests.some((request) => /^DELETE .*moments/.test(request)));
  },
);

t(
  'the bank continues while the store is frozen, down, slow or failing in mid-upload, and a clean stop loses nothing',
  async () => {
    const bank = site.startBank('a', {}, { replicas: 3 });
    await bank.opens([]);
    await bank.advances();
    const transfersPass = async (): Promise<void> => {
      const [before = 0] = bank.progress.at(-1)?.counts ?? [];
      await bank.until(() => (bank.progress.at(-1)?.counts[0] ?? 0) > before + 5);
    };
    site.seaweed.freeze();
    await transfersPass();
    site.seaweed.thaw();
    await bank.advances();
    const outages = [
      ['down', /./, /cannot be reached/],
      ['busy', /./, /503 SlowDown/],
      ['cut', /^PUT .*moments/, /cannot be reached/],
      ['unanswered', /^PUT .*head/, /cannot be reached/],
    ] as const;
    for (const [fault, requests, problem] of outages) {
      site.store.faultOf = (request) => (requests.test(request) ? fault : null);
      await bank.until(() => problem.test(bank.progress.at(-1)?.problem ?? ''));
      await transfersPass();
      site.store.faultOf = () => null;
      await bank.advances();
      await bank.until(() => bank.progress.at(-1)?.problem === null);
    }
    site.store.faultOf = () => 'slow';
    await bank.advances();
    assert.is(await bank.signal('SIGTERM'), 0, bank.stderr);
    assert.match(bank.stderr, /the backup is failing.*works again/s);

    site.store.faultOf = () => 'down';
    const next = site.startBank('b', {}, { replicas: 3 });
    await next.until(() => next.stderr.includes('the start waits for its backup'));
    assert.is(next.stdout, '');
    site.store.faultOf = () => null;
    assert.equal(await next.opens([]), bank.progress.at(-1)?.counts);
  },
);

t('a listing continues over pages, and after a given name', async () => {
  const bucket = new Bucket({ to: site.to, endpoint: site.seaweed.endpoint, region: null, env: CREDENTIALS });
  const names = Array.from({ length: 1003 }, (_, index) => `moments/${String(index).padStart(4, '0')}`);
  for (let at = 0; at < names.length; at += 20) {
    await Promise.all(names.slice(at, at + 20).map((name) => bucket.put(name, Buffer.alloc(0))));
  }
  const listed: string[] = [];
  for await (const name of bucket.list('moments', names[0])) listed.push(name);
  assert.equal(listed, names.slice(1));
});

t.run();
