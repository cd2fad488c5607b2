/** What a pipeline does when one of its invariants is broken (E402). Each test plants a bug in one method of the product. */

import { spawnSync } from 'node:child_process';
import type { Observable } from 'rxjs';
import { OffsetTracker } from '../../../../../core/events/groups/offset-tracker.ts';
import { KeyQueue } from '../../../../../core/events/scheduling/key-queue.ts';
import type { PendingEvent } from '../../../../../core/events/scheduling/pending-event.ts';
import { Scheduler } from '../../../../../core/events/scheduling/scheduler.ts';
import { KeyStore } from '../../../../../core/events/state/key-store.ts';
import type { StoreRecord } from '../../../../../core/events/state/record-format.ts';
import { UncommittedKeys } from '../../../../../core/events/state/uncommitted-keys.ts';
import { InvariantViolation } from '../../../../../core/kit/assert.ts';
import { loadConfig } from '../../../../../runtime/app/config/load.ts';
import { EventLogTopics } from '../../../../../runtime/app/data/directory/local-topics.ts';
import { SYSTEM_SEAMS } from '../../../../../runtime/events/shared/seams.ts';
import { filesFromImage } from '../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { VIOLATIONS_FILE_VARIABLE } from '../../../../../runtime/kit/test-checks.ts';
import { TransactionWriter } from '../../../../../runtime/pipelines/base/effects/transaction-writer.ts';
import { startPipelines } from '../../../../../runtime/pipelines/pipelines.ts';
import { MapZnodes } from '../../../../../runtime/testing/map-znodes.ts';
import { VirtualClock } from '../../../../../runtime/testing/virtual-clock.ts';
import { depositPipelines } from '../../../../kills/deposits.ts';
import { EventLogWorld } from '../../../../support/event-log-world.ts';
import { eventually } from '../../../../support/eventually.ts';
import { PathRig } from '../../../../support/path-rig.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { takeViolations } from '../../../../support/violations.ts';

const t = suite('runtime/pipelines/sink/invariants');
const repairs: (() => void)[] = [];
t.after.each(async () => {
  repair();
  await PathRig.closeAll();
});

function plant<Owner extends object>(owner: Owner, bug: Partial<Owner>): void {
  const originals = Object.fromEntries(Object.keys(bug).map((name) => [name, Reflect.get(owner, name)]));
  repairs.push(() => Object.assign(owner, originals));
  Object.assign(owner, bug);
}

function repair(): void {
  for (const one of repairs.splice(0)) one();
}

/** Each key counts its events. */
async function counting() {
  const calls: string[] = [];
  const rig = await PathRig.start<number>({
    hasState: true,
    handler: () => ({
      handle: ({ id }, { state = 0 }) => {
        calls.push(`${id} sees ${state}`);
        return { state: state + 1 };
      },
    }),
  });
  await rig.publish(['first:k']);
  return { rig, calls };
}

function assertHalted(rig: PathRig<number>, claim: string): void {
  const { stall, retried, deadLetters } = rig.status;
  assert.equal([stall?.cause, retried, deadLetters], ['internal-error', 0, 0]);
  assert.match(stall?.detail ?? '', claim);
  assert.is(rig.lines.filter((line) => line.includes('is halted') && line.includes(claim)).length, 1);
  assert.match(takeViolations().join(), claim);
}

const failureOf = (changes$: Observable<unknown>) => changes$.forEach(() => {}).catch(String);

const { finish } = Scheduler.prototype;
const { apply } = KeyStore.prototype;

/** `calls`: after a restart without the bug. The event `second` runs again only if the bug came before its commit. */
const BUGS = [
  {
    bug: 'commits an event that has no result',
    plant: () => plant(Scheduler.prototype, { end() {} }),
    claim: 'E1: an event is committed once, and only with its result',
    calls: ['second sees 1', 'third sees 2'],
  },
  {
    bug: 'finishes a committed event twice',
    plant: () =>
      plant(Scheduler.prototype, {
        finish(this: Scheduler, event: PendingEvent) {
          finish.call(this, event);
          finish.call(this, event);
        },
      }),
    claim: 'E1: an event follows the table of statuses',
    calls: ['third sees 2'],
  },
  {
    bug: 'leaves a finished event in its queue',
    plant: () => plant(KeyQueue.prototype, { remove() {} }),
    claim: 'E23: a queue passes over no waiting event',
    calls: ['third sees 2'],
  },
  {
    bug: 'keeps committed state as uncommitted',
    plant: () => plant(UncommittedKeys.prototype, { settle() {} }),
    claim: 'E83: a key has uncommitted state only while a commit waits',
    calls: ['third sees 2'],
  },
];

for (const { bug, claim, ...row } of BUGS) {
  t(`a pipeline that ${bug} halts, and each event takes effect once after a restart`, async () => {
    const { rig, calls } = await counting();
    row.plant();
    await rig.publish(['second:k']);
    await rig.publish(['third:k']);
    await rig.clock.advance(60_000);
    assertHalted(rig, claim);
    assert.equal(calls.splice(0), ['first sees 0', 'second sees 1']);
    repair();
    await rig.restart();
    await rig.clock.advance(1000);
    assert.equal([calls, rig.status.stall], [row.calls, null]);
  });
}

t('a halted pipeline stays halted through a resume and a reload, and no call pretends to succeed', async () => {
  const { rig, calls } = await counting();
  plant(Scheduler.prototype, { end() {} });
  await rig.publish(['second:k']);
  repair();
  await rig.during(rig.pipelines.resume('p'));
  await rig.reload();
  await rig.publish(['third:k']);
  assertHalted(rig, 'E1');
  assert.is(calls.length, 2);
  await assert.rejects(rig.during(rig.pipelines.cancel('p', { key: 'k' })), /is halted/);
  await assert.rejects(rig.during(rig.pipelines.erase(['k'])));
  assert.is(await rig.during(rig.pipelines.drain('p')), false);
  assert.is(await rig.during(rig.pipelines.stop()), false);
});

t('reads of a halted pipeline give the cause, also those that were waiting', async () => {
  const { rig } = await counting();
  const { keys } = rig.pipelines;
  const states = keys.statesOf('p');
  const follow = () => [states.stateOf$('k'), states.touches$('k'), states.commits$(() => () => [])].map(failureOf);
  const waiting = follow();
  plant(Scheduler.prototype, { end() {} });
  await rig.publish(['second:k']);
  await rig.clock.advance(1000);
  assertHalted(rig, 'E1');
  const reads = [states.stateOf('k'), keys.countStates('p', { by: 'status' }), keys.catchUp('p', {})];
  for (const failure of await Promise.all([...waiting, ...follow(), ...reads.map((read) => read.catch(String))]))
    assert.match(String(failure), /pipeline p is halted.*E1/);
});

t('an erase whose commit is refused and tried again is no violation', async () => {
  const { rig } = await counting();
  plant(TransactionWriter.prototype, {
    async apply() {
      repair();
      throw new Error('the broker refuses the record');
    },
  });
  await rig.during(rig.pipelines.erase(['k']));
  assert.match(rig.lines.join(), 'a commit is refused, and is tried again');
  assert.equal([rig.status.keys, rig.status.stall, takeViolations()], [0, null, []]);
});

t('in production, the cheap invariants halt a pipeline, and the expensive ones do not run', async () => {
  const file = process.env[VIOLATIONS_FILE_VARIABLE];
  delete process.env[VIOLATIONS_FILE_VARIABLE];
  repairs.push(() => Object.assign(process.env, { [VIOLATIONS_FILE_VARIABLE]: file }));
  plant(Scheduler.prototype, { checkAll: () => assert.unreachable() ?? 0 });
  const { rig } = await counting();
  assert.is(rig.status.stall, null);
  plant(Scheduler.prototype, { end() {} });
  await rig.publish(['second:k']);
  assert.equal([rig.status.stall?.cause, takeViolations()], ['internal-error', []]);
});

for (const [more, claim] of [
  [-5, 'E323: the store removes only keys that it has counted'],
  [5, "E323: the store's counts equal its records"],
] as const) {
  t(`a store of keys whose count is off by ${more} is rebuilt, and the pipeline continues`, async () => {
    const { rig, calls } = await counting();
    plant(KeyStore.prototype, {
      apply(this: KeyStore, record: StoreRecord) {
        Object.assign(this.counts.partitions[record.partition] ?? {}, { keys: 1 + more });
        repair();
        apply.call(this, record);
      },
    });
    for (let count = 1; count < 6; count += 1) await rig.publish([`${count}:k`]);
    await rig.clock.advance(1000);
    assert.match(takeViolations().join(), claim);
    assert.match(rig.lines.join(), /found a bug in itself.*rebuilding its store of keys/);
    assert.equal([rig.status.keys, rig.status.stall, calls.length, calls.at(-1)], [1, null, 6, '5 sees 5']);
  });
}

t('a position that would pass an unsettled delivery is not given out', () => {
  const tracker = new OffsetTracker({ offset: 0, ahead: [] });
  plant<{ push(): number }>(Array.prototype, { push: () => 0 });
  tracker.deliver(0);
  repair();
  assert.match(assert.throws(() => tracker.placeWith(), InvariantViolation).message, 'E15');
});

t('on the event log, a position that goes back halts the pipeline before its commit', async () => {
  const znodes = new MapZnodes();
  // The clock stands still, so the offsets stay in their notes.
  const { log: eventLog } = new EventLogWorld({
    files: filesFromImage({}),
    directory: '/events',
    znodes,
    clock: new VirtualClock(),
  });
  const inline = { propagator: 'log', topics: { deposits: { partitions: 1 } }, pipelines: depositPipelines({}) };
  const pipelines = await startPipelines({
    ...(await loadConfig({ inline, env: {}, cwd: process.cwd() })),
    znodes,
    eventLog,
    localTopics: new EventLogTopics({ eventLog: async () => eventLog, dataDir: null, storeDirs: [] }),
    seams: { ...SYSTEM_SEAMS, log: { info() {}, warn() {} } },
  });
  const deposit = () => pipelines.publish('deposits', [{ type: 'deposit', partitionkey: 'k', data: 1 }]);
  const status = () => pipelines.status().pipelines[0];
  try {
    await deposit();
    await eventually(() => status()?.handled === 1);
    plant(OffsetTracker.prototype, { placeWith: () => ({ offset: 0, ahead: [] }) });
    await deposit();
    await eventually(() => status()?.stall?.cause === 'internal-error');
    assert.is(status()?.handled, 1);
    assert.match(takeViolations().join(), 'E391: a position never goes back without a seek');
  } finally {
    await pipelines.close();
    await eventLog.close();
  }
});

t('a test file fails if a process that it has started reports a violation, although its tests pass', () => {
  const url = (path: string): string => JSON.stringify(new URL(`../../../../../${path}`, import.meta.url).href);
  const child = `const { reportToTests } = await import(${url('runtime/kit/test-checks.js')});
    reportToTests(new Error('E1: planted'));`;
  const file = `import { execFileSync } from 'node:child_process';
    const t = (await import(${url('test/support/suite.js')})).suite('inner');
    t('passes', () => void execFileSync(process.execPath, ['--input-type=module', '-e', ${JSON.stringify(child)}]));
    t.run();`;
  const { status, stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', file], { encoding: 'utf8' });
  assert.match(stdout, /PROBLEM the product has broken an invariant: Error: E1: planted/);
  assert.match(stdout, 'ledger: 1 registered, 1 passed, 1 failed');
  assert.is(status, 1);
});

t.run();
