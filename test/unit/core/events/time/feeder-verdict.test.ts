import {
  type FeederFacts,
  type HoldFacts,
  judgeFeeder,
  judgeSource,
  type Verdict,
} from '../../../../../core/events/time/feeder-verdict.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/time/feeder-verdict');

const PLAIN: HoldFacts = {
  isDropped: false,
  isStamped: false,
  isBehind: false,
  isBypassed: false,
  stuckMs: 0,
  isOvertaken: false,
  isAtRest: false,
};
const STUCK = { stuckMs: 60_000, isOvertaken: true };
const textOf = (verdict: Verdict) =>
  verdict.type === 'passed' ? `before ${verdict.beforeMs}` : verdict.type === 'waits' ? verdict.cause : verdict.excuse;

const FEEDERS: readonly (readonly [Partial<FeederFacts>, Partial<HoldFacts>, string])[] = [
  [{ hasLeft: false }, {}, 'before Infinity'],
  [{}, {}, 'pipeline p has events left'],
  [{ condition: 'no process' }, {}, 'start its pool'],
  [{}, { isStamped: true }, 'stamped'],
  [{}, { isBehind: true }, 'behind'],
  [{}, { isBypassed: true }, 'has events left'],
  [{ condition: 'paused' }, {}, 'is paused'],
  [{ condition: 'paused' }, { isBypassed: true }, 'bypassed'],
  [{}, { isAtRest: true }, 'waits for the clock'],
  [{ condition: 'paused' }, { isAtRest: true }, 'is paused'],
  [{}, STUCK, 'stuck'],
  [{}, { ...STUCK, stuckMs: 59_999 }, 'has events left'],
  [{}, { ...STUCK, isOvertaken: false }, 'has events left'],
  [{ condition: 'paused' }, STUCK, 'is paused'],
];

for (const [feeder, hold, expected] of FEEDERS) {
  t(`a feeder with ${JSON.stringify({ ...feeder, ...hold })} is judged "${expected}"`, () => {
    const facts: FeederFacts = {
      pipeline: 'p',
      condition: 'running',
      hasLeft: true,
      ...feeder,
      hold: { ...PLAIN, ...hold },
    };
    assert.match(textOf(judgeFeeder(facts)), expected);
  });
}

const SOURCES = [
  [[], 'runs in no process'],
  [[{ down: null, silentMs: null, reachedMs: 5 }], 'before Infinity'],
  [[{ down: null, silentMs: 1000, reachedMs: 5 }], 'before Infinity'],
  [[{ down: null, silentMs: 999, reachedMs: 11 }], 'before 11'],
  [[{ down: null, silentMs: 999, reachedMs: 10 }], 'may still be catching up'],
  [[{ down: 'it is failing', silentMs: 0, reachedMs: null }], 'it is failing'],
] as const;

for (const [reports, expected] of SOURCES) {
  t(`a source with ${JSON.stringify(reports)} is judged "${expected}"`, () => {
    assert.match(textOf(judgeSource('p', reports, { timeMs: 10, idleMs: 1000 })), expected);
  });
}

t.run();
