/** The short form of `npm run soak -- keyed-state`, and proof that its model finds what it is meant to find. */

import { KeyedStateModel } from '../kills/keyed-state-model.ts';
import { keyedStateRun } from '../kills/keyed-state-run.ts';
import { NO_STATE } from '../support/plugins/keyed-work.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/keyed state');

t(
  'through kills, growth, a restore and a lost or damaged store, state, timers and delayed events take effect once, and replies are committed',
  async () => {
    const kills = { process: 1, start: 0, leader: 1, replica: 0, majority: 0, freeze: 0, handler: 2 };
    const ofStore = { grow: 1, deleteStore: 1, flipBits: 1, restore: 1 };
    const { faults, fired, cancelled, delayed, replies } = await keyedStateRun({
      over: 'log',
      seed: 1,
      events: 800,
      keys: 60,
      kills: { ...kills, ...ofStore },
    });
    assert.equal(faults, []);
    assert.ok(Math.min(fired, cancelled, delayed, replies) > 0, JSON.stringify({ fired, cancelled, delayed, replies }));
  },
);

t('the model finds lost state, a timer that is not set, a lost job, lost entries and a reply without a commit', () => {
  const model = new KeyedStateModel({ seed: 1, events: 1, keys: 1 });
  model.take('k', { n: 7, timer: 't0', found: NO_STATE, earlyMs: 0 }, 'e1');
  model.take('k', { n: 0, timer: null, found: NO_STATE, earlyMs: 0 }, 'e2');
  model.checkTimeline('k', []);
  const faults = model.faults(new Map([[-1, NO_STATE]])).join('\n');
  assert.match(
    faults,
    /of job 7 fired, although.*\n.*job 0 found.*\nk: 0 entries for 2 steps\njob 1 took effect 0 times\nrequest -1 got/,
  );
});

t.run();
