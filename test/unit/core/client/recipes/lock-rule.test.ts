/** The rule of locks in every small world: all mixtures of up to six readers and writers, and every subset of them left. */

import { leaseVerdict, lockVerdict } from '../../../../../core/client/recipes/lock-rule.ts';
import { assert, suite } from '../../../../support/suite.ts';

const CONTENDERS_MAX = 6;

const t = suite('recipes/lock rule');

/** Every line of up to six, of readers and writers, as names in their order. */
function* lines(): Generator<readonly string[]> {
  for (let count = 1; count <= CONTENDERS_MAX; count++) {
    for (let kinds = 0; kinds < 2 ** count; kinds++) {
      yield Array.from({ length: count }, (_, index) => nameAt(index, (kinds >> index) % 2 === 0 ? 'WRIT' : 'READ'));
    }
  }
}

function nameAt(index: number, kind: 'WRIT' | 'READ'): string {
  // The GUIDs fall as the numbers rise: who sorts by name is found out.
  return `_c_${9 - index}-__${kind}__000000000${index}`;
}

function isReader(name: string): boolean {
  return name.includes('READ');
}

function holdersOf(names: readonly string[]): readonly string[] {
  return names.filter((own) => lockVerdict({ names, own }).type === 'held');
}

t('R1: of two that hold at the same time, both read', () => {
  for (const names of lines()) {
    const holders = holdersOf(names);
    assert.ok(holders.length <= 1 || holders.every(isReader), names.join(' '));
  }
});

t('R1 stays true whichever contender leaves, and holders go on holding', () => {
  for (const names of lines()) {
    const before = holdersOf(names);
    for (let left = 0; left < 2 ** names.length; left++) {
      const rest = names.filter((_, index) => (left >> index) % 2 === 0);
      const holders = holdersOf(rest);
      assert.ok(holders.length <= 1 || holders.every(isReader), rest.join(' '));
      assert.ok(
        before.filter((name) => rest.includes(name)).every((name) => holders.includes(name)),
        `${names.join(' ')} without some`,
      );
    }
  }
});

t('R2: the first holds, and each of the others waits for one before it', () => {
  for (const names of lines()) {
    for (const [index, own] of names.entries()) {
      const verdict = lockVerdict({ names: names.toReversed(), own });
      assert.ok(verdict.type !== 'absent');
      if (verdict.type === 'held') continue;
      const behind = names.indexOf(verdict.behind);
      assert.ok(behind >= 0 && behind < index, `${own} waits for ${verdict.behind}`);
    }
    assert.equal(lockVerdict({ names, own: names[0] ?? '' }), { type: 'held' });
  }
});

t('R3: the end of one wakes at most one writer', () => {
  for (const names of lines()) {
    for (const end of names) {
      const woken = names.filter((own) => {
        const verdict = lockVerdict({ names, own });
        return verdict.type === 'waits' && verdict.behind === end;
      });
      assert.ok(woken.filter((name) => !isReader(name)).length <= 1, `${woken.join(' ')} wait for ${end}`);
      assert.ok(woken.filter(isReader).length === 0 || !isReader(end), `readers wait for the reader ${end}`);
    }
  }
});

t('no contender is forgotten: when the first leaves, again and again, each has held in the end', () => {
  for (const names of lines()) {
    const held = new Set<string>();
    for (let rest = names; rest.length > 0; rest = rest.slice(1))
      for (const holder of holdersOf(rest)) held.add(holder);
    assert.is(held.size, names.length);
  }
});

t('a writer gets the read lock at once under the same number, and no waiter overtakes it', () => {
  const [writer, other] = [nameAt(0, 'WRIT'), nameAt(1, 'WRIT')];
  for (const guid of ['0', 'f']) {
    const reader = `_c_${guid}-__READ__0000000000`;
    const names = [other, reader, writer];
    assert.equal(lockVerdict({ names, own: writer }), { type: 'held' });
    assert.equal(lockVerdict({ names, own: reader, alsoOwn: writer }), { type: 'held' });
    assert.equal(lockVerdict({ names, own: other }), { type: 'waits', behind: reader });
    assert.equal(lockVerdict({ names: [other, reader], own: other }), { type: 'waits', behind: reader });
    assert.equal(lockVerdict({ names: [other, writer], own: other }), { type: 'waits', behind: writer });
  }
});

t('who is not in the line any more is told so', () => {
  assert.equal(lockVerdict({ names: [nameAt(0, 'WRIT')], own: nameAt(1, 'WRIT') }), { type: 'absent' });
  assert.equal(lockVerdict({ names: ['config'], own: 'config' }), { type: 'absent' });
});

const leases = Array.from({ length: 6 }, (_, index) => `_c_${9 - index}-lease-000000000${index}`);

t('R4: of the leases of every line, exactly the first ones are held, and no more than the maximum', () => {
  for (let count = 0; count <= leases.length; count++) {
    const line = leases.slice(0, count);
    for (let leasesMax = 0; leasesMax <= leases.length; leasesMax++) {
      const held = line.filter((name) => leaseVerdict({ names: line.toReversed(), own: [name], leasesMax }) === 'held');
      assert.equal(held, line.slice(0, leasesMax));
    }
  }
});

t('leases that are acquired together are held together', () => {
  assert.is(leaseVerdict({ names: leases, own: leases.slice(1, 3), leasesMax: 3 }), 'held');
  assert.is(leaseVerdict({ names: leases, own: leases.slice(2, 4), leasesMax: 3 }), 'waits');
});

t('a lease that was removed by others voids those acquired with it', () => {
  assert.is(leaseVerdict({ names: leases.slice(1), own: leases.slice(0, 2), leasesMax: 9 }), 'absent');
});

t('znodes that are no leases take no room', () => {
  const own = leases.slice(0, 1);
  assert.is(leaseVerdict({ names: ['0000000000', 'note', ...own], own, leasesMax: 1 }), 'held');
});

t.run();
