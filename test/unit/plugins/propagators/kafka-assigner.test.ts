/** Which member of a Kafka group gets which partitions. */

import { assignBySubscription, assignSpread, protocolOf } from '../../../../plugins/propagators/kafka/assigner.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/propagators/kafka assigner');

/** @param had  for each member, its partitions or what another program sends */
function assign(had: readonly (readonly number[] | string)[], count: number, known = count) {
  const members = had.map((partitions, at) => {
    const metadata = typeof partitions === 'string' ? partitions : protocolOf(() => ({ partitions, count })).metadata;
    return [`member ${at}`, { topics: ['in'], metadata: Buffer.from(metadata) }] as const;
  });
  const metadata = { topics: new Map([['in', { partitionsCount: known }]]) };
  const assigned = assignBySubscription('', unchecked(new Map(members)), new Set(), unchecked(metadata));
  return assigned.map(({ assignments }) => assignments.get('in')?.partitions.join('')).join(' ');
}

t('only the partitions move that balance needs', () => {
  assert.is(assign([[], [0, 2, 4], [1, 3, 5]], 6), '45 02 13');
  assert.is(
    assign(
      [
        [4, 5],
        [1, 3],
      ],
      6,
    ),
    '450 132',
  );
  assert.is(assign([[], [0]], 1), ' 0');
});

t('each partition has one member, whatever they claim, and however old the metadata of the leader is', () => {
  assert.is(assign([[0, 9], [0], '', 'null'], 4, 1), '0 1 2 3');
});

t('a member that gives way has partitions only if all members do', () => {
  const leaving = (partition: number) =>
    protocolOf(() => ({ partitions: [partition], count: 2, givesWay: true })).metadata;
  assert.is(assign([leaving(1), [0]], 2), ' 01');
  assert.is(assign([leaving(1), leaving(0)], 2), '1 0');
});

/** The owners of 30 topics with one partition each, which the first process has had so far. */
function spread(processes: readonly string[], leaving = ''): readonly (string | undefined)[] {
  return Array.from({ length: 30 }, (_, type) => {
    const topic = `job-${type}`;
    const members = processes.map((id, at) => {
      const { metadata } = protocolOf(() => ({ partitions: at === 0 ? [0] : [], count: 1, givesWay: id === leaving }));
      return [id, { topics: [topic], metadata }] as const;
    });
    const assigned = assignSpread('', unchecked(new Map(members)), new Set(), unchecked({ topics: new Map() }));
    return assigned.find(({ assignments }) => assignments.get(topic)?.partitions.length === 1)?.memberId;
  });
}

t('pipelines with one partition spread, and move only to a process that joins or from one that leaves', () => {
  const [three, four] = [spread(['a', 'b', 'c']), spread(['a', 'b', 'c', 'd'])];
  for (const id of 'abc') assert.ok(three.filter((owner) => owner === id).length >= 5, three.join(''));
  assert.equal(new Set(four.filter((owner, type) => owner !== three[type])), new Set(['d']));
  assert.equal(spread(['a', 'b', 'c', 'd'], 'd'), three);
});

t.run();
