// timeout: 600s
/** A few seeds of the world's definitions. `run.ts --definitions` plays any number. */

import { assert, suite } from '../support/suite.ts';
import { type Definition, isDefinition } from './auditor/graph.ts';
import { FAMILIES } from './families.ts';
import { expectToPass } from './seeds.ts';

const t = suite('world/definitions', { timeoutMs: 420_000 });

/** A change to how stories are picked shifts them: then pick others. */
const SEEDS = [12, 14, 17, 21, 34, 35, 36, 43, 44, 57];

function wayOf({ merges }: Definition): string {
  return merges.length > 1 || merges.some(({ key }) => key !== undefined) ? 'meeting' : 'by partition';
}

t('the seeds have every step with state, and both ways to run on both sites', () => {
  const found = SEEDS.map(FAMILIES.definitions.storyOf).flatMap(({ mix: { site, streams } }) =>
    (streams?.graph.pipelines ?? [])
      .filter(isDefinition)
      .flatMap((one) => [`${wayOf(one)} on ${site}`, `keeps ${one.keep}`, ...one.stages.map(({ type }) => type)]),
  );
  const wanted = [
    ...['scan', 'window', 'join', 'lookup', 'process', 'combineLatest', 'dedupe', 'key', 'throw'],
    ...['keeps nothing', 'keeps results', 'keeps results-and-deletions'],
    ...['by partition on log', 'by partition on kafka', 'meeting on log', 'meeting on kafka'],
  ];
  assert.equal(
    wanted.filter((one) => !found.includes(one)),
    [],
  );
});

t('on the event log, both ways to run meet a power cut, a full disk and a move', () => {
  const onLog = SEEDS.map(FAMILIES.definitions.storyOf).filter(({ mix }) => mix.site === 'log');
  for (const trouble of ['power-cut', 'full-disk', 'move']) {
    const stories = onLog.filter(({ steps }) => steps.some(({ kind }) => kind === trouble));
    const definitions = stories.flatMap(({ mix }) => mix.streams?.graph.pipelines.filter(isDefinition) ?? []);
    const ways = definitions.filter(({ keep }) => keep !== 'nothing').map(wayOf);
    assert.equal([...new Set(ways)].sort(), ['by partition', 'meeting'], trouble);
  }
});

t('their results, kept values and dead letters stay exact through operations and faults', async () => {
  await expectToPass('--definitions', `--seeds=${SEEDS}`);
});

t.run();
