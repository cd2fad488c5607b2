import {
  afterAbort,
  afterStart,
  encodeMoves,
  heldTopics,
  isLogClosed,
  parseMoves,
  type Side,
  staleTopics,
  type TopicMove,
  type TopicMoves,
  unfinishedTopics,
} from '../../../../../core/events/move/topic-moves.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/move/topic-moves');

function moves(to: Side, step: TopicMove['step'], ...topics: readonly string[]): TopicMoves {
  return new Map(topics.map((name) => [name, { to, step, address: 'kafka://k:1', name }]));
}

const sides = (named: Readonly<Record<string, Side>>) => new Map(Object.entries(named));
const shown = (all: TopicMoves) => Array.from(all, ([topic, { to, step }]) => `${topic} ${step} ${to}`).join(', ');

t('in every step of --all, at most one side runs, and the event log is open only if it is that side', () => {
  for (const to of ['log', 'kafka'] as const) {
    for (const step of ['closing', 'closed', 'moved'] as const) {
      const stored = moves(to, step, 'a');
      const running = (['log', 'kafka'] as const).filter(
        (a) => heldTopics(stored, sides({ a })).length + unfinishedTopics(stored, sides({ a })).length === 0,
      );
      assert.equal(running, step === 'closing' ? [] : [to]);
      for (const a of running)
        assert.equal([...afterStart(stored, sides({ a })).values()].map(isLogClosed), [a === 'kafka']);
    }
  }
});

t('a start completes a move only if no topic is still on the old side', () => {
  const closed = moves('kafka', 'closed', 'a', 'b', 'unnamed');
  assert.equal(afterStart(closed, sides({ a: 'kafka', b: 'log' })), closed);
  assert.equal(afterStart(closed, sides({})), closed);
  assert.equal(afterStart(closed, sides({ a: 'kafka', b: 'kafka' })), moves('kafka', 'moved', 'a', 'b', 'unnamed'));
});

t('--abort leaves each topic where the configuration has it, and does nothing on the new side', () => {
  const closed = moves('kafka', 'closed', 'a', 'b', 'unnamed');
  const mixed = sides({ a: 'kafka', b: 'log' });
  assert.is(shown(afterStart(afterAbort(closed, mixed), mixed)), 'a moved kafka, b moved log, unnamed moved log');
  const moved = moves('kafka', 'moved', 'a', 'unnamed');
  assert.equal(afterAbort(moved, sides({ a: 'kafka' })), moved);
  assert.is(shown(afterAbort(moved, sides({ a: 'log' }))), 'a moved log, unnamed moved log');
});

t('the copy of one topic follows the configuration, under its name in Kafka', () => {
  const copied: TopicMoves = new Map([['a', { to: 'kafka', step: 'copied', address: 'kafka://k:1', name: 'b' }]]);
  assert.equal(afterStart(copied, sides({ a: 'log', b: 'kafka' })), copied);
  const switched = afterStart(copied, sides({ b: 'kafka' }));
  assert.is(shown(switched), 'a switched kafka');
  assert.equal(afterStart(switched, sides({ a: 'log' })), switched);
  assert.equal([staleTopics(switched, sides({ a: 'log' })), staleTopics(copied, sides({ a: 'log' }))], [['a'], []]);
  assert.equal(afterAbort(switched, sides({ other: 'log' })), switched);
  assert.equal(afterAbort(switched, sides({})), copied);
});

t('the znode is read as it was written, and anything else is refused by name', () => {
  const stored = moves('log', 'closing', 'a', '__proto__');
  assert.equal([...parseMoves(encodeMoves(stored))], [...stored]);
  assert.throws(() => parseMoves(Buffer.from('{"a":{"to":"moon"}}')), /\/threadkeeper\/moves is invalid.*topic a/);
});

t.run();
