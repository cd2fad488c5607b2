/** How the leader's txns become batches. */

import { OpCode } from '../../../../../core/ensemble/jute/op-code.ts';
import { readEntry } from '../../../../../core/ensemble/jute/txn.ts';
import { isIntact, type TxnBatch, txnCountOf } from '../../../../../core/ensemble/jute/txn-batch.ts';
import { Proposals } from '../../../../../core/ensemble/server/proposals.ts';
import type { Peer } from '../../../../../core/ensemble/zab/peer.ts';
import { NO_SESSION } from '../../../../../core/kit/ids.ts';
import { JuteReader } from '../../../../../core/kit/jute-reader.ts';
import { COUNTER_MAX, makeZxid, type Zxid } from '../../../../../core/kit/zxid.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { entriesOf } from '../../../../support/txn-entries.ts';
import { establishedLeader, feed, linkDown, zxid } from '../zab/driver.ts';

const t = suite('server/proposals');

/** A setData whose bytes tell its size. */
function add(proposals: Proposals, size: number): void {
  const next = proposals.nextZxid as Zxid;
  const header = { clientId: NO_SESSION, cxid: 1, zxid: next, time: 0, type: OpCode.setData };
  const txn = { type: OpCode.setData, path: '/a', data: Buffer.alloc(size, size), version: 1 };
  proposals.add({ header, txn, digest: null });
}

function appendedBy(peer: Peer): TxnBatch[] {
  return peer.takeEffects().flatMap((effect) => (effect.type === 'append' ? [effect.batch] : []));
}

t('the txns since the last flush are one proposal', () => {
  const leader = establishedLeader([1]);
  const proposals = new Proposals(leader);
  for (let count = 0; count < 3; count++) add(proposals, 10);
  assert.is(feed(leader), '');
  proposals.flush();
  proposals.flush();
  assert.match(feed(leader), /^append 1:1…3 \| to 1: proposal 1:1…3 \d+ B #1$/);
});

t('txns of any size are proposed once and in order, in batches of 64 KiB at most or alone', () => {
  for (const seed of seedsToPlay(10)) {
    const prng = new Prng(seed);
    const leader = establishedLeader([1]);
    const proposals = new Proposals(leader);
    const sizes = Array.from({ length: 300 }, () => prng.below(prng.pick([100, 100, 3000, 40_000, 200_000])));
    for (const size of sizes) {
      add(proposals, size);
      if (prng.chance(0.1)) proposals.flush();
    }
    proposals.flush();
    const batches = appendedBy(leader);
    assert.ok(
      batches.every((batch) => isIntact(batch) && (batch.records.length <= 64 << 10 || txnCountOf(batch) === 1)),
    );
    const entries = batches.flatMap(entriesOf);
    assert.is(entries.length, sizes.length);
    for (const [index, size] of sizes.entries()) {
      const { header, txn } = readEntry(new JuteReader(entries[index]?.entry));
      assert.equal([header.zxid, entries[index]?.zxid], [makeZxid(1, index + 1), header.zxid]);
      assert.ok(txn.type === OpCode.setData && txn.data !== null && Buffer.alloc(size, size).equals(txn.data));
    }
  }
});

t('batches hold less than twice their size in memory', () => {
  for (const size of [100, 5000, 20_000, 33_000, 66_000]) {
    const leader = establishedLeader([1]);
    const proposals = new Proposals(leader);
    for (let bytes = 0; bytes < 500_000; bytes += size) {
      add(proposals, size);
      proposals.flush();
    }
    const records = appendedBy(leader).map((batch) => batch.records);
    const held = [...new Set(records.map(({ buffer }) => buffer))].reduce((sum, { byteLength }) => sum + byteLength, 0);
    assert.ok(held < 1.6 * records.reduce((sum, { length }) => sum + length, 0), `txns of ${size} bytes`);
  }
});

t('nothing is proposed once the peer has lost its role', () => {
  const leader = establishedLeader([1]);
  const proposals = new Proposals(leader);
  add(proposals, 10);
  assert.match(feed(leader, linkDown(1)), 'role looking');
  proposals.flush();
  assert.is(feed(leader), '');
  assert.is(leader.lastLogged, zxid('0:0'));
});

t('a batch ends with the last zxid of the epoch', () => {
  const proposed: unknown[] = [];
  const first = makeZxid(1, COUNTER_MAX - 1);
  const proposals = new Proposals({
    nextZxid: first,
    epoch: establishedLeader([1]).epoch,
    step: (input) => proposed.push(input.type === 'propose' && [input.batch.first, input.batch.last]),
  });
  add(proposals, 10);
  add(proposals, 10);
  assert.is(proposals.nextZxid, null);
  proposals.flush();
  assert.equal(proposed, [[first, makeZxid(1, COUNTER_MAX)]]);
});

t.run();
