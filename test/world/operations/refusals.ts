/** When a command may fail. Each row has a refusal that the manual names, and the situation in which it is right. */

import { type ExpectedError, isExpected, NOT_SERVING } from '../auditor/expected-errors.ts';
import { type History, possible, type Thrown } from '../auditor/history.ts';

export interface Situation {
  readonly history: History;
  /** Whether the process is a guest in its data directory, or has become one meanwhile. */
  readonly isGuest: boolean;
  /** Whether the process is no longer ready. */
  readonly isStopping: boolean;
  readonly isMoving: boolean;
  readonly hasGrown: boolean;
  /** Those of the pipelines that the process has. */
  readonly topics: readonly string[];
}

interface Refusal extends ExpectedError {
  /** Matches the command's words. */
  readonly of: RegExp;
  when(situation: Situation, command: string): boolean;
}

const ANY = /(?:)/;
const always = (): boolean => true;

function hasErased({ history }: Situation): boolean {
  return possible(history, 'erase').length > 0;
}

function lacksTopic({ topics }: Situation, command: string): boolean {
  return !command.split(' ').some((word) => topics.includes(word));
}

const REFUSALS: readonly Refusal[] = [
  // Only the owner takes commands.
  { of: ANY, codes: NOT_SERVING, when: ({ isGuest }) => isGuest },

  // docs/events.md#partitions
  { of: /^events grow/, says: /can only grow, not to|at least that many partitions/, when: always },
  { of: /^events grow/, says: /events, whose keys would move|may have unread events/, when: always },
  { of: /^events grow/, says: /has moved to|events move/, when: ({ isMoving }) => isMoving },
  { of: /^events grow/, says: /there is no topic|has moved to/, when: lacksTopic },

  // docs/events.md#partitions, for operators
  { of: /^events grow/, says: /moves its state when it runs again/, when: ({ isStopping }) => isStopping },
  { of: /^events grow/, says: /still moves its state for another growth/, when: ({ hasGrown }) => hasGrown },
  {
    of: /^events grow/,
    says: /has not passed the last growth yet/,
    when: ({ history }) => possible(history, 'reprocess').length > 0,
  },

  // docs/jobs.md#the-handle
  { of: /^events (grow|move)/, says: /has not finished the cancel or retry of a selection/, when: always },

  // docs/apache-kafka.md#moving-topics
  {
    of: /^events move --all/,
    says: /has not skipped all cancelled or erased events/,
    when: (situation) => hasErased(situation) || possible(situation.history, 'drop').length > 0,
  },
  { of: /^events move --all --to/, says: /delete it there/, when: hasErased },
  // An aborted move has copied events that the backup lacks.
  {
    of: /^events move --all --to/,
    says: /has events that topic \S+ lacks|has a record that is not from here/,
    when: ({ history: { restores, moves } }) =>
      restores.some(({ at, backup }) => moves.some(({ began }) => began > backup.began && began < at)),
  },
  {
    of: /^events move --all/,
    says: /partitions, and .* keys would change theirs|has grown to \d+ partitions during the move/,
    when: ({ hasGrown }) => hasGrown,
  },
];

export function isRightRefusal(command: string, thrown: Thrown, situation: Situation): boolean {
  return REFUSALS.some((row) => row.of.test(command) && isExpected(thrown, row) && row.when(situation, command));
}
