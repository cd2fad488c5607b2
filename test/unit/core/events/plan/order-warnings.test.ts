import type { PipelineShape, StepShape } from '../../../../../core/events/plan/config-shape.ts';
import { flowWarnings } from '../../../../../core/events/plan/config-warnings.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/plan/order-warnings');

const step = (use: string, options = {}): StepShape => ({ use, options });
const [WINDOW, COPY, RETIME] = [step('window'), step('map'), step('map', { time: 'data.start' })];
const EARLY = step('window', { early: true });
const REST = {
  generator: null,
  propagator: step('log'),
  handler: null,
  handling: { deadLetter: null },
  inFlightMax: 1,
  overflow: 'wait',
  overflowMax: 1,
};
const from = (topic: string, to: string, ...operators: StepShape[]): PipelineShape => ({
  ...REST,
  name: topic,
  topic,
  to,
  operators,
});
const MERGED = {
  ...from('c', 'out', WINDOW),
  generator: { ...step('merge'), flow: { merges: [{ topic: 'b', key: 'type' }] } },
};

const CASES: readonly (readonly [string, readonly PipelineShape[], readonly string[]])[] = [
  [
    'two topics meet in a join that is not held',
    [from('a', 'c', COPY), from('b', 'c', COPY), from('c', 'out', step('join', { hold: false }))],
    ['unordered-input'],
  ],
  [
    'two topics meet in a join, and one is on memory',
    [from('a', 'c', COPY), { ...from('b', 'c', COPY), propagator: step('memory') }, from('c', 'out', step('join'))],
    ['unordered-input'],
  ],
  ['two topics meet in a join', [from('a', 'c', COPY), from('b', 'c', COPY), from('c', 'out', step('join'))], []],
  ['map changes the key for a window', [from('a', 'b', step('map', { key: 'id' })), from('b', 'out', WINDOW)], []],
  [
    'map changes the key for a window with a late topic',
    [from('a', 'b', step('map', { key: 'id' })), from('b', 'out', step('window', { late: 'late' }))],
    ['unordered-input'],
  ],
  [
    'two topics meet where order does not matter',
    [from('a', 'c', COPY), from('b', 'c', COPY), from('c', 'out', COPY)],
    [],
  ],
  [
    'map changes the key for a lookup',
    [from('a', 'b', step('map', { key: 'id' })), from('b', 'out', step('lookup'))],
    ['unordered-input'],
  ],
  ['merge changes the key', [from('a', 'b', COPY), MERGED], []],
  ['a window follows a window', [from('a', 'out', WINDOW, WINDOW)], ['window-time']],
  ['a window feeds a window through merge', [from('a', 'b', WINDOW), MERGED], ['window-time']],
  ['map sets the time between two windows', [from('a', 'b', WINDOW, RETIME), MERGED], []],
  ['a window gets early results', [from('a', 'b', EARLY, RETIME), MERGED], ['early-input']],
  ['a filter follows early results', [from('a', 'b', EARLY, step('filter'), RETIME), MERGED], []],
  ['a cycle feeds a window', [from('a', 'b', COPY), from('b', 'a', COPY), MERGED], []],
];

for (const [situation, pipelines, codes] of CASES) {
  t(`the warning is ${codes[0] ?? 'absent'} if ${situation}`, () => {
    const found = flowWarnings(pipelines).filter(({ key }) => key.includes('.operators['));
    assert.equal(
      found.map(({ code }) => code),
      codes,
    );
  });
}

t.run();
