/** Duplicates: events by their ids within a window. */
import { DedupeWindow, identityOf } from '../../../../../core/events/topics/dedupe-window.ts';
import { FINGERPRINTS } from '../../../../../runtime/events/topics/produce/window-bounds.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/topics/repetition');

function named(source: string, id: string): string {
  return identityOf({ specversion: '1.0', type: 't', source, id });
}

t('an id is unique only within its source', () => {
  assert.not.equal(named('/a', '1'), named('/b', '1'));
  assert.not.equal(named('/a\n', '1'), named('/a', '\n1'));
  assert.is(named('/a', '1'), named('/a', '1'));
});

t('the window remembers events for a limited time, and up to a limited number', () => {
  const window = new DedupeWindow<number>({ windowMs: 100, countMax: 3 });
  for (const [name, timeMs] of [
    ['a', 0],
    ['b', 10],
    ['c', 20],
    ['d', 30],
  ] as const)
    window.add(name, timeMs, timeMs);
  assert.equal(
    ['a', 'b', 'c', 'd'].map((name) => window.find(name, 30)),
    [null, 10, 20, 30],
  );
  assert.is(window.find('b', 111), null, 'too old');
  window.add('e', 125, 125);
  assert.is(window.size, 2, 'b and c have left the window');
});

t('an event that was not accepted may come again, unless a duplicate arrived meanwhile', () => {
  const window = new DedupeWindow<object>({ windowMs: 100, countMax: 3 });
  const [first, second] = [{}, {}];
  window.add('a', 0, first);
  window.remove('a', second);
  assert.is(window.find('a', 0), first);
  window.remove('a', first);
  assert.is(window.find('a', 0), null);
});

t('with fingerprints, it remembers each id for exactly its time, also if many share a bucket', () => {
  const hash = (identity: string): Buffer => FINGERPRINTS.hash(identity).fill(0, 7, 12);
  const window = new DedupeWindow<true>({ windowMs: 5000, countMax: 300, prints: { idsMax: 6000, hash } });
  for (let nowMs = 0; nowMs < 14_000; nowMs += 1) {
    window.add(`id${nowMs}`, nowMs, true);
    const found = [-1, 0, 400, 5000, 5001].map((ageMs) => window.find(`id${nowMs - ageMs}`, nowMs) !== null);
    assert.equal(found, [false, true, nowMs >= 400, nowMs >= 5000, false]);
  }
  assert.is(window.size, 5001);
});

t('an event that may still be refused does not become a fingerprint', () => {
  const window = new DedupeWindow<string>({ windowMs: 100, countMax: 1, prints: FINGERPRINTS }, (is) => is === 'done');
  window.add('a', 0, 'open');
  window.add('b', 0, 'done');
  window.remove('a', 'open');
  assert.equal([window.find('a', 0), window.find('b', 0)], [null, 'done']);
});

t.run();
