/** Which of a release's test files are worth a run. */

import { History } from '../ci/history.ts';
import { secondsOf, thoseThatFit } from '../ci/selection.ts';
import { THIS_CHECKOUT } from '../support/releases.ts';
import { plainName } from '../support/test-files.ts';
import { COMPUTED_INPUTS, MANUAL } from './old-tests.ts';
import { TestInputs } from './test-inputs.ts';

/** Beside the manual. An edit of a common helper makes every old file differ. */
const ROOM_SECONDS = 60;
/** An edit of these must not change what CI runs. */
const DOCS = /^docs\/|\.md$|^llms\.txt$/;
/** A test of an earlier release has already passed on the next one with its own helpers. */
const HELPERS = /^test\/support\//;

interface Setting {
  readonly release: string;
  /** The folders of the releases whose tests have already run. */
  readonly compared: readonly string[];
  readonly all: boolean;
}

/** Leaves out each file that equals today's or that of a compared release. Without `all`, also those that don't fit. */
export function chooseOldTests(names: readonly string[], { release, compared, all }: Setting): readonly string[] {
  const inputs = new TestInputs(release);
  const ignored = compared.length > 0 ? HELPERS : undefined;
  const changeIn = (name: string, root = THIS_CHECKOUT) =>
    inputs.findChanged(root, `test/${name}`, COMPUTED_INPUTS[name], all ? ignored : DOCS);
  const manual = all ? [] : names.filter((name) => MANUAL.includes(plainName(name)));
  const others = names.filter((name) => !manual.includes(name));
  const differing = others.filter((name) => [THIS_CHECKOUT, ...compared].every((root) => changeIn(name, root)));
  // An edited test is the likeliest to hide a break.
  const isEdited = (name: string) => Number(changeIn(name) === `test/${name}`);
  const inOrder = differing.toSorted((a, b) => isEdited(b) - isEdited(a));
  const durations = new History(THIS_CHECKOUT).durations();
  const chosen = all ? inOrder : thoseThatFit(inOrder, ROOM_SECONDS, (name) => secondsOf(durations, name));
  console.log(`${others.length - differing.length} old test files equal those of a later version`);
  for (const name of inOrder)
    console.log(`${chosen.includes(name) ? 'runs' : 'left out'} ${name}: ${changeIn(name)} has changed`);
  return [...manual, ...chosen];
}
