/** Runs seeds of the simulated world. It ends with 1 if one fails. */

import { relative } from 'node:path';
import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import type { Story, Violation } from './contracts.ts';
import { pairOf, play } from './play.ts';
import { shrink } from './shrink.ts';
import { kindsAt, partOf, storyOf } from './story.ts';
import { SITES } from './tables.ts';

const HELP = `node dist/test/world/run.js [options]

  --seed N       play one seed
  --steps 3,7,8  with --seed: play only these steps of its story
  --trace        print all that happens
  --from N       the first of many seeds. Default 1
  --count N      end after N seeds
  --seconds N    end after N seconds. Without this and --count, it runs until a seed fails
  --site NAME    skip the seeds of other sites: ${Object.keys(SITES).join(', ')}
  --go-on        go on after a failure, and group the failures by cause
  --shrink N     play a failing story at most N times to shrink it. Default 100; 0 with --seed or --go-on
  --twice        play each seed twice, and fail if the two differ`;

const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
const { values } = parseArgs({
  options: {
    ...{ seed: text, steps: text, from: text, count: text, seconds: text, site: text, shrink: text },
    ...{ trace: flag, 'go-on': flag, twice: flag, help: flag },
  },
});
const isOne = values.seed !== undefined;
const first = Number(values.seed ?? values.from ?? 1);
const count = isOne ? 1 : Number(values.count ?? Infinity);
const endMs = Date.now() + 1000 * Number(values.seconds ?? Infinity);
const playsMax = Number(values.shrink ?? (isOne || values['go-on'] ? 0 : 100));
const steps = values.steps?.split(',').filter(Boolean).map(Number);
const isSiteKnown = values.site === undefined || values.site in SITES;
if (values.help || !isSiteKnown || [first, count, endMs, playsMax, ...(steps ?? [])].some(Number.isNaN)) {
  console.log(HELP);
  process.exit(values.help ? 0 : 2);
}

// Each simulated thread has its own classes, so optimized code is soon thrown away. Making it took a third of the time.
setFlagsFromString('--no-opt');

const seedsByCause = new Map<string, number[]>();
const reached = new Set<string>();
const totals = { seeds: 0, worldMs: 0, tasks: 0 };
let seed = first;
for (; totals.seeds < count && Date.now() < endMs && (seedsByCause.size === 0 || values['go-on']); seed++) {
  const story = storyOf(seed);
  if (values.site === undefined || story.mix.site === values.site) await runSeed(story);
}
printSummary();
process.exitCode = seedsByCause.size === 0 ? 0 : 1;

async function runSeed(whole: Story): Promise<void> {
  const story = steps === undefined ? whole : partOf(whole, steps);
  const { failure, digest, pairs, worldMs, tasks } = await play(story, values.trace ? console.log : undefined);
  for (const pair of pairs) reached.add(pair);
  Object.assign(totals, { seeds: totals.seeds + 1, worldMs: totals.worldMs + worldMs, tasks: totals.tasks + tasks });
  const cause = values.twice && (await play(story)).digest !== digest ? 'a second play differs' : failure?.rule;
  if (cause === undefined) return;
  const before = seedsByCause.get(cause) ?? [];
  seedsByCause.set(cause, [...before, story.seed]);
  if (before.length > 0) return;
  console.log(`seed ${story.seed} (${story.mix.site}) FAILED: ${failure?.rule === cause ? failure.message : cause}`);
  if (failure !== null && steps === undefined) await printReplay(story, failure);
}

async function printReplay(story: Story, { rule }: Violation): Promise<void> {
  const command = `node ${relative('.', process.argv[1] ?? '')} --seed ${story.seed}`;
  if (playsMax === 0) return console.log(`  to shrink it: ${command} --shrink 100`);
  const fails = async (some: readonly number[]) => (await play(partOf(story, some))).failure?.rule === rule;
  const kept = await shrink(story.steps.length, fails, playsMax);
  console.log(`It also fails with ${kept.length} of its ${story.steps.length} steps:`);
  for (const { kind, afterMs, args } of partOf(story, kept).steps)
    console.log(`  after ${afterMs} ms: ${kind} ${JSON.stringify(args)}`);
  console.log(`To replay that: ${command} --steps=${kept.join(',')} --trace`);
}

function printSummary(): void {
  const { user, system } = process.cpuUsage();
  const failed = [...seedsByCause.values()].flat().length;
  const cost = `${Math.round(totals.worldMs / 60_000)} simulated minutes, ${totals.tasks} tasks, ${((user + system) / 1e6).toFixed(1)} s of processor`;
  console.log(`${totals.seeds - failed} of ${totals.seeds} seeds passed, from ${first} to ${seed - 1}: ${cost}`);
  for (const [cause, seeds] of seedsByCause)
    console.log(`  ${seeds.length} × ${cause}: ${seeds.slice(0, 8).join(' ')}`);
  if (isOne) return;
  const possible = (values.site === undefined ? Object.keys(SITES) : [values.site]).flatMap((site) =>
    kindsAt(site, 'operation').flatMap((one) => kindsAt(site, 'fault').map((fault) => pairOf(one, fault))),
  );
  const missing = [...new Set(possible)].filter((pair) => !reached.has(pair));
  console.log(`Pairs of operation and fault that no seed has reached: ${missing.join(', ') || 'none'}`);
}
