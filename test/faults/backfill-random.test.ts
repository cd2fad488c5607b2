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
import { advancesFirst, type Change, changeOf, upTo } from './backfill/changes.ts';
import { type Filled, type Sight, Story, type Values } from './backfill/stories.ts';

const t = suite('backfills of random definitions', { timeoutMs: 300_000 });
/** So many share their apps, whose starts would take most of the time. */
const AT_ONCE = 10;
const MOMENTS = ['after the switch', 'after more events', 'at the end'];
const directory = makeTemporaryDirectory('backfill-random');
const totals = new Map<string, number>();

t.after(() => {
  directory.remove();
  console.log(Array.from(totals, (total) => total.join(': ')).join(', '));
});

/** An open dead letter would refuse the backfill. */
function entryOf({ name, twist }: Change) {
  const ofFailures = twist === 'failures' && { onPoison: 'skip', retry: { attempts: 1 } };
  return { name, handling: { onExpired: 'drop', ...ofFailures } };
}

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
    pipelines: stories.flatMap((story) => [story.definitionOf(story.change[version]), entryOf(story.change)]),
  };
  const app = await start({ cwd: directory.path, config: unchecked(config), log() {} });
  const playing = stories.map((story) =>
    play(app, story).catch((error: unknown) => assert.unreachable(describe(story.change, messageOf(error))) as never),
  );
  return await Promise.all(playing).finally(() => app.close());
}

function describe({ seed, what, target, twist, fromMs, steps, oldSteps }: Change, problem: string): string {
  const before = codeOf(oldSteps).filter((line, at) => line !== codeOf(steps)[at]);
  const beside = fromMs === null ? twist : `from ${new Date(fromMs).toISOString()}`;
  return [
    `SEED=${seed}, ${what}, with ${beside}, backfill of ${target}: ${problem}`,
    ...codeOf(steps),
    `before: ${before}`,
  ].join('\n');
}

/** @param allowedAt  those of `all` whose value a place may have */
function* differences(
  table: string,
  found: Values,
  all: readonly Values[],
  allowedAt = (_place: string) => all,
): Generator<string> {
  for (const place of new Set([found, ...all].flatMap((values) => [...(values.get(table)?.keys() ?? [])]))) {
    const [own, ...wanted] = [found, ...allowedAt(place)].map((values) => values.get(table)?.get(place));
    if (!wanted.includes(own)) yield `${table} has ${own} for ${place}, not ${wanted.join(' or ')}`;
  }
}

type Sights = Readonly<Record<'filled' | 'untouched' | 'reprocessed', Sight>>;

/** With `from`, a key may keep its old value, and only a step that the deploy has added may replace an earlier window. */
function oraclesAt(place: string, { fromMs, what }: Change, { untouched, reprocessed }: Sights): readonly Values[] {
  const startMs = Date.parse(/ (\d{4}-[^Z]+Z)/.exec(place)?.[1] ?? '');
  if (fromMs === null || startMs >= fromMs) return [reprocessed.values];
  return startMs < fromMs && !what.includes('added') ? [untouched.values] : [untouched.values, reprocessed.values];
}

function* problemsAt(change: Change, branch: Pick<BackfillReport, 'tables' | 'steps'>, sights: Sights) {
  const { filled, untouched, reprocessed } = sights;
  for (const { name } of change.tables) {
    const isInBranch = branch.tables.includes(name);
    const allowedAt = (place: string) => (isInBranch ? oraclesAt(place, change, sights) : [untouched.values]);
    for (const difference of differences(name, filled.values, [untouched.values, reprocessed.values], allowedAt))
      yield `${difference}, ${isInBranch ? 'in' : 'outside'} the branch`;
  }
  const isOutside = (output: string): boolean => {
    const step = /^s(\d+) /.exec(output)?.[1];
    const isReplaced = (at: number) => branch.steps.includes(`s${at}`);
    return branch.steps.length === 0 || (step !== undefined && !upTo(change.steps, Number(step)).some(isReplaced));
  };
  const [found, wanted] = [filled, untouched].map(({ outputs }) => outputs.filter(isOutside).join('\n'));
  if (found !== wanted) yield `its outputs are\n${found}\nand without a backfill\n${wanted}`;
}

function count({ twist }: Change, { report, hasFailed, polls }: Filled): void {
  const changed = typeof report === 'string' ? 0 : report.changed;
  const counts = {
    definitions: 1,
    refused: typeof report === 'string',
    'with changed values': changed > 0,
    'changed values': changed,
    polls: polls.length,
    'ended by a failure': hasFailed,
    [`switched with ${twist}`]: typeof report !== 'string',
  };
  for (const [name, more] of Object.entries(counts)) totals.set(name, (totals.get(name) ?? 0) + Number(more));
}

function* problemsOf(
  change: Change,
  { report, hasFailed, polls }: Filled,
  sights: readonly Sights[],
): Generator<string> {
  const { tables = [], steps = [], failed = 0, warnings = [] } = typeof report === 'string' ? {} : report;
  if (hasFailed !== failed > 0) yield `it has counted ${failed} failures`;
  // The stream's name stands for all its tables. One that is refused does not hold up the others.
  const wanted = change.target === change.name ? change.tables.map(({ name }) => name) : [change.target];
  const leftOut = warnings.flatMap((text) => /^it leaves out (.*?): /.exec(text)?.[1]?.split(', ') ?? []);
  if (typeof report !== 'string' && !wanted.every((name) => tables.includes(name) || leftOut.includes(name)))
    yield `it has covered only ${tables}`;
  // Up to the switch, all outputs come from the old state.
  const replacedAt = (moment: number) => (moment === 0 && !advancesFirst(change) ? [] : steps);
  for (const [moment, all] of sights.entries())
    for (const problem of problemsAt(change, { tables, steps: replacedAt(moment) }, all))
      yield `${MOMENTS[moment]}, ${problem}`;
  const allowed = [polls[0], polls.at(-1)].filter((values) => values !== undefined);
  for (const poll of polls)
    for (const { name } of change.tables)
      for (const difference of differences(name, poll, allowed)) yield `for a reader, ${difference}`;
}

async function problemsIn(seeds: readonly number[]): Promise<readonly string[]> {
  const stories = seeds.map((seed) => new Story(changeOf(seed)));
  const written = join(directory.path, `from-${seeds[0]}`);
  await inApp(written, stories, 'oldSteps', (app, story) => story.feed(app, story.change.events.beforeDeploy));
  const onCopy = <Result>(name: string, act: (app: Runtime, story: Story) => Promise<Result>) => {
    cpSync(written, `${written}-${name}`, { recursive: true });
    return inApp(`${written}-${name}`, stories, 'steps', async (app, story) => {
      await story.followDeploy(app, { mayExpire: name !== 'reprocessed' });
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
    count(change, result);
    const [problem] = problemsOf(change, result, all);
    return problem === undefined ? [] : describe(change, problem);
  });
}

for (const seeds = [...seedsToPlay(AT_ONCE)]; seeds.length > 0;) {
  const some = seeds.splice(0, AT_ONCE);
  t(`seeds ${some[0]} to ${some.at(-1)}`, async () => {
    const problems = await problemsIn(some);
    if (problems.length > 0) assert.unreachable(problems.join('\n\n'));
  });
}

t.run();
