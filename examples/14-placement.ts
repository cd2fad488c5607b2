/**
 * Which replica serves which partition, and what moves when a replica leaves and returns: the hash ring compared with modulo.
 *
 * Run it: node dist/examples/14-placement.js
 */

import { partitionOfKey, planOwners } from 'threadkeeper/plugin';

const PARTITIONS = 64;
const KEYS = 100_000;
const replicas = ['1', '2', '3', '4', '5'];
const lost = '3';

const keysOf = new Array<number>(PARTITIONS).fill(0);
for (let key = 0; key < KEYS; key += 1) {
  const partition = partitionOfKey(`key-${key}`, PARTITIONS);
  keysOf[partition] = (keysOf[partition] ?? 0) + 1;
}

type Owners = readonly (string | null)[];

function moved(before: Owners, after: Owners): { readonly partitions: number; readonly keys: number } {
  const which = before.flatMap((owner, partition) => (owner === after[partition] ? [] : [partition]));
  return { partitions: which.length, keys: which.reduce((sum, partition) => sum + (keysOf[partition] ?? 0), 0) };
}

console.log(`${KEYS} keys in ${PARTITIONS} partitions on ${replicas.length} replicas`);
for (const placement of ['ring', 'modulo'] as const) {
  const plan = (owners: Owners, live: readonly string[], returning: readonly string[]): Owners =>
    planOwners({ placement, topic: 'orders', owners, live, returning: new Set(returning) });

  const before = plan(new Array<null>(PARTITIONS).fill(null), replicas, replicas);
  const without = plan(
    before,
    replicas.filter((replica) => replica !== lost),
    [],
  );
  const back = plan(without, replicas, [lost]);
  const its = before.filter((owner) => owner === lost).length;
  const leaving = moved(before, without);
  const returning = moved(without, back);
  console.log(`${placement}: replica ${lost} leaves with ${its} partitions`);
  console.log(`  moved: ${leaving.partitions} partitions, ${leaving.keys} keys`);
  console.log(`  and when it comes back: ${returning.partitions} partitions, ${returning.keys} keys`);
}
