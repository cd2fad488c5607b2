/** A join whose values are in groups does all that it does with single values (E741). */

import { isShared, SHARED } from '../../../../core/events/operators/shared-entries.ts';
import { StateTable } from '../../../../core/events/operators/state-table.ts';
import {
  type Arrival,
  keyOfJoinEntry,
  SingleValues,
  type Waiting,
} from '../../../../plugins/operators/shared/join-values.ts';
import { Joining, sidesAlone } from '../../../../plugins/operators/shared/joining.ts';
import type { StepState } from '../../../../plugins/streams/step.ts';
import { partOfState, StepStates } from '../../../../plugins/streams/step-state.ts';
import { GroupedValues, splitGroup } from '../../../../plugins/streams/steps/join-groups/grouped-values.ts';
import { KeyIndex } from '../../../../plugins/streams/steps/join-groups/key-index.ts';
import { advanced, PINNED_TIME } from '../../../../plugins/streams/steps/step-time.ts';
import { Prng } from '../../../simulation/prng.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('unit/plugins/streams/join-groups');
const log = { info() {}, warn() {} };
const PREFIX = 'join:j:0\0';

type Payload = { readonly value: string };
type Rules = { readonly withinMs: number; readonly unmatched: 'none' | 'left' | 'both'; readonly perKeyMax: number };

const textOf = ({ side, key, timeMs, source, id, payload }: Waiting<Payload>): string =>
  [side, key, timeMs, source, id, payload.value.slice(0, 9)].join(' ');

class Join {
  readonly table = new StateTable({ hasParts: true });
  readonly #isGrouped: boolean;
  #joining: Joining<Payload>;
  #states = Join.#newStates();

  constructor(form: 'grouped' | 'single', rules: Rules) {
    this.#isGrouped = form === 'grouped';
    this.#joining = this.#joiningOf(rules);
  }

  static #newStates(): StepStates {
    return new StepStates({ isMerged: false, steps: [{ kind: 'join', name: 'j', isNamed: true, checksums: [] }] }, log);
  }

  get #state(): StepState {
    return this.#states.read(this.table).states[0] as StepState;
  }

  get groups(): readonly string[] {
    return this.table.names().filter(isShared);
  }

  deploy(rules: Rules): void {
    this.#joining = this.#joiningOf(rules);
    this.#states = Join.#newStates();
  }

  add(arrival: Arrival<Payload>, watermarkMs: number): unknown {
    try {
      const joined = this.#joining.add(arrival, advanced({ state: this.#state, partition: 0, nowMs: 0, watermarkMs }));
      return joined?.partners?.map(textOf);
    } catch (error) {
      if (error instanceof RangeError) return error.message;
      throw error;
    }
  }

  /** @param how  one time after another, as a pass does, or all at once */
  expire(untilMs: number, how: 'stepwise' | 'at once'): readonly string[] {
    const texts: string[] = [];
    for (let dueMs = this.#dueMs(); dueMs <= untilMs; dueMs = this.#dueMs()) {
      const watermarkMs = how === 'stepwise' ? dueMs : untilMs;
      texts.push(
        ...this.#joining
          .tick(advanced({ state: this.#state, partition: 0, nowMs: 0, watermarkMs, runningMs: 0 }))
          .map(textOf),
      );
    }
    return texts;
  }

  outlook(): unknown {
    return this.#joining.timed.outlook(this.#state);
  }

  lookInside(key: string, timeMs: number): unknown {
    this.table.flush();
    const items = this.#joining.inspect(key, this.#state, 20, (waiting) => ({ name: textOf(waiting), value: null }));
    return [items, this.#joining.countDue(this.#state, timeMs, 150)];
  }

  split(random: Prng): void {
    for (const name of this.groups.filter(() => random.chance(0.5)))
      splitGroup(name.slice(PREFIX.length), partOfState(this.table, PREFIX));
  }

  #dueMs(): number {
    return this.#joining.timed.outlook(this.#state)?.dueMs ?? Infinity;
  }

  #joiningOf(rules: Rules): Joining<Payload> {
    const goesAlone = sidesAlone(rules);
    const values = this.#isGrouped
      ? new GroupedValues<Payload>({ goesAlone })
      : new SingleValues<Payload>({ goesAlone, repeatsPlaces: false });
    return new Joining({ ...rules, ...PINNED_TIME }, values, log);
  }
}

function rulesOf(random: Prng): Rules {
  const [withinMs, perKeyMax] = [random.pick([0, 30, 400]), random.pick([5, 100_000, 100_000])];
  return { withinMs, unmatched: random.pick(['none', 'left', 'both'] as const), perKeyMax };
}

function play(seed: number): void {
  const random = new Prng(seed);
  const rules = rulesOf(random);
  const [grouped, single] = [new Join('grouped', rules), new Join('single', rules)];
  const both = (act: (join: Join) => unknown): void => assert.equal(act(grouped), act(single), `seed ${seed}`);
  // With a coarse grain, more values have one time than may expire at once.
  const [keys, grainMs] = [random.pick([4, 200, 3000]), random.pick([1, 1, 500])];
  const keyOf = (): string => `k${random.below(keys)}`;
  let [nowMs, groupsSeen] = [0, 0];
  const arrive = (): void => {
    nowMs += random.below(2);
    const arrival = {
      side: random.pick(['left', 'right'] as const),
      key: keyOf(),
      timeMs: grainMs * Math.ceil((nowMs + random.between(-40, 60)) / grainMs),
      source: random.pick(['/a', '/a', '/b']),
      id: String(random.below(4)),
      payload: { value: String(random.next()).padEnd(random.pick([0, 0, 0, 0, 1500, 5000])) },
    };
    const [fails, how] = [random.chance(0.05), random.pick(['stepwise', 'at once'] as const)];
    both((join) => {
      const savepoint = join.table.savepoint();
      const seen = [join.expire(nowMs, how), join.add(arrival, nowMs), join.outlook()];
      if (fails) join.table.undoTo(savepoint);
      join.table.endEvent();
      return [seen, join.outlook()];
    });
  };
  for (let batch = 0; batch < 25; batch += 1) {
    for (let left = random.pick([1, 3, 40, 300]); left > 0; left -= 1) arrive();
    const [key, timeMs, end] = [
      keyOf(),
      nowMs + random.below(600),
      random.pick(['seal', 'commit', 'commit', 'rollback'] as const),
    ];
    both((join) => join.lookInside(key, timeMs));
    groupsSeen += grouped.groups.length;
    if (random.chance(0.1)) grouped.split(random);
    both(({ table }) => [table.seal(), end === 'seal' ? null : table[end]()]);
    const next = random.chance(0.15) ? rulesOf(random) : null;
    if (next !== null) both((join) => join.deploy(next));
  }
  both((join) => join.expire(1e9, 'stepwise'));
  both(({ table }) => table.names());
  assert.ok(groupsSeen > 0, `seed ${seed} has made no group`);
}

t(
  'results, their order, the outlook and a look inside are the same, through undos, rollbacks, splits and deploys',
  () => {
    for (const seed of seedsToPlay(8)) play(seed);
  },
);

t('only its values have a key, and a match or an expiry does not write them again', () => {
  const join = new Join('grouped', { withinMs: 100, unmatched: 'left', perKeyMax: 10 });
  const valueAt = (timeMs: number, side: 'left' | 'right', key = `secret${timeMs}`) =>
    ({ side, key, timeMs, source: '/', id: 'id', payload: { value: 'value' } }) as const;
  for (let timeMs = 0; timeMs < 50; timeMs += 1) join.add(valueAt(timeMs, 'left'), 0);
  const others = join.table.changes().filter(({ key }) => !isShared(key));
  assert.not.match(JSON.stringify(others), 'secret');
  assert.equal(new Set(others.map(({ key }) => keyOfJoinEntry(key.slice(PREFIX.length)))), new Set([null]));
  assert.is(join.groups.length, 1);
  join.table.commit();
  assert.is(join.expire(101, 'stepwise').length, 1);
  assert.equal(join.add(valueAt(101, 'right', 'secret7'), 101), ['left secret7 7 / id value']);
  assert.not.ok(join.table.changes().some(({ key }) => key.includes(SHARED)));
});

t('the index has what was added and not deleted, while it grows and shrinks', () => {
  const [random, index] = [new Prng(1), new KeyIndex()];
  // Many begin at the table's last slots.
  const hashes = Array.from({ length: 3000 }, () => random.between(-40, 40) + 4096 * random.below(8));
  const check = (from: number): void => {
    for (const hash of new Set(hashes)) {
      const expected = hashes.flatMap((one, position) => (one === hash && position >= from ? position : []));
      assert.equal(
        index.positionsOf(hash).toSorted((a, b) => a - b),
        expected,
      );
    }
  };
  for (const [position, hash] of hashes.entries()) index.add(hash, position);
  for (const [position, hash] of hashes.entries()) {
    if (position % 740 === 0) check(position);
    index.delete(hash, position);
  }
  check(hashes.length);
});

t.run();
