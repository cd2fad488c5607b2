/**
 * `node dist/test/ci/plan.js [--all] [--into FOLDER]` prints what .ci/run takes and leaves out, and how long it should need. `CI_SINCE`
 * names the commit from which a file counts as changed. With `--into`, it also writes the runner's `arguments` and the `tools` to fetch.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { readDurations } from '../support/durations.ts';
import { isAvailable, RELEASES, THIS_CHECKOUT, UNNUMBERED } from '../support/releases.ts';
import { isInNpmTest, listTestFiles, plainName, RELEASE } from '../support/test-files.ts';
import { History } from './history.ts';
import { MINUTES, type Reason, secondsOf, selectTests } from './selection.ts';
import { toolsFor } from './tools.ts';

const { values } = parseArgs({ options: { all: { type: 'boolean', default: false }, into: { type: 'string' } } });
const history = new History(THIS_CHECKOUT);
const durations = history.durations();
const since = process.env.CI_SINCE || durations.commit;
const changed = since === undefined ? undefined : history.testsChangedSince(since);
if (process.env.CI_SINCE && changed === undefined) {
  console.error(`CI_SINCE is ${since}, but this copy has no such commit`);
  process.exit(2);
}

const hasReleases = [...Object.values(RELEASES), UNNUMBERED].every(isAvailable);
const everyName = listTestFiles(THIS_CHECKOUT);
const impossible = everyName.filter((name) => name.startsWith(RELEASE) && !hasReleases);
const names = everyName.filter((name) => !impossible.includes(name));
const { chosen, leftOut, seconds } = selectTests({ names, durations, changed: changed ?? [], all: values.all });
const tools = toolsFor(THIS_CHECKOUT, [...chosen.keys()]);

function printGroup(title: string, group: readonly string[], { withNames = true } = {}): void {
  if (group.length === 0) return;
  const sum = group.reduce((total, name) => total + secondsOf(durations, name), 0);
  console.log(`${title}: ${group.length} files, ${Math.round(sum)} s`);
  if (withNames) console.log(`  ${group.map(plainName).sort().join(' ')}`.replaceAll(/(.{100,}?) /g, '$1\n  '));
}

function printPlan(): void {
  const chosenFor = (reason: Reason) => [...chosen.keys()].filter((name) => chosen.get(name) === reason);
  console.log(`commit ${history.head() ?? 'unknown'}`);
  if (changed === undefined) console.log('This copy lacks the last recorded run, so only new files count as changed.');
  printGroup('npm test', chosenFor('npm test'), { withNames: false });
  printGroup('always', chosenFor('always'));
  printGroup(`changed since ${since}`, chosenFor('changed'));
  printGroup('their turn', chosenFor('its turn'), { withNames: !values.all });
  printGroup('left out', leftOut);
  printGroup('left out, because this copy lacks the earlier releases', impossible);
  if (!values.all && seconds > 60 * MINUTES.most)
    console.log(
      `WARNING: the changed files take this run beyond ${MINUTES.most} minutes. Record it, so that they count once.`,
    );
  console.log(`tools to fetch: ${tools.join(', ') || 'only the usual ones'}`);
  console.log(`estimate for the whole run on two cores: ${(seconds / 60).toFixed(1)} minutes`);
}

/** `npm test` is a stage of its own, and goes by the table in the working tree. */
function runnerArguments(): string[] {
  const current = readDurations(THIS_CHECKOUT);
  return [...chosen.keys()].filter((name) => !isInNpmTest(current, name));
}

printPlan();
if (values.into !== undefined) {
  writeFileSync(join(values.into, 'arguments'), runnerArguments().join('\n'));
  writeFileSync(join(values.into, 'tools'), tools.join('\n'));
}
