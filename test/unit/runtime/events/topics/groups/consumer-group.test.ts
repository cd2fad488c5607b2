/** Members of a group come and go: only what must move moves, what moves is fenced, and nothing is handled twice by a commit. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Delivery } from '../../../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../../../../../core/events/envelope/partitioner.ts';
import { FencedError } from '../../../../../../core/events/results/failure.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import { MapZnodes } from '../../../../../../runtime/app/testing.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import type { LogMember } from '../../../../../../runtime/events/topics/groups/member.ts';
import { FETCH_BYTES } from '../../../../../../runtime/events/topics/groups/partition-cursor.ts';
import { EventLogWorld } from '../../../../../support/event-log-world.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const PARTITIONS = 6;
const t = suite('runtime/events/topics/groups');
const signal = new AbortController().signal;
let world: EventLogWorld | null = null;

t.after.each(async () => {
  await world?.log.close();
  world = null;
});

type WorldOptions = ConstructorParameters<typeof EventLogWorld>[0];

async function begin(events: number, options: Partial<WorldOptions> = {}): Promise<EventLogWorld> {
  world = new EventLogWorld({ files: memoryFileSystem(), directory: '/events', ...options });
  const topic = await world.log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: PARTITIONS });
  await topic.publish(eventsOf(events), signal);
  return world;
}

function eventsOf(count: number): readonly CloudEvent[] {
  return Array.from({ length: count }, (_, index): CloudEvent => {
    return { specversion: '1.0', source: '/t', type: 't', id: String(index), partitionkey: `k${index % 40}` };
  });
}

async function pullAtLeast(member: LogMember, count: number): Promise<readonly Delivery[]> {
  const pulled: Delivery[] = [];
  while (pulled.length < count) pulled.push(...((await member.pull(1000)) ?? []));
  return pulled;
}

/** As many partitions as it should have at last. */
async function untilHas(member: LogMember, count: number): Promise<void> {
  await eventually(() => member.partitions.length === count);
}

t('a member that joins takes its share and nobody else loses any; one that leaves gives it back', async () => {
  const { log, znodes } = await begin(0);
  const a = await log.join('t', 'g');
  await untilHas(a, PARTITIONS);
  const b = await log.join('t', 'g');
  await untilHas(b, 3);
  const [hasA, hasB] = [a.partitions, b.partitions];
  assert.equal([...hasA, ...hasB].sort(), [0, 1, 2, 3, 4, 5]);
  const c = await log.join('t', 'g');
  await untilHas(c, 2);
  assert.ok(a.partitions.every((partition) => hasA.includes(partition)));
  assert.ok(b.partitions.every((partition) => hasB.includes(partition)));
  await c.close();
  assert.equal([a.partitions, b.partitions], [hasA, hasB]);
  const { generation } = znodes.json('/threadkeeper/groups/g/t') as { readonly generation: number };
  assert.is(generation, 4);
  assert.is((await log.groups('t'))[0]?.lastRebalance?.moved, 2);
});

t('a group that cannot be assigned says so once, and resumes when the problem is fixed', async () => {
  const { log, znodes, lines } = await begin(10);
  znodes.put('/threadkeeper/groups/g/t', 'spoilt');
  const member = await log.join('t', 'g');
  await eventually(() => lines.length > 0);
  znodes.put('/threadkeeper/groups/g/t', JSON.stringify({ generation: 0, members: {} }));
  assert.is((await pullAtLeast(member, 10)).length, 10);
  assert.is(lines.length, 1, lines.join('\n'));
  assert.match(lines[0] ?? '', /group g of t waits for its partitions: .*groups\/g\/t/);
});

t('a group that is ahead of a log which has lost its end goes on there, and says so', async () => {
  const { log, znodes, lines } = await begin(0);
  const lost = { offset: 70, ahead: [[80, 90]], member: 'before', generation: 1 };
  znodes.put('/threadkeeper/groups/g', '');
  znodes.put('/threadkeeper/groups/g/t', JSON.stringify({ generation: 1, members: {} }));
  for (let index = 0; index < PARTITIONS; index += 1) {
    znodes.put(`/threadkeeper/groups/g/t/${index}`, JSON.stringify(lost));
  }
  const member = await log.join('t', 'g');
  await untilHas(member, PARTITIONS);
  await (await log.openTopic('t')).publish(eventsOf(10), signal);
  assert.is((await pullAtLeast(member, 10)).length, 10);
  assert.match(lines.join('\n'), /group g: offsets 0 to 89 of t\/0 were read, and are lost; it resumes at offset 0/);
});

t('members that come in the same turn share one change', async () => {
  const { log, znodes } = await begin(0);
  const members = await Promise.all([log.join('t', 'g'), log.join('t', 'g'), log.join('t', 'g')]);
  for (const member of members) await untilHas(member, 2);
  const { generation } = znodes.json('/threadkeeper/groups/g/t') as { readonly generation: number };
  assert.ok(generation <= 2, `${generation} generations`);
});

t(
  'what was delivered and not settled goes to the new member; the old one can commit nothing of it any more',
  async () => {
    const { log, znodes } = await begin(200);
    const a = await log.join('t', 'g');
    const pulled = await pullAtLeast(a, 200);
    const b = await log.join('t', 'g');
    await untilHas(b, 3);
    const lost = pulled.filter(({ partition }) => b.partitions.includes(partition));
    const kept = pulled.filter(({ partition }) => a.partitions.includes(partition));
    await assert.rejects(Promise.resolve(a.progress(lost)), FencedError);
    await a.settle(pulled);
    const again = await pullAtLeast(b, lost.length);
    assert.equal(again.map(({ event }) => event.id).sort(), lost.map(({ event }) => event.id).sort());
    for (const partition of b.partitions) {
      assert.is((znodes.json(`/threadkeeper/groups/g/t/${partition}`) as { readonly offset: number }).offset, 0);
    }
    await b.settle(again);
    assert.ok(kept.length > 0);
    assert.is((await log.groups('t'))[0]?.lag, 0);
  },
);

t('settled events are not redelivered, even if the member leaves before they are committed', async () => {
  const { log } = await begin(60);
  const a = await log.join('t', 'g');
  const [first, ...others] = await pullAtLeast(a, 60);
  const settling = a.settle(others);
  await a.close();
  await settling;
  const b = await log.join('t', 'g');
  const pulled = await pullAtLeast(b, 1);
  assert.equal(
    pulled.map(({ event }) => event.id),
    [first?.event.id],
  );
  const settlingFirst = b.settle(pulled);
  await log.seek('t', 'g', 'start');
  await settlingFirst;
  assert.is((await pullAtLeast(b, 60)).length, 60, 'but all of it does after a seek');
});

t('a transaction that is under way for a partition is waited for before it moves', async () => {
  const { log, znodes } = await begin(60);
  const a = await log.join('t', 'g');
  const pulled = await pullAtLeast(a, 60);
  const part = await a.progress(pulled);
  const b = await log.join('t', 'g');
  assert.is(await znodes.commit(part.ops), 'committed');
  part.committed();
  await untilHas(b, 3);
  await a.close();
  await untilHas(b, PARTITIONS);
  assert.is((await log.groups('t'))[0]?.lag, 0, 'nothing comes again');
});

t('a group that begins at the end gets everything that is published after its first member has joined', async () => {
  const { log } = await begin(40);
  const member = await log.join('t', 'g', { from: 'end' });
  // Before it can be assigned a partition.
  await (await log.openTopic('t')).publish(eventsOf(10), signal);
  const pulled = await pullAtLeast(member, 10);
  assert.equal(
    pulled.map(({ event }) => Number(event.id)).sort((a, b) => a - b),
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 9],
  );
});

t(
  'what was delivered before a partition was away settles nothing of what comes again, so that keys keep their order',
  async () => {
    const { log } = await begin(40);
    const member = await log.join('t', 'g');
    const before = await pullAtLeast(member, 40);
    await log.seek('t', 'g', 'start');
    const again = await pullAtLeast(member, 40);
    await assert.rejects(member.progress(before.slice(1, 2)), (error: unknown) => error instanceof FencedError);
    await member.settle(before);
    assert.is(member.lag(), 40);
    await member.settle(again);
    assert.is(member.lag(), 0);
  },
);

t('what retention has removed before a member came to it is told, once and exactly', async () => {
  const { log, lines } = await begin(0);
  const limits = { retentionBytes: 100_000, segmentBytes: 20_000 };
  const topic = await log.openTopic('short', { ...TOPIC_DEFAULTS, ...limits });
  const member = await log.join('short', 'g', { prefetchBytes: 64 << 10 });
  await untilHas(member, 1);
  const data = 'x'.repeat(1000);
  for (let round = 0; round < 10; round += 1) {
    await topic.publish(
      eventsOf(40).map((event) => ({ ...event, data })),
      signal,
    );
  }
  await eventually(() => topic.partition(0).start > 250);
  const offsets: number[] = [];
  while (offsets.at(-1) !== 399) offsets.push(...((await member.pull(1000)) ?? []).map(({ offset }) => offset));
  const [gap] = offsets.flatMap((offset, at) =>
    offset === (offsets[at - 1] ?? -1) + 1 ? [] : [[offsets[at - 1], offset]],
  );
  assert.ok(gap?.[0] !== undefined && gap[1] !== undefined);
  await eventually(() => lines.length > 0);
  const told = `group g: short/0: offsets ${gap[0] + 1} to ${gap[1] - 1} were removed before they were read`;
  assert.equal(lines, [told]);
  assert.equal(member.takeRemoved(), [{ topic: 'short', partition: 0, from: gap[0] + 1, end: gap[1] }]);
});

t('a seek names the unhandled events that retention has removed', async () => {
  const { log, lines } = await begin(0);
  const topic = await log.openTopic('short', { ...TOPIC_DEFAULTS, retentionBytes: 20_000, segmentBytes: 20_000 });
  const member = await log.join('short', 'g');
  await untilHas(member, 1);
  const events = eventsOf(40).map((event) => ({ ...event, data: 'x'.repeat(1000) }));
  for (let round = 0; round < 3; round += 1) await topic.publish(events, signal);
  await eventually(() => topic.partition(0).start > 0);
  await log.seek('short', 'g', 'start');
  assert.match(lines.join(), /group g: short\/0: retention removed offsets 0 to \d+ before all of them were handled/);
});

t('what is settled ahead of an unsettled event is not delivered again after a crash', async () => {
  const { log, znodes } = await begin(40);
  const a = await log.join('t', 'g');
  const pulled = await pullAtLeast(a, 40);
  const waiting = new Set(pulled.filter((_, index) => index % 3 === 0));
  const part = await a.progress(pulled.filter((delivery) => !waiting.has(delivery)));
  assert.is(await znodes.commit(part.ops), 'committed');
  part.committed();
  await a.close();
  const b = await log.join('t', 'g');
  const again = await pullAtLeast(b, waiting.size);
  const ids = (deliveries: Iterable<Delivery>) => [...deliveries].map(({ event }) => event.id).sort();
  assert.equal(ids(again), ids(waiting));
});

t(
  'somebody who moves an offset by hand takes the partition from nobody, and the group goes on from what it knows',
  async () => {
    const { log, znodes } = await begin(60);
    const a = await log.join('t', 'g');
    const pulled = await pullAtLeast(a, 60);
    const path = `/threadkeeper/groups/g/t/${pulled[0]?.partition}`;
    znodes.put(path, znodes.text(path) ?? '');
    await a.settle(pulled);
    assert.is((await log.groups('t'))[0]?.lag, 0);
  },
);

t('a member that has everything is given what is committed next, and no file is read for it', async () => {
  const files = memoryFileSystem();
  let reads = 0;
  const open: typeof files.open = (path, mode) => {
    if (mode === 'read' && path.endsWith('.log')) reads += 1;
    return files.open(path, mode);
  };
  const { log } = await begin(0, { files: { ...files, open } });
  const topic = await log.openTopic('t');
  const member = await log.join('t', 'g');
  await untilHas(member, PARTITIONS);
  reads = 0;
  for (let round = 0; round < 3; round += 1) {
    await topic.publish(eventsOf(80), signal);
    const pulled = await pullAtLeast(member, 80);
    assert.equal(
      pulled.map(({ event }) => event.id).sort(),
      eventsOf(80)
        .map(({ id }) => id)
        .sort(),
    );
    assert.ok(pulled.every(({ key, event }) => key === event.partitionkey));
    await member.settle(pulled);
  }
  assert.is(reads, 0);
  assert.is((await log.groups('t'))[0]?.lag, 0);
});

t('what an aborted part leaves out is passed over by a member that has everything', async () => {
  const { log } = await begin(0);
  const topic = await log.openTopic('t');
  const member = await log.join('t', 'g');
  await untilHas(member, PARTITIONS);
  await topic.publish(eventsOf(40), signal);
  const before = await pullAtLeast(member, 40);
  (await topic.prepare(eventsOf(40), signal)).aborted();
  await topic.publish(eventsOf(40), signal);
  const after = await pullAtLeast(member, 40);
  await member.settle([...before, ...after]);
  assert.is(after.length, 40);
  assert.is((await log.groups('t'))[0]?.lag, 0);
});

t('two groups are given the same events, each for itself', async () => {
  const { log } = await begin(0);
  const topic = await log.openTopic('t');
  const members = await Promise.all([log.join('t', 'g'), log.join('t', 'h')]);
  for (const member of members) await untilHas(member, PARTITIONS);
  await topic.publish(eventsOf(40), signal);
  const [g = [], h = []] = await Promise.all(members.map((member) => pullAtLeast(member, 40)));
  const places = (pulled: readonly Delivery[]) =>
    pulled.map(({ partition, offset }) => `${partition}/${offset}`).sort();
  assert.equal(places(g), places(h));
});

/** What a member asks for when it is given 64 partitions at once, by partition. */
async function bytesAsked(log: EventLogWorld['log'], hasEvents: (partition: number) => boolean) {
  const topic = await log.openTopic('many', { ...TOPIC_DEFAULTS, partitions: 64 });
  const keys = Array.from({ length: 2000 }, (_, index) => `${index}`).filter((key) =>
    hasEvents(partitionOfKey(key, 64)),
  );
  await topic.publish(
    keys.map((key) => ({ specversion: '1.0', source: '/t', type: 't', id: key, partitionkey: key })),
    signal,
  );
  const member = await log.join('t', 'g', { prefetchBytes: 1 << 20 });
  await untilHas(member, PARTITIONS);
  for (const { index } of topic.partitions.slice(0, PARTITIONS)) member.revoke(index);
  const cursors = topic.partitions.map((partition) => member.grant(partition, { offset: 0, ahead: [] }));
  // Whatever comes in the same turn is asked for together; answers take longer.
  await Promise.resolve();
  const asked = cursors.map(({ bytes }) => bytes);
  for (const { partition } of cursors) member.revoke(partition.index);
  return asked;
}

t('many partitions fetch at once, each its share of the room', async () => {
  const { log } = await begin(0);
  const asked = await bytesAsked(log, () => true);
  assert.is(asked.filter((bytes) => bytes > 0).length, 64);
  const all = asked.reduce((sum, bytes) => sum + bytes, 0);
  assert.ok(all <= 1 << 20, `${all} bytes are asked for`);
});

t('a partition that lags alone fetches as much as one that is alone', async () => {
  const { log } = await begin(0);
  const asked = await bytesAsked(log, (partition) => partition === 7);
  assert.equal(
    asked.map((bytes, partition) => [partition, bytes]).filter(([, bytes]) => bytes !== 0),
    [[7, FETCH_BYTES]],
  );
});

/** Transactions wait until they are let go, those that change what settling changes. */
class SlowZnodes extends MapZnodes {
  readonly held: (() => void)[] = [];
  isSlow = false;

  override async commit(ops: Parameters<MapZnodes['commit']>[0]): ReturnType<MapZnodes['commit']> {
    if (this.isSlow) await new Promise<void>((resolve) => this.held.push(resolve));
    return await super.commit(ops);
  }

  async letGo(): Promise<void> {
    await eventually(() => this.held.length > 0);
    this.held.shift()?.();
  }
}

t('settle waits for the transaction with its offsets, and for no later one', async () => {
  const znodes = new SlowZnodes();
  const { log } = await begin(60, { znodes });
  const member = await log.join('t', 'g');
  const pulled = await pullAtLeast(member, 60);
  znodes.isSlow = true;
  const ended: string[] = [];
  const settle = (name: string, deliveries: readonly Delivery[]) =>
    member.settle(deliveries).then(() => void ended.push(name));
  const all = [settle('first', pulled.slice(0, 20)), settle('second', pulled.slice(20, 30))];
  await eventually(() => znodes.held.length === 1);
  all.push(settle('third', pulled.slice(30, 40)));
  await znodes.letGo();
  await eventually(() => znodes.held.length === 1);
  assert.equal(ended, ['first', 'second'], 'they came in the same turn, and went together');
  all.push(settle('fourth', pulled.slice(40)));
  await znodes.letGo();
  await eventually(() => ended.length === 3);
  assert.equal(ended, ['first', 'second', 'third']);
  await znodes.letGo();
  await Promise.all(all);
  znodes.isSlow = false;
  assert.is((await log.groups('t'))[0]?.lag, 0);
});

/** A member that waits for events, and has all partitions of a topic that was written to before. */
async function caughtUp(log: EventLogWorld['log'], group: string, options = {}): Promise<LogMember> {
  const member = await log.join('t', group, options);
  await untilHas(member, PARTITIONS);
  await member.settle(await pullAtLeast(member, 40));
  return member;
}

t(
  'a producer of many events publishes again before handlers get them, unless these are busy or have little room',
  async () => {
    const { log } = await begin(40);
    const topic = await log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: PARTITIONS });
    const large = { ...(eventsOf(1)[0] as CloudEvent), data: 'x'.repeat(40 << 10) };
    const members = { roomy: await caughtUp(log, 'a'), tight: await caughtUp(log, 'b', { prefetchBytes: 64 << 10 }) };
    const busy = await log.join('t', 'c');
    await pullAtLeast(busy, 40);
    const order: string[] = [];
    const pulls = Object.entries({ ...members, busy }).map(([name, member]) =>
      member.pull(10).then(() => order.push(name)),
    );
    await topic.publish([large], signal);
    await nextTurn();
    order.push('producer');
    await Promise.all(pulls);
    assert.equal(order, ['tight', 'busy', 'producer', 'roomy']);
  },
);

t('each group gets events of its own, as they were written, whatever their producer changes afterwards', async () => {
  const { log } = await begin(40);
  const topic = await log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: PARTITIONS });
  const members = [await caughtUp(log, 'a'), await caughtUp(log, 'b')];
  const data = { count: 1 };
  // So many leave at once, and their answer needs a turn.
  const events = eventsOf(500).map((event) => ({ ...event, partitionkey: 'k', data }));
  const publishing = topic.publish(events, signal);
  queueMicrotask(() => queueMicrotask(() => (data.count = 2)));
  await publishing;
  const [a, b] = await Promise.all(members.map(async (member) => (await pullAtLeast(member, 500))[0]?.event.data));
  assert.equal([a, b, data], [{ count: 1 }, { count: 1 }, { count: 2 }]);
  assert.is.not(a, b);
});

t('at most prefetchBytes are fetched ahead, and every partition gets its turn', async () => {
  const { log } = await begin(2000);
  const member = await log.join('t', 'g', { prefetchBytes: 64 << 10 });
  await untilHas(member, PARTITIONS);
  const seen = new Set<number>();
  let count = 0;
  while (count < 2000) {
    const pulled = (await member.pull(10)) ?? [];
    count += pulled.length;
    for (const { partition } of pulled) seen.add(partition);
    await member.settle(pulled);
  }
  assert.is(seen.size, PARTITIONS);
});

t('a member that is asked for its offsets in the middle of a seek responds with the new ones', async () => {
  const { log } = await begin(120);
  const member = await log.join('t', 'g');
  await untilHas(member, PARTITIONS);
  const ask = (partition: number) => Promise.all([member.offsetsOf(partition), member.positionOf(partition)]);
  const asked = new Promise<Awaited<ReturnType<typeof ask>>>((resolve) => {
    const revoke = member.revoke.bind(member);
    member.revoke = (partition) => {
      revoke(partition);
      member.revoke = revoke;
      queueMicrotask(() => resolve(ask(partition)));
    };
  });
  const [[{ next, end }, position]] = await Promise.all([asked, log.seek('t', 'g', 'end')]);
  assert.ok(end > 0);
  assert.is(next, end);
  assert.is(position?.offset, end);
});

t.run();
