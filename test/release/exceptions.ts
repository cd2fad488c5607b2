/** The one list of expected differences from each release. */

import type { Version } from '../support/releases.ts';
import type { ProgramName } from './behaviour/programs.ts';
import type { Lines } from './behaviour/trace.ts';

interface Exception {
  /** An old test as `suite: title`, or a line that the comparison of types prints. */
  readonly what: string;
  readonly reason: `${'a corrected wrong result' | 'a reworded message' | 'a moved internal path'}: ${string}`;
}

export interface Correction {
  readonly program: ProgramName;
  readonly reason: `a corrected wrong result: ${string}`;
  /** Turns the release's lines for one subject into exactly those that are right. */
  correct(lines: Lines): Lines;
}

/** What has changed between a release and the next one. The comparison with an earlier release allows it too. */
export const EXCEPTIONS: Readonly<Record<Version, readonly (Exception | Correction)[]>> = {
  '0.1.2': [],
  '0.1.1': [],
  '0.1.0': [
    {
      program: 'repeats',
      reason: 'a corrected wrong result: an exact copy in one publish counts once',
      correct: withoutBookedCopies,
    },
    {
      program: 'propagators',
      reason: "a corrected wrong result: an error of a propagator's publish never calls the handler again",
      correct: withOneCall,
    },
    {
      program: 'workflows',
      reason: 'a corrected wrong result: a step that has not begun has no undo',
      // The subject is a step, and it has had no call.
      correct: (lines) => (lines.join() === 'undo undefined' ? [] : lines),
    },
    {
      what: 'plugins/workflow, repeats: a run takes each event of one publish, and none of its repeat',
      reason: 'a corrected wrong result: an exact copy in one publish counts once',
    },
    {
      what: 'plugins/workflow, repeats: a run takes each event of one publish that a handler passes on, and none of its repeat',
      reason: 'a corrected wrong result: an exact copy in one publish counts once',
    },
  ],
};

function withoutBookedCopies(lines: Lines): Lines {
  return lines.filter((line, at) => {
    const published =
      lines
        .slice(0, at)
        .findLast((one) => one.startsWith('publish'))
        ?.split(' ') ?? [];
    const copies = published.filter((payment) => line.startsWith(`book ${payment}`));
    return copies.length < 2 || lines.indexOf(line) === at;
  });
}

/** The order succeeds. If the errors last, the emitted event is the dead letter. */
function withOneCall(lines: Lines): Lines {
  const [situation = '', call] = lines;
  if (call !== 'handle') return lines;
  if (situation === 'at-least-once with one error') return lines.toSpliced(1, 1);
  if (situation !== 'at-least-once with lasting errors') return lines;
  const cause = { hook: 'emit', message: '<<no broker>>' };
  const letter = JSON.stringify({ attempts: 1, cause, pipeline: 'orders', topic: 'audit', type: 'placed' });
  const letters = lines.filter((line) => line.startsWith('dead letter')).map(() => `dead letter ${letter}`);
  return [situation, call, 'request gives ok', 'state placed', ...letters];
}
