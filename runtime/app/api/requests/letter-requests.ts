/** Lists, redrives and discards dead letters. A change with `letters` covers exactly those that a list has named. */

import type { DeadLetter } from '../../../../core/events/contracts.ts';
import { containsText } from '../../../../core/events/envelope/event-query.ts';
import { pluginMessageOf } from '../../../../core/kit/errors.ts';
import { flag, number, optional, text } from '../../../../core/kit/fields.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { type AdminRequestGroup, answered, streamed } from '../../../kit/admin/admin-requests.ts';
import { DEAD_LETTERS_MAX } from '../../../pipelines/event-path/dead-letters/dead-letters.ts';
import { letterIdOf } from '../../../pipelines/event-path/dead-letters/letter-id.ts';
import {
  LETTERS_SHOWN_MAX,
  type OwnSelection,
  type RedriveOptions,
  type RedriveReport,
} from '../../../pipelines/event-path/dead-letters/redrive.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { batchOf, eventInit, given, letterFilter, letterLimit } from '../../calls/operations/param-fields.ts';

const SELECTED_MAX = 1_000_000;
/** Errors that quote an id are all different, so only the first ones are counted. */
const CAUSES_MAX = { counted: 1000, shown: 5 };

/** A summary that precedes the dead letters. */
export interface LettersReport extends Omit<RedriveReport, 'letters'> {
  readonly type: 'report';
  /** All dead letters since the start of the process, including forgotten and redriven ones. */
  readonly since: number;
  /** How many memory keeps, if `from` is memory. */
  readonly keptMax: number;
}

export interface ShownLetter {
  /** What `letters` takes. */
  readonly id: string;
  readonly letter: DeadLetter;
  /** The error without the names of the plugin and the hook. */
  readonly detail: string;
}

/** The most frequent errors of all dead letters that match. */
interface LetterCauses {
  readonly type: 'causes';
  readonly causes: readonly { readonly detail: string; readonly count: number }[];
}

export type LettersPiece = LettersReport | LetterCauses | ({ readonly type: 'letter' } & ShownLetter);

const SELECTION = { pipeline: text(), filter: letterFilter };
/** `search` is a part of the error or the event, in upper or lower case. */
const SEARCH = { ...SELECTION, search: optional(text()) };
const CHANGE = { ...SELECTION, letters: optional(batchOf(text())), limit: optional(letterLimit) };
const REDRIVE = {
  ...CHANGE,
  dryRun: flag(false),
  perSecond: optional(number({ min: 0.001 })),
  to: optional(text()),
  edited: optional(eventInit),
};

export const LETTER_REQUESTS = {
  'letters.list': streamed(
    'read',
    { ...SEARCH, limit: number({ min: 1, max: LETTERS_SHOWN_MAX, whole: true }), countCauses: flag(false) },
    async function* (
      { limit: shownMax, search, countCauses, ...question },
      { host, signal },
    ): AsyncGenerator<LettersPiece> {
      const counts = new Map<string, number>();
      const onMatch = ({ cause }: DeadLetter): void => {
        const detail = pluginMessageOf(cause);
        if (counts.has(detail) || counts.size < CAUSES_MAX.counted) counts.set(detail, (counts.get(detail) ?? 0) + 1);
      };
      const { letters, ...report } = await list(
        host,
        { ...question, shownMax, signal },
        { ...matching(search), onMatch },
      );
      const since = (await host.statusOf(question.pipeline)).deadLetters;
      yield { type: 'report', ...report, since, keptMax: DEAD_LETTERS_MAX };
      const causes = Array.from(counts, ([detail, count]) => ({ detail, count })).sort((a, b) => b.count - a.count);
      if (countCauses) yield { type: 'causes', causes: causes.slice(0, CAUSES_MAX.shown) };
      for (const letter of letters) yield { type: 'letter', ...shownLetter(letter) };
    },
  ),
  /** The ids of all that match. */
  'letters.select': answered('read', SEARCH, async ({ search, ...question }, { host, signal }) => {
    const ids: string[] = [];
    const onMatch = (letter: DeadLetter): void => void ids.push(letterIdOf(letter));
    await list(host, { ...question, limit: SELECTED_MAX, shownMax: 0, signal }, { ...matching(search), onMatch });
    return ids;
  }),
  'letters.redrive': answered('change', REDRIVE, ({ pipeline, letters, ...options }, { host, signal }) =>
    change(host, { pipeline, ...given(options), signal }, letters),
  ),
  'letters.discard': answered('change', CHANGE, ({ pipeline, letters, ...options }, { host, signal }) => {
    if (letters === null && options.limit === null) throw new TypeError('expected letters or a limit, found neither');
    return change(host, { pipeline, ...given(options), discards: true, signal }, letters);
  }),
} satisfies AdminRequestGroup<Runtime>;

export function shownLetter(letter: DeadLetter): ShownLetter {
  return { id: letterIdOf(letter), letter, detail: pluginMessageOf(letter.cause) };
}

function matching(search: string | null): OwnSelection {
  if (search === null) return {};
  const contains = containsText(search);
  const isWanted = ({ cause, event }: DeadLetter): boolean => {
    const { id, type, partitionkey, data } = propertiesOf(event);
    return [cause.message, id, type, partitionkey, data].some((part) =>
      contains(typeof part === 'string' ? part : JSON.stringify(part)),
    );
  };
  return { isWanted };
}

async function list(host: Runtime, options: RedriveOptions, selection: OwnSelection = {}): Promise<RedriveReport> {
  const { pipelines, catalog } = host;
  const listWith = (more: OwnSelection) => pipelines.maintenance.listLetters(options, { ...selection, ...more });
  const isStored = (await pipelines.lettersTopicOf(options.pipeline))?.canPrepare === true;
  const found = isStored ? await catalog.useOpenLetters(options.pipeline, (stored) => listWith({ stored })) : null;
  return found ?? (await listWith({}));
}

async function change({ pipelines }: Runtime, options: RedriveOptions, ids: readonly string[] | null) {
  const { maintenance } = pipelines;
  const { letters: _, ...report } = await (ids === null
    ? maintenance.redrive(options)
    : maintenance.redrive({ ...options, limit: ids.length }, { letterIds: new Set(ids) }));
  return report;
}
