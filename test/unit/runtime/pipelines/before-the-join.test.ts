/** A process has started on an external broker, and its group has not given it any partition yet. */

import { NEVER } from 'rxjs';
import { defineHandler } from '../../../../core/hooks/define.ts';
import { MapZnodes, VirtualClock } from '../../../../runtime/app/testing.ts';
import { loadWithoutLog } from '../../../support/pipelines.ts';
// Loaded here, because the virtual clock does not wait for an import.
import '../../../../runtime/pipelines/operations/maintenance/grow.ts';
import { openBrokerGroups } from '../../../../runtime/events/topics/groups/broker-member.ts';
import { type Pipelines, startPipelines } from '../../../../runtime/pipelines/pipelines.ts';
import { range } from '../../../support/handler-rig.ts';
import { withChildren } from '../../../support/map-tree.ts';
import { ModelBroker } from '../../../support/model-broker.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('runtime/pipelines/before the join');
const KEYS = range(8, (at) => `k${at}`);
const MINUTE_MS = 60_000;
let clock: VirtualClock;
let broker: ModelBroker;
let pipelines: Pipelines;

/** A key's state lists the types of its events. A read adds those that are not handled yet. */
const use = defineHandler<undefined, string[]>({
  name: 'types',
  state: true,
  view: {
    show: (state) => state,
    store: (state) => ({ state }),
    read: ({ state = [], unhandled }) => ({ value: [state, unhandled.map(({ event }) => event.type)].flat() }),
  },
  create: () => ({ handle: ({ type }, { state = [] }) => ({ state: [...state, type] }) }),
});

t.before.each(async () => {
  clock = new VirtualClock();
  // With this chance, a member gets its partitions after a second.
  broker = new ModelBroker(clock, () => 0.5);
  const [znodes, ownId] = [new MapZnodes(), 'only'];
  const inline = { pipelines: [{ name: 'p', topic: 'in', propagator: { use: broker.plugin }, handler: { use } }] };
  const processes = { ownId, readIds: async () => [ownId] };
  pipelines = await startPipelines({
    ...(await loadWithoutLog(inline)),
    znodes,
    brokerGroups: async (seams, signal) => openBrokerGroups(withChildren(znodes), seams, signal, processes),
    sharing: { process: ownId, machine: 'one', neighbours: { ownId, onGone: () => () => {} } },
    watch: () => unchecked(NEVER),
    seams: {
      clock,
      random: () => 0.5,
      log: { info() {}, warn() {} },
      startTimer: (ms, ring) => clock.startTimer(ms, ring),
    },
  });
});
t.after.each(() => pipelines.close());

function sendToEachKey(type: string): void {
  const source = '/test';
  broker
    .topic('in')
    .append(KEYS.map((key) => ({ specversion: '1.0', source, id: type + key, type, partitionkey: key })));
}

async function readEachKey(): Promise<unknown[]> {
  const reads = Promise.all(KEYS.map((key) => pipelines.keys.peeksOf('p').once(key, null)));
  await clock.advance(MINUTE_MS);
  return await reads;
}

t('a read has the unread events, also if the broker is away', async () => {
  sendToEachKey('first');
  broker.problem = 'the broker does not respond';
  assert.equal(await readEachKey(), Array(KEYS.length).fill(['first']));
});

t('a growth waits for the unread events, so that each key keeps its order', async () => {
  // More than one fetch brings.
  const unread = range(10, String);
  for (const type of unread) sendToEachKey(type);
  const growing = pipelines.growExternalTopic('in', 4).then(() => sendToEachKey('last'));
  await clock.advance(MINUTE_MS);
  await growing;
  assert.equal(await readEachKey(), Array(KEYS.length).fill([...unread, 'last']));
});

t.run();
