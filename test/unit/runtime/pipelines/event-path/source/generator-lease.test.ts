/** A generator that other processes could run as well: it runs while its lease lasts, and moves no checkpoint after that. */

import { MapZnodes } from '../../../../../../runtime/app/testing.ts';
import { SYSTEM_SEAMS } from '../../../../../../runtime/events/shared/seams.ts';
import type { GeneratorLease } from '../../../../../../runtime/pipelines/base/config/sharing.ts';
import { type Pipelines, startPipelines } from '../../../../../../runtime/pipelines/pipelines.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { loadWithoutLog, testPlugin } from '../../../../../support/pipelines.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const leased = suite('pipeline/generator lease');

const LEASE = '/lease';
const CHECKPOINT = '/threadkeeper/pipelines/numbers/checkpoint';
const neighbours = { ownId: 'one', onGone: () => () => undefined };

let pipelines: Pipelines | null = null;
leased.after.each(async () => {
  await pipelines?.close();
  pipelines = null;
});

async function begin(znodes: MapZnodes): Promise<Pipelines> {
  const generator = { use: testPlugin('counting-generator'), options: { count: 1_000_000_000, keys: 1 } };
  const inline = { pipelines: [{ name: 'numbers', topic: 'numbers', generator }] };
  const { config, directory } = await loadWithoutLog(inline);
  const log = { info: () => undefined, warn: () => undefined };
  const sharing = { process: 'one', machine: 'here', neighbours };
  pipelines = await startPipelines({ config, directory, znodes, sharing, seams: { ...SYSTEM_SEAMS, log } });
  return pipelines;
}

function statusOf(of: Pipelines) {
  const [status] = of.status().pipelines;
  assert.ok(status);
  return status;
}

async function reached(znodes: MapZnodes): Promise<number> {
  return Number(String((await znodes.read(CHECKPOINT))?.data ?? 0));
}

leased('without a lease it stands by; with one it runs, and once that is gone its checkpoint stays', async () => {
  const znodes = new MapZnodes();
  await znodes.commit([{ type: 'create', path: LEASE, data: new Uint8Array(0) }]);
  const running = await begin(znodes);
  assert.is(statusOf(running).generator, 'standby');
  const lost = new AbortController();
  const lease: GeneratorLease = {
    signal: lost.signal,
    isValid: true,
    standbySince: 0,
    check: { type: 'check', path: LEASE, version: -1 },
  };
  await running.lifecycle.lend('numbers', lease);
  await eventually(async () => (await reached(znodes)) > 0);
  // Another process may have it from now on, and this one does not know that yet.
  await znodes.commit([{ type: 'delete', path: LEASE, version: -1 }]);
  const last = await reached(znodes);
  const { generated } = statusOf(running);
  await eventually(() => statusOf(running).generated > generated + 1000);
  assert.is(await reached(znodes), last);
  lost.abort(new Error('the session is in doubt'));
  await eventually(() => statusOf(running).generator === 'ended');
  await running.lifecycle.withdraw('numbers');
  assert.is(statusOf(running).generator, 'standby');
  assert.is(await reached(znodes), last);
});

leased('a generator that is withdrawn has written its checkpoint, and goes on from there', async () => {
  const znodes = new MapZnodes();
  await znodes.commit([{ type: 'create', path: LEASE, data: new Uint8Array(0) }]);
  const running = await begin(znodes);
  const lease: GeneratorLease = {
    signal: new AbortController().signal,
    isValid: true,
    standbySince: 0,
    check: { type: 'check', path: LEASE, version: -1 },
  };
  await running.lifecycle.lend('numbers', lease);
  await eventually(() => statusOf(running).generated > 100);
  await running.lifecycle.withdraw('numbers');
  assert.is(await reached(znodes), statusOf(running).generated);
  await running.lifecycle.lend('numbers', lease);
  await eventually(() => statusOf(running).generated > 200);
  await running.lifecycle.withdraw('numbers');
  assert.is(await reached(znodes), statusOf(running).generated);
});

leased.run();
