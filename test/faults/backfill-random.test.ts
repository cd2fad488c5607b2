// timeout: 900s
/** After a random change to a random definition, a backfill beside live events gives what a reprocess of a copy gives, and touches nothing else. */

import { cpSync } from 'node:fs';
import { join } from 'node:path';
import type { BackfillReport, Runtime } from 'threadkeeper';
import { messageOf } from '../../core/kit/errors.ts';
import { codeOf } from '../release/oracle/steps.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';
import { type Change, changeOf, upTo } from './backfill/changes.ts';
import { type Filled, type Sight, Story, type Values } from './backfill/stories.ts';

const t = suite('backfills of random definitions', { timeoutMs: 300_000 });
/** So many share their apps, whose starts would take most of the time. */
const AT_ONCE = 10;
const MOMENTS = ['after the switch', 'after more events', 'at the end'];
const directory = makeTemporaryDirectory('backfill-random');
const totals = { definitions: 0, refused: 0, 'with changed values': 0, 'changed values': 0, polls: 0 };

t.after(() => {
  directory.remove();
  console.log(Array.from(Object.entries(totals), (total) => total.join(': ')).join(', '));
});

async function inApp<Result>(
  dataDir: string,
  stories: readonly Story[],
  version: 'oldSteps' | 'steps',
  play: (app: Runtime, story: Story) => Promise<Result>,
): Promise<readonly Result[]> {
  const topics = stories.flatMap(({ change: { name, inputs } }) => [
    ...inputs,
    { topic: `${name}-out`, partitions: 1 },
  ]);
  const config = {
    ensemble: { replicas: 1, clientPort: null, dataDir, forceSync: false },
    propagator: { use: 'log', options: { fsync: false } },
    topics: Object.fromEntries(topics.map(({ topic, partitions }) => [topic, { partitions }])),
    pipelines: stories.map((story) => story.definitionOf(story.change[version])),
  };
  const app = await start({ cwd: directory.path, config: unchecked(config), log() {} });
  const playing = stories.map((story) =>
    play(app, story).catch((error: unknown) => assert.unreachable(describe(story.change, messageOf(error))) as never),
  );
  return await Promise.all(playing).finally(() => app.close());
}

function describe({ seed, what, target, steps, oldSteps }: Change, problem: string): string {
  const before = codeOf(oldSteps).filter((line, at) => line !== codeOf(steps)[at]);
  return [`SEED=${seed}, ${what}, backfill of ${target}: ${problem}`, ...codeOf(steps), `before: ${before}`].join('\n');
}

function* differences(table: string, found: Values, ...allowed: readonly Values[]): Generator<string> {
  const [own, ...others] = [found, ...allowed].map((values) => values.get(table));
  for (const place of new Set([own, ...others].flatMap((values) => [...(values?.keys() ?? [])]))) {
    const wanted = others.map((values) => values?.get(place));
    if (!wanted.includes(own?.get(place)))
      yield `${table} has ${own?.get(place)} for ${place}, not ${wanted.join(' or ')}`;
  }
}

type Sights = Readonly<Record<'filled' | 'untouched' | 'reprocessed', Sight>>;

function* problemsAt(change: Change, branch: Pick<BackfillReport, 'tables' | 'steps'>, sights: Sights) {
  const { filled, untouched, reprocessed } = sights;
  for (const { name } of change.tables) {
    const isInBranch = branch.tables.includes(name);
    for (const difference of differences(name, filled.values, (isInBranch ? reprocessed : untouched).values))
      yield `${difference}, as ${isInBranch ? 'after a reprocess' : 'without a backfill'}`;
  }
  const isOutside = (output: string): boolean => {
    const step = /^s(\d+) /.exec(output)?.[1];
    const isReplaced = (at: number) => branch.steps.includes(`s${at}`);
    return branch.steps.length === 0 || (step !== undefined && !upTo(change.steps, Number(step)).some(isReplaced));
  };
  const [found, wanted] = [filled, untouched].map(({ outputs }) => outputs.filter(isOutside).join('\n'));
  if (found !== wanted) yield `its outputs are\n${found}\nand without a backfill\n${wanted}`;
}

function* problemsOf(change: Change, { report, polls }: Filled, sights: readonly Sights[]): Generator<string> {
  const { tables = [], steps = [], changed = 0 } = typeof report === 'string' ? {} : report;
  totals.definitions += 1;
  totals.refused += Number(typeof report === 'string');
  totals['with changed values'] += Number(changed > 0);
  totals['changed values'] += changed;
  totals.polls += polls.length;
  if (typeof report !== 'string' && !tables.includes(change.target) && tables.length < change.tables.length)
    yield `it has covered only ${tables}`;
  // Up to the switch, all outputs come from the old state.
  for (const [moment, all] of sights.entries())
    for (const problem of problemsAt(change, { tables, steps: moment === 0 ? [] : steps }, all))
      yield `${MOMENTS[moment]}, ${problem}`;
  const allowed = [polls[0], sights[0]?.filled.values].filter((values) => values !== undefined);
  for (const poll of polls)
    for (const { name } of change.tables)
      for (const difference of differences(name, poll, ...allowed)) yield `for a reader, ${difference}`;
}

async function problemsIn(seeds: readonly number[]): Promise<readonly string[]> {
  const stories = seeds.map((seed) => new Story(changeOf(seed)));
  const written = join(directory.path, `from-${seeds[0]}`);
  await inApp(written, stories, 'oldSteps', (app, story) => story.feed(app, story.change.events.beforeDeploy));
  const onCopy = <Result>(name: string, act: (app: Runtime, story: Story) => Promise<Result>) => {
    cpSync(written, `${written}-${name}`, { recursive: true });
    return inApp(`${written}-${name}`, stories, 'steps', async (app, story) => {
      await story.feed(app, story.change.events.afterDeploy);
      return { result: await act(app, story), sights: await story.finish(app) };
    });
  };
  const untouched = await onCopy('untouched', (app, story) => story.feed(app, story.change.events.meanwhile));
  const reprocessed = await onCopy('reprocessed', (app, story) => story.reprocess(app));
  const filled = await onCopy('filled', (app, story) => story.backfill(app));
  return filled.flatMap(({ result, sights }, at) => {
    const { change } = stories[at] as Story;
    const all = sights.map((sight, moment) => ({
      filled: sight,
      untouched: untouched[at]?.sights[moment] as Sight,
      reprocessed: reprocessed[at]?.sights[moment] as Sight,
    }));
    if (typeof result.report === 'string') console.log(`seed ${change.seed}: ${result.report.split('. ')[0]}`);
    const [problem] = problemsOf(change, result, all);
    return problem === undefined ? [] : describe(change, problem);
  });
}

for (const seeds = [...seedsToPlay(AT_ONCE)]; seeds.length > 0; ) {
  const some = seeds.splice(0, AT_ONCE);
  t(`seeds ${some[0]} to ${some.at(-1)}`, async () => {
    const problems = await problemsIn(some);
    if (problems.length > 0) assert.unreachable(problems.join('\n\n'));
  });
}

t.run();
