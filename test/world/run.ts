/** Runs seeds of the simulated world. It ends with 1 if one fails. */

import { readFileSync, writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import type { Story } from './contracts.ts';
import { FAMILIES, withoutHold } from './families.ts';
import { Runner } from './runner.ts';
import { partOf } from './story.ts';
import { SITES } from './tables.ts';

const HELP = `node dist/test/world/run.js [options]

One story:
  --seed N       play the story of this seed
  --story FILE   play a story that is saved as JSON
  --steps 3,7,8  play only these of its steps
  --save FILE    also save it, so that it stays the same when the tables of steps change

Many seeds:
  --from N       the first seed. Default 1
  --seeds 3,7,8  play these seeds
  --count N      end after N seeds
  --seconds N    begin no seed after N seconds. Without this and --count, it runs until a seed fails
  --site NAME    skip the seeds of other sites: ${Object.keys(SITES).join(', ')}
  --go-on        go on after a failure, and group the failures by cause

Both:
  --streams      stories of operators with state, merges and reprocesses, through all faults and operations
  --graphs       stories of random graphs of pipelines in front of a window or a join
  --no-hold      switch the hold off in those
  --growths      stories of topics that grow with open state, each beside a feed and a fault
  --definitions  stories of pipelines from definePipeline, through all faults, operations and growths
  --trace        print all that happens
  --shrink N     play a failing story at most N times to shrink it. Default 100; 0 with one story or --go-on
  --twice        play each story twice, and fail if the two differ`;

const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
const { values } = parseArgs({
  options: {
    ...{ seed: text, story: text, steps: text, save: text, from: text, count: text, seconds: text, site: text },
    ...{ seeds: text, shrink: text, trace: flag, 'go-on': flag, twice: flag, help: flag },
    ...{ streams: flag, graphs: flag, growths: flag, definitions: flag, 'no-hold': flag },
  },
});
const { site, trace, twice, 'go-on': goesOn } = values;
const isOne = values.seed !== undefined || values.story !== undefined;
const from = Number(values.seed ?? values.from ?? 1);
const [count, seconds] = [Number(values.count ?? Infinity), Number(values.seconds ?? Infinity)];
const [steps, seeds] = [values.steps, values.seeds].map((list) => list?.split(',').filter(Boolean).map(Number));
// The indexes of a shrunken part would not be those of the whole story.
const playsMax = steps === undefined ? Number(values.shrink ?? (isOne || goesOn ? 0 : 100)) : 0;
const isSiteKnown = site === undefined || site in SITES;
if (
  values.help ||
  !isSiteKnown ||
  [from, count, seconds, playsMax, ...(steps ?? []), ...(seeds ?? [])].some(Number.isNaN)
) {
  console.log(HELP);
  process.exit(values.help ? 0 : 2);
}

const chosen =
  FAMILIES[(['streams', 'graphs', 'growths', 'definitions'] as const).find((name) => values[name]) ?? 'app'];
const family = values['no-hold'] ? withoutHold(chosen) : chosen;
const runner = new Runner({ playsMax, family, trace, twice });
const hasPassed = await (isOne ? runOne(values.story) : runner.runMany({ from, seeds, count, seconds, site, goesOn }));
process.exitCode = hasPassed ? 0 : 1;

function runOne(file: string | undefined): Promise<boolean> {
  const whole: Story = file === undefined ? family.storyOf(from) : JSON.parse(readFileSync(file, 'utf8'));
  const story = steps === undefined ? whole : partOf(whole, steps);
  if (values.save !== undefined) writeFileSync(values.save, `${JSON.stringify(story, null, 2)}\n`);
  return runner.runOne(story, file === undefined ? `--seed ${from}` : `--story ${file}`);
}
