// timeout: 900s
/** A few seeds of the world's streams, random graphs and growths. `run.ts --streams`, `--graphs` and `--growths` play any number. */

import { assert, suite } from '../support/suite.ts';
import { FAMILIES } from './families.ts';
import { expectToPass, runSeeds } from './seeds.ts';

const t = suite('world/streams', { timeoutMs: 420_000 });

/** Between them they have every step and every operator. A change to how stories are picked shifts them: then pick others. */
const STREAM_SEEDS = [4, 8, 10, 11, 12, 16, 29, 31, 36, 88, 98];
const GROWTH_SEEDS = [2, 3, 4, 9];
const GRAPH_SEEDS = [1, 2, 3, 4, 10, 34, 44];

t('the seeds have every step, every operator with state and every kind of window', () => {
  const stories = STREAM_SEEDS.map(FAMILIES.streams.storyOf);
  const stages = stories.flatMap(({ mix }) => mix.streams?.graph.pipelines ?? []).flatMap((one) => [...one.stages]);
  const operators = stages.flatMap((stage) => (stage.type === 'window' ? Object.keys(stage.kind) : stage.type));
  assert.equal(new Set(stories.flatMap(({ steps }) => steps.map(({ kind }) => kind))), new Set(FAMILIES.streams.kinds));
  assert.equal(
    new Set(operators),
    new Set(['tumbling', 'hopping', 'days', 'session', 'join', 'lookup', 'dedupe', 'tally']),
  );
});

t('operators with state stay exact through operations and faults', async () => {
  await expectToPass('--streams', `--seeds=${STREAM_SEEDS}`);
});

t('their topics grow with open state, through faults', async () => {
  await expectToPass('--growths', `--seeds=${GROWTH_SEEDS}`);
});

t("no graph of the app's own pipelines makes an event late", async () => {
  await expectToPass('--graphs', `--seeds=${GRAPH_SEEDS}`);
});

t('without the hold, such a graph does', async () => {
  const { output } = await runSeeds('--graphs', '--no-hold', `--seeds=${GRAPH_SEEDS}`);
  assert.match(output, /FAILED: .* discards events \(late\)/);
});

t.run();
