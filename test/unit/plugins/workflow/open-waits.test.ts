/** The index of open waits gives what comparing each wait with each event gives, at a linear cost. */

import { isDeepStrictEqual } from 'node:util';
import { propertiesOf } from '../../../../plugins/runs/errors.ts';
import type { ProvidedContext } from '../../../../plugins/workflow/context.ts';
import { keepEvent } from '../../../../plugins/workflow/life/early-events.ts';
import { type Match, OpenWaits, sortedFields } from '../../../../plugins/workflow/replay/open-waits.ts';
import { startReplay } from '../../../../plugins/workflow/replay/start-replay.ts';
import { Run } from '../../../../plugins/workflow/stored/run.ts';
import { seededChance } from '../../../../runtime/testing/seeded-chance.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, open waits');
const DATA = [{}, { n: 1 }, { n: '1' }, { n: null }, { at: { x: 1, y: 2 } }, { n: 1, at: { y: 2, x: 1 } }];

interface Wait {
  readonly type: string;
  readonly match: Match;
}

function open() {
  const run = Run.empty('flow');
  const [index, waits] = [new OpenWaits<Wait>(run), new Set<Wait>()];
  const wait = (type: string, match: object) => {
    const added = { type, match: sortedFields(match) };
    waits.add(added);
    index.add(added, undefined);
    index.listen(index.mailboxFor(type, added.match), added);
  };
  const end = (ended: Wait) => waits.delete(ended) && index.delete(ended);
  const take = () => {
    const pair = index.nextPair();
    if (pair === undefined) return undefined;
    end(pair.wait);
    run.removeEarly(pair.event);
    index.forget(pair.event);
    return pair;
  };
  const send = (type: string, data: object) =>
    keepEvent(unchecked({ run, workflow: { startOn: 'start' } }), unchecked({ event: { type, data }, timeMs: 0 }));
  return { run, waits, wait, end, take, send };
}

t('the oldest event that any wait matches goes to the oldest such wait', () => {
  for (const seed of seedsToPlay(30)) {
    const random = seededChance(seed);
    const pick = <Item>(items: readonly Item[]) => items[Math.floor(random() * items.length)];
    const { run, waits, wait, end, take, send } = open();
    let pairs = 0;
    for (let round = 0; round < 150; round += 1) {
      pick([wait, send])?.(random() < 0.8 ? 'a' : 'b', pick(DATA) ?? {});
      const expired = pick([...waits]);
      if (expired !== undefined && random() < 0.1) end(expired);
      if (random() < 0.6) continue;
      const [expected] = [...run.early.values()].flatMap((early) => {
        const data = propertiesOf(early.event.data);
        const fits = ({ type, match }: Wait) =>
          type === early.event.type && match.every(([name, value]) => isDeepStrictEqual(data[name], value));
        return [...waits].filter(fits).map((one) => ({ wait: one, event: early }));
      });
      const found = take();
      assert.ok(found?.wait === expected?.wait && found?.event === expected?.event, `SEED=${seed}`);
      if (found !== undefined) pairs += 1;
    }
    assert.ok(pairs > 0, `SEED=${seed}: no wait took an event`);
  }
});

t('a thousand waits read each of a thousand events only a few times', () => {
  const { wait, take, send } = open();
  let reads = 0;
  for (let n = 0; n < 1000; n += 1) {
    Object.defineProperty(send('a', {}).event.data, 'n', { get: () => ++reads && n });
    wait('a', { n: 999 - n });
  }
  for (let n = 0; n < 1000; n += 1) assert.equal(take()?.wait.match, [['n', n]]);
  assert.ok(reads <= 5000, `${reads} reads`);
});

/** The counts that waits with these matches get, if earlier waits have taken events with this data. */
async function countsOf(matches: readonly Record<string, unknown>[], taken: readonly object[]): Promise<number[]> {
  const run = Run.empty('flow');
  run.setStart({ event: unchecked({}), output: 'same' });
  for (const [at, data] of taken.entries())
    Object.assign(run.begin({ kind: 'waitFor', name: 'a', nth: at + 1 }), { status: 'done', result: { data } });
  const workflow = {
    run: (_: unknown, { waitFor }: ProvidedContext) => matches.map((match) => waitFor('a', { match })),
  };
  const { requests } = await startReplay(run, unchecked({ workflow, log: {}, warn() {} }));
  return Array.from(requests.values(), ({ nth = 1 }) => nth);
}

t('a replayed wait gets the first free record whose event has no other value', async () => {
  for (const seed of seedsToPlay(30)) {
    const random = seededChance(seed);
    const some = () => Array.from({ length: 20 }, () => ({ ...DATA[Math.floor(random() * DATA.length)] }));
    const [matches, taken] = [some(), some()];
    const expected: number[] = [];
    for (const match of matches) {
      let nth = 1;
      while (
        expected.includes(nth) ||
        !isDeepStrictEqual({ ...match, ...taken[nth - 1] }, { ...taken[nth - 1], ...match })
      )
        nth += 1;
      expected.push(nth);
    }
    assert.equal(await countsOf(matches, taken), expected, `SEED=${seed}`);
  }
});

t('a thousand waits whose match has changed read each stored event only a few times', async () => {
  let reads = 0;
  const matches = Array.from({ length: 1000 }, (_, n) => ({ n }));
  const taken = matches.map(({ n }) => Object.defineProperty({}, 'n', { get: () => ++reads && `old ${n}` }));
  assert.is((await countsOf(matches, taken)).at(-1), 2000);
  assert.ok(reads <= 5000, `${reads} reads`);
});

t.run();
