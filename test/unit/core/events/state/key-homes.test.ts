/** The steps that the owners of partitions take together after a topic has grown (E353). */

import {
  forwardedDueMs,
  type HomeNote,
  type HomeStep,
  nextHomeStep,
} from '../../../../../core/events/state/key-homes.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('state/key-homes');
const shape = { topicId: 'orders', partitions: 2 };
const sorted: HomeNote = { ...shape, isSorted: true, seek: 0, sent: 0 };
const stopped = { ...sorted, isSorted: false };

/** The notes are listed by partition. */
const STEPS: readonly (readonly [claim: string, notes: readonly HomeNote[], step: HomeStep])[] = [
  ['has nothing to sort in a new topic', [], { type: 'note', partitions: [0], isSorted: true }],
  ['stops after a growth', [{ ...sorted, partitions: 1 }], { type: 'note', partitions: [0], isSorted: false }],
  ['waits until all have stopped', [stopped], { type: 'wait', partitions: [1] }],
  ['sorts once all have stopped', [stopped, stopped], { type: 'sort', partitions: [0] }],
  ['waits until all are sorted', [sorted, stopped], { type: 'wait', partitions: [1] }],
  ['runs once all are sorted', [sorted, sorted], { type: 'run' }],
  [
    'waits if another has seen more partitions',
    [sorted, { ...stopped, partitions: 4 }],
    { type: 'wait', partitions: [0] },
  ],
];

for (const [claim, notes, step] of STEPS) {
  t(`the owner of partition 0 ${claim}`, () => {
    assert.equal(nextHomeStep({ shape, notes: new Map(notes.entries()), own: [0], hasStrays: false }), step);
  });
}

t('records in the wrong partition are sorted even without a growth', () => {
  const step = nextHomeStep({ shape, notes: new Map(), own: [0], hasStrays: true });
  assert.equal(step, { type: 'note', partitions: [0], isSorted: false });
});

t("events from a key's old partition run first, and those of an earlier growth before them", () => {
  assert.ok(forwardedDueMs(4, 'elsewhere') < forwardedDueMs(4, 'home'));
  assert.ok(forwardedDueMs(3, 'home') < forwardedDueMs(4, 'elsewhere'));
});

t.run();
