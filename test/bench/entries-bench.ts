/** Whether entries and labels cost the same in a large store as in a small one. The two sizes take turns. */

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Runtime, start } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showNumber, showSpread, spreadOf } from './spread.ts';

const VALUE = 'x'.repeat(10_000);
const FOUND = 20;
/** So many groups of keys have a label of their own, so that each can be listed before the cache has it. */
const GROUPS = 100;
/** Groups that are this far apart share no page of the small store either. */
const COLD_STEP = 5;
const BATCH = 1000;
const SIDES = ['small', 'large'] as const;
type Side = (typeof SIDES)[number];

const nameOf = (number: number): string => String(number).padStart(8, '0');
const use = defineHandler<undefined, number>({
  name: 'bench',
  entries: true,
  labels: true,
  create: () => ({
    handle({ type, data }, { state = 0, entries }) {
      if (type === 'label') return { labels: { status: String(data) } };
      // It drops its oldest entry, so the key keeps its size.
      const oldest = state < Number(data) ? {} : { [nameOf(state - Number(data))]: null };
      return entries
        .list({ reverse: true, limit: 1 })
        .then(() => ({ state: state + 1, entries: { ...oldest, [nameOf(state)]: VALUE } }));
    },
  }),
});

export async function entriesBench({ directory, isQuick, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const entries = { small: 10, large: isQuick ? 300 : 10_000 };
  const keys = isQuick ? { small: 2000, large: 20_000 } : { small: 10_000, large: 1_000_000 };
  const dataDir = mkdtempSync(join(directory, 'threadkeeper-entries-'));
  const pipelines = SIDES.map((name) => ({ name, topic: name, handler: { use } }));
  const open = () =>
    start({ config: { ensemble: { clientPort: 0, replicas: 1, dataDir }, propagator: 'log', pipelines } });
  let runtime = await open();
  const append = (side: Side) => ({ type: 'append', partitionkey: 'chat', data: entries[side] });
  const list = async (side: Side, group: number): Promise<void> => {
    let count = 0;
    for await (const _ of runtime.states(side, { where: { status: `group ${group}` } })) count += 1;
    if (count !== FOUND) throw new Error(`expected ${FOUND} keys, found ${count}`);
  };
  try {
    for (const side of SIDES)
      await runtime.publish(
        side,
        Array.from({ length: entries[side] }, () => append(side)),
      );
    for (const side of SIDES) await runtime.request(side, append(side));
    const rows = [
      await compare(
        `a request that reads and adds an entry of 10 KB: ${entries.small} and ${entries.large} entries`,
        (side) => runtime.request(side, append(side)),
      ),
    ];
    for (const side of SIDES) await addLabels(runtime, side, keys[side]);
    runtime = await runtime.close().then(open);
    for (const side of SIDES) await runtime.stateOf(side, 'chat');
    rows.push(
      await compare(
        `listing ${FOUND} keys by a label, among ${keys.small} and ${keys.large}, after a restart`,
        list,
        COLD_STEP,
      ),
      await compare('the same from the cache', (side) => list(side, 0)),
      await compare('counting them by that label', (side) => runtime.countStates(side, { by: 'status' })),
    );
    const table = markdownTable([['work', 'small, ms', 'large, ms', 'large / small'], ...rows]);
    const text = ['## Entries and labels', showConditions(taken), table].join('\n\n');
    process.stdout.write(`${text}\n`);
    if (record) recordSection('entries', text);
  } finally {
    await runtime.close();
    rmSync(dataDir, { recursive: true });
  }
}

/** The keys of each group are spread over the whole store. */
async function addLabels(runtime: Runtime, side: Side, count: number): Promise<void> {
  const step = count / (FOUND * GROUPS);
  const eventOf = (n: number) => ({
    type: 'label',
    partitionkey: nameOf(n),
    data: n % step === 0 ? `group ${(n / step) % GROUPS}` : 'done',
  });
  for (let from = 0; from < count; from += BATCH)
    await runtime.publish(
      side,
      Array.from({ length: BATCH }, (_, n) => eventOf(from + n)),
    );
  await runtime.catchUp(side);
}

async function compare(
  title: string,
  work: (side: Side, round: number) => Promise<unknown>,
  step = 1,
): Promise<string[]> {
  const times: Record<Side, number[]> = { small: [], large: [] };
  for (let round = 0; round < GROUPS; round += step) {
    for (const side of round % 2 === 0 ? SIDES : SIDES.toReversed()) {
      const startMs = performance.now();
      await work(side, round);
      times[side].push(performance.now() - startMs);
    }
  }
  const [small, large] = [spreadOf(times.small), spreadOf(times.large)];
  return [title, showSpread(small), showSpread(large), showNumber((large?.median ?? 0) / (small?.median ?? 0))];
}
