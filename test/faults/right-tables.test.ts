// timeout: 1800s
/**
 * A kept table equals the same query over its events, whenever they arrive and whatever is deployed. See `tables/README.md`.
 * `SEEDS=300` plays more, `FROM=151` skips those before, `DRAWS=imports,restarts` allows only those kinds of trouble, and `STORY=FILE` replays a failure.
 */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { DRAWS, type Draw, drawStory } from './tables/draw.ts';
import { EXCUSES, hasCompleteInputs } from './tables/judge.ts';
import { play, type Stage } from './tables/play.ts';
import { shrink } from './tables/shrink.ts';
import { AppStage, DiskStage, KitStage, SITES } from './tables/stages.ts';
import { type Story, tell } from './tables/story.ts';

const t = suite('right tables', { timeoutMs: 1_700_000 });
const { STORY, SEED, SEEDS, FROM = 1, SITES: places, DRAWS: named = 'all' } = process.env;
const allowed: readonly Draw[] = named === 'all' ? DRAWS : DRAWS.filter((draw) => named.split(',').includes(draw));
const isUsual = (STORY ?? SEED ?? SEEDS) === undefined;
/** A real app costs ten times as much for each seed, so it gets more than the usual one only if you ask for it. */
const sites = places?.split(',') ?? ['kit', ...(isUsual ? ['disk', ...SITES] : [])];
const FAILURES = fileURLToPath(new URL('../../failed-stories', import.meta.url));
/** Shrinking costs as much as some dozen seeds. */
const SHRUNK_MAX = Number(process.env.SHRINK ?? 2);

const FAILURES_MAX = Number(process.env.FAILURES ?? 20);

/** The later ones have each found a fault. */
const FEW_SEEDS = [...Array.from({ length: 20 }, (_, index) => index + 1), 78];
/** It changes steps, and backfills. */
const SEED_FOR_APPS = 5;
const NEED_A_CLOCK: readonly Draw[] = ['untimed', 'fast', 'retention', 'compaction'];

function save(story: Story, seed: number): string {
  mkdirSync(FAILURES, { recursive: true });
  writeFileSync(`${FAILURES}/${seed}.json`, JSON.stringify(story));
  return `${FAILURES}/${seed}.json`;
}

/** `SEED` may list several. */
const seedsOr = (usual: readonly number[]) =>
  isUsual ? usual : (SEED?.split(',').map(Number) ?? seedsToPlay(1).slice(Number(FROM) - 1));

function tallyOf(excuses: readonly string[]): string {
  const kinds = ['none', ...EXCUSES].filter((kind) => excuses.includes(kind));
  return kinds.map((kind) => `${kind}: ${excuses.filter((one) => one === kind).length}`).join(', ');
}

async function assertRight(seeds: readonly number[], draw: (seed: number) => Story, stageOf: (story: Story) => Stage) {
  const run = (story: Story) => play(story, stageOf(story));
  const [excused, ofComplete, failures]: [string[], string[], string[]] = [[], [], []];
  let [played, complete, rightValues] = [0, 0, 0];
  for (const seed of STORY === undefined ? seeds : [0]) {
    if (failures.length >= FAILURES_MAX) break;
    played += 1;
    const story: Story = STORY === undefined ? draw(seed) : JSON.parse(readFileSync(STORY, 'utf8'));
    const { judge, failure } = await run(story);
    const excuses = judge.excuses.size > 0 ? [...judge.excuses] : ['none'];
    excused.push(...excuses);
    if (hasCompleteInputs(story)) ofComplete.push(...excuses);
    complete += Number(hasCompleteInputs(story));
    rightValues += judge.rightValues;
    if (failure === null) continue;
    if (failures.length >= SHRUNK_MAX) failures.push(`SEED=${seed}, move ${failure.moves}: ${failure.fault.message}`);
    else {
      const small = await shrink(story, failure, run);
      failures.push(`SEED=${seed}: ${small.fault.message}\n${tell(small.story)}\n  STORY=${save(small.story, seed)}`);
    }
  }
  console.log(`${played} seeds, ${rightValues} right values. Seeds by excuse: ${tallyOf(excused)}`);
  console.log(`${complete} of them have complete inputs: ${tallyOf(ofComplete)}`);
  if (failures.length > 0) assert.unreachable(`${failures.length} of ${played} seeds fail\n${failures.join('\n')}`);
}

/** A real app may read one partition before a publish has reached the next, which would make events late. So it gets backlogs. */
function drawForApp(seed: number): Story {
  const story = drawStory(
    seed,
    allowed.filter((draw) => !NEED_A_CLOCK.includes(draw)),
  );
  return {
    ...story,
    moves: story.moves.map((move) => ({ ...move, isBacklog: move.isBacklog || story.partitions > 1 })),
  };
}

t.after.each(() => {
  delete process.env.TK_TEST_OPERATOR_CACHE_BYTES;
});

if (sites.includes('kit'))
  t('in the test kit, each table equals its query, or has an excuse that the manual allows', async () => {
    await assertRight(
      seedsOr(FEW_SEEDS),
      (seed) => drawStory(seed, allowed),
      (story) => new KitStage(story),
    );
  });

if (sites.includes('disk'))
  t('so it does with nearly all of its state on disk', async () => {
    process.env.TK_TEST_OPERATOR_CACHE_BYTES = '200';
    await assertRight(
      seedsOr(FEW_SEEDS.slice(0, 6)),
      (seed) => drawStory(seed, allowed),
      (story) => new DiskStage(story),
    );
  });

for (const site of SITES.filter((one) => sites.includes(one)))
  t(`so it does in a real app, with most of its state on disk: ${site}`, async () => {
    process.env.TK_TEST_OPERATOR_CACHE_BYTES = '2000';
    await assertRight(seedsOr([SEED_FOR_APPS]), drawForApp, (story) => new AppStage(story, site));
  });

t.run();
