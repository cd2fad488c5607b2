/** An unavailable service holds up only the keys and tenants that use it. */

import { UnavailableError } from '../../../../../core/events/results/failure.ts';
import { range } from '../../../../support/handler-rig.ts';
import { PathRig } from '../../../../support/path-rig.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/pipelines/sink/outages');
t.after.each(() => PathRig.closeAll());

/** Keys that begin with `down` fail while the service is down. */
async function withOutage() {
  const service = { isDown: true, tried: new Set<unknown>(), done: [] as string[] };
  const rig = await PathRig.start({
    settings: { concurrency: 10, retry: { delayMs: 10_000, maxDelayMs: 10_000, jitter: 0 } },
    handler: () => ({
      handle({ id, partitionkey }) {
        service.tried.add(partitionkey);
        if (service.isDown && String(partitionkey).startsWith('down')) throw new UnavailableError('503');
        service.done.push(id);
      },
    }),
  });
  return { rig, service };
}

for (const [events, keys] of [
  [5000, 1],
  [1500, 1500],
] as const)
  t(
    `${events} failing events of ${keys} keys don't keep another key from being read, and are all handled later`,
    async () => {
      const { rig, service } = await withOutage();
      await rig.publish(range(events, (n) => `${n}:down${n % keys}`));
      await rig.publish(['up']);
      await rig.clock.advance(5000);
      assert.equal(service.done.splice(0), ['up']);
      service.isDown = false;
      await rig.restart(20_000);
      await rig.clock.advance(20_000);
      assert.equal(
        keys === 1 ? service.done : service.done.sort((a, b) => Number(a) - Number(b)),
        range(events, String),
      );
    },
  );

for (const [events, keys, storedMax] of [
  [14_000, 20, 11_100],
  [5000, 5000, 2100],
] as const)
  t(
    `in a total outage of ${keys} keys, the rest of the backlog stays in its topic, and the status says so`,
    async () => {
      const { rig, service } = await withOutage();
      await rig.publish(range(events, (n) => `${n}:down${n % keys}`));
      await rig.clock.advance(25_000);
      assert.ok(
        rig.status.stored < storedMax && service.tried.size < 2100,
        `${rig.status.stored}, ${service.tried.size}`,
      );
      assert.match(rig.status.stall?.detail ?? '', /503; so many wait that it reads no more/);
    },
  );

for (const kind of ['events', 'tasks'])
  t(`retryAfterMs pauses the ${kind} of its tenant, and no others`, async () => {
    const calls: unknown[] = [];
    const call = (key: unknown): void => {
      if (calls.push(key) === 1) throw new UnavailableError('429', { retryAfterMs: 60_000 });
    };
    const rig = await PathRig.start({
      settings: { concurrency: 10, limits: { perTenant: {} } },
      declares: kind === 'tasks' ? { tasks: true } : {},
      handler: () =>
        kind === 'tasks'
          ? { handle: () => ({ tasks: { job: {} } }), runTask: ({ key }) => call(key), onTask: () => {} }
          : { handle: ({ partitionkey }) => call(partitionkey) },
    });
    await rig.publish(['a/1']);
    await rig.publish(['a/2', 'a/3', 'b/1']);
    await rig.clock.advance(59_000);
    assert.equal(calls, ['a/1', 'b/1']);
    assert.equal(
      rig.status.tenants?.map(({ tenant, heldBy }) => [tenant, heldBy]),
      [['a', 'outage']],
    );
    await rig.clock.advance(1100);
    assert.equal(calls.slice(2).sort(), ['a/1', 'a/2', 'a/3']);
  });

t.run();
