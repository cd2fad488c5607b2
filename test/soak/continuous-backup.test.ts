// timeout: 1500s
/** The continuous backup against SeaweedFS: a bank loses its machine, its bucket fails, and two machines compete. */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Bucket } from '../../runtime/app/data/continuous-backup/bucket.ts';
import { BUCKET, CREDENTIALS, type Seaweed, startSeaweed } from '../interop/seaweedfs.ts';
import { Bank } from '../kills/bank.ts';
import { OutsideWorld } from '../kills/outside-world.ts';
import { Prng } from '../simulation/prng.ts';
import { type FaultyStore, type StoreFault, startFaultyStore } from '../support/faulty-store.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('soak/continuous backup', { timeoutMs: 1_200_000 });

const KILLS = Number(process.env.KILLS ?? 20);
/** For the kills. One starts in half the time of three. */
const REPLICAS = Number(process.env.REPLICAS ?? 1);
const FAULTS: readonly StoreFault[] = ['down', 'busy', 'slow', 'cut', 'unanswered'];

const directory = makeTemporaryDirectory('continuous-backup');
const banks: Bank[] = [];
let seaweed: Seaweed;
let store: FaultyStore;
let world: OutsideWorld | undefined;
let to = '';

t.before(async () => {
  seaweed = await startSeaweed();
  store = await startFaultyStore(seaweed.port);
});
t.before.each(() => {
  to = `s3://${BUCKET}/shop & co/${Date.now()}`;
  store.faultOf = () => null;
});
t.after.each(async () => {
  seaweed.thaw();
  await world?.close();
  world = undefined;
  for (const bank of banks.splice(0)) {
    await bank.kill9();
    assert.not.match(bank.stdout + bank.stderr, CREDENTIALS.AWS_SECRET_ACCESS_KEY);
  }
  for (const machine of ['a', 'b']) loseDisk(machine);
});
t.after(async () => {
  await store?.close();
  await seaweed?.stop();
  directory.remove();
});

function startBank(machine: string, backup: object = {}, { replicas = 1, env = {} } = {}): Bank {
  const settings = { to, endpoint: store.endpoint, everyMs: 100, leaseMs: 1000, ...backup };
  const bank = new Bank({ replicas, dataDir: join(directory.path, machine), backup: settings }, env);
  banks.push(bank);
  return bank;
}

function loseDisk(machine: string): void {
  rmSync(join(directory.path, machine), { recursive: true, force: true });
}

t(
  `a bank that is killed ${KILLS} times and loses its disk has consistent books, with all that status had promised, and the world outside has each transfer once`,
  async () => {
    const random = new Prng(Number(process.env.SEED ?? 1));
    const outside = await OutsideWorld.open(join(directory.path, 'outside.db'), REPLICAS);
    world = outside;
    const machine = { replicas: REPLICAS, env: { OUTSIDE_WORLD: JSON.stringify(outside.addresses) } };
    let least: readonly number[] = [];
    for (let kills = 0; kills < KILLS; kills += 1) {
      const bank = startBank('a', { keepMs: 4000 }, machine);
      const counts = await bank.opens(least);
      const [observed, consumed] = [outside.observed.length, outside.consumed.length];
      await outside.connect();
      await bank.until(() => outside.observed.length > observed && outside.consumed.length > consumed);
      await bank.advances();
      // Every other kill meets uploads that fail.
      if (kills % 2 === 1) store.faultOf = () => FAULTS[Math.floor(random.unit() * FAULTS.length * 3)] ?? null;
      // The first one surely loses work that the world has seen.
      if (kills === 0) {
        store.faultOf = () => 'down';
        const seen = outside.consumed.length;
        await bank.until(() => outside.consumed.length > seen + 50);
        await outside.untilWhole(outside.consumed.slice());
      }
      await delay(random.unit() * 600);
      await bank.kill9();
      await outside.disconnect();
      store.faultOf = () => null;
      least = counts.map((count, account) => Math.max(count, bank.promised[account] ?? 0));
      loseDisk('a');
    }
    const last = startBank('a', {}, machine);
    process.stdout.write(`transfers by account after ${KILLS} kills: ${await last.opens(least)}\n`);
    await outside.connect();
    await outside.untilWhole(last.transfers);
    process.stdout.write(`charges that were repeated with their key: ${outside.repeatedCalls}\n`);
    assert.ok(outside.repeatedCalls > 0);
    const { exitCode, stdout, stderr } = await runThreadkeeper(['verify', to], {
      cwd: directory.path,
      env: { ...CREDENTIALS, AWS_ENDPOINT_URL_S3: seaweed.endpoint },
    });
    assert.is(exitCode, 0, stdout + stderr);
    assert.match(stdout, 'no damage');
    assert.ok(store.requests.some((request) => /^DELETE .*moments/.test(request)));
  },
);

t(
  'the bank continues while the store is frozen, down, slow or failing in mid-upload, and a clean stop loses nothing',
  async () => {
    const bank = startBank('a', {}, { replicas: 3 });
    await bank.opens([]);
    await bank.advances();
    const transfersPass = async (): Promise<void> => {
      const [before = 0] = bank.progress.at(-1)?.counts ?? [];
      await bank.until(() => (bank.progress.at(-1)?.counts[0] ?? 0) > before + 5);
    };
    seaweed.freeze();
    await transfersPass();
    seaweed.thaw();
    await bank.advances();
    const outages = [
      ['down', /./, /cannot be reached/],
      ['busy', /./, /503 SlowDown/],
      ['cut', /^PUT .*moments/, /cannot be reached/],
      ['unanswered', /^PUT .*head/, /cannot be reached/],
    ] as const;
    for (const [fault, requests, problem] of outages) {
      store.faultOf = (request) => (requests.test(request) ? fault : null);
      await bank.until(() => problem.test(bank.progress.at(-1)?.problem ?? ''));
      await transfersPass();
      store.faultOf = () => null;
      await bank.advances();
      await bank.until(() => bank.progress.at(-1)?.problem === null);
    }
    store.faultOf = () => 'slow';
    await bank.advances();
    assert.is(await bank.signal('SIGTERM'), 0, bank.stderr);
    assert.match(bank.stderr, /the backup is failing.*works again/s);

    store.faultOf = () => 'down';
    const next = startBank('b', {}, { replicas: 3 });
    await next.until(() => next.stderr.includes('the start waits for its backup'));
    assert.is(next.stdout, '');
    store.faultOf = () => null;
    assert.equal(await next.opens([]), bank.progress.at(-1)?.counts);
  },
);

t(
  'a second machine waits for the lease, and takes over from one that is cut off, which then exits and is refused',
  async () => {
    const first = startBank('a', { leaseMs: 3_600_000 });
    await first.opens([]);
    await first.advances();
    const second = startBank('b', { endpoint: seaweed.endpoint });
    await second.until(() => second.stderr.includes('has the lease'));
    await first.advances();
    assert.is(second.stdout, '');

    // The same directory does not wait for that lease, and needs no bucket to start.
    await first.kill9();
    store.faultOf = () => 'down';
    const again = startBank('a');
    await again.opens(first.progress.at(-1)?.counts ?? []);
    assert.not.match(again.stderr, 'without a check');
    await second.kill9();
    store.faultOf = () => null;
    await again.advances();

    store.faultOf = () => 'down';
    await again.until(() => again.progress.at(-1)?.problem);
    const standby = startBank('b', { endpoint: seaweed.endpoint });
    await standby.opens(again.promised);
    await standby.advances();
    assert.not.ok(again.hasEnded);
    store.faultOf = () => null;
    assert.is(await again.ended, 1);
    assert.match(again.stderr, 'has taken over the backup');

    const stale = startBank('a');
    assert.is(await stale.ended, 1);
    assert.match(stale.stderr, /is older than the backup.*move the directory away/);
    await standby.advances();
  },
);

t('of two empty machines that start at once, exactly one runs', async () => {
  const both = ['a', 'b'].map((machine) => startBank(machine, { leaseMs: 3_600_000 }));
  const waiting = await both[0]?.until(() => both.find(({ stderr }) => stderr.includes('has the lease')));
  await both.find((bank) => bank !== waiting)?.advances();
  assert.is(waiting?.stdout, '');
});

t('a start on an empty disk fails with the cause: no conditional writes, a wrong secret, no such bucket', async () => {
  const fails = async (bank: Bank, cause: string): Promise<void> => {
    assert.is(await bank.ended, 1);
    assert.match(bank.stderr, cause);
  };
  store.faultOf = () => 'unconditional';
  await fails(startBank('a'), 'does not support conditional writes');
  store.faultOf = () => null;
  const env = { AWS_SECRET_ACCESS_KEY: `${CREDENTIALS.AWS_SECRET_ACCESS_KEY}-wrong` };
  await fails(startBank('a', {}, { env }), '403 SignatureDoesNotMatch');
  await fails(startBank('a', { to: 's3://absent/shop' }), '404 NoSuchBucket');
});

t('a listing continues over pages, and after a given name', async () => {
  const bucket = new Bucket({ to, endpoint: seaweed.endpoint, region: null, env: CREDENTIALS });
  const names = Array.from({ length: 1003 }, (_, index) => `moments/${String(index).padStart(4, '0')}`);
  for (let at = 0; at < names.length; at += 20) {
    await Promise.all(names.slice(at, at + 20).map((name) => bucket.put(name, Buffer.alloc(0))));
  }
  const listed: string[] = [];
  for await (const name of bucket.list('moments', names[0])) listed.push(name);
  assert.equal(listed, names.slice(1));
});

t.run();
