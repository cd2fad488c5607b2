/** The requests of `threadkeeper events` about pipelines: pause, resume, drain, parked events, dead letters. */

import type { DeadLetter } from '../../../core/events/contracts.ts';
import { UNFINISHED_KINDS } from '../../../core/events/scheduling/unfinished.ts';
import { derived, flag, list, number, oneOf, optional, text, type ValuesOf } from '../../../core/kit/fields.ts';
import { type AdminRequestGroup, answered, streamed } from '../../ensemble/admin/admin-requests.ts';
import { DEAD_LETTERS_MAX } from '../../events/pipeline/dead-letters/dead-letters.ts';
import {
  LETTERS_SHOWN_MAX,
  type RedriveOptions,
  type RedriveReport,
} from '../../events/pipeline/dead-letters/redrive.ts';
import { RELEASE_MODES } from '../../events/pipeline/executor/executor.ts';
import type { KeyState, TimerOfKey } from '../../events/pipeline/state/key-states.ts';
import type { ParkedEvent, PipelineStatus } from '../../events/pipeline/status/pipeline-status.ts';
import type { Runtime } from '../runtime.ts';
import { cancelSelection, eventInit, letterFilter, partition } from './request-fields.ts';

const WITHIN_MS_MAX = 24 * 3_600_000;
const LIMIT_MAX = 1_000_000_000;
const KEYS_MAX = 1_000_000;

/** A summary that precedes the dead letters. */
export interface LettersReport extends Omit<RedriveReport, 'letters'> {
  readonly type: 'report';
  /** All dead letters since the start of the process, including forgotten and redriven ones. */
  readonly since: number;
  /** How many memory keeps, if `from` is memory. */
  readonly keptMax: number;
}

export type LettersPiece = LettersReport | { readonly type: 'letter'; readonly letter: DeadLetter };

const pipeline = text();
const limit = number({ min: 1, max: LIMIT_MAX, whole: true });
/** Without `key`: all keys. */
const keySelection = {
  pipeline,
  key: optional(text()),
  limit: number({ min: 1, max: KEYS_MAX, whole: true, otherwise: 100 }),
};

export const ERASE_PARAMS = {
  keys: list(text()),
  /** Default: all. */
  pipelines: optional(list(text())),
  topics: list(text()),
  dryRun: flag(false),
};

export function erase(host: Runtime, { keys, pipelines, ...options }: ValuesOf<typeof ERASE_PARAMS>) {
  return host.erase(keys, { ...options, pipelines: pipelines ?? undefined });
}

export const PIPELINE_REQUESTS: AdminRequestGroup<Runtime> = {
  'pipelines.pause': answered({ pipeline }, (params, { host }) => {
    host.pipelines.pause(params.pipeline);
    return statusOf(host, params.pipeline);
  }),
  'pipelines.resume': answered({ pipeline }, (params, { host }) => {
    if (host.pipelines.heldFor !== null) throw new RangeError(host.pipelines.heldFor);
    host.pipelines.resume(params.pipeline);
    return statusOf(host, params.pipeline);
  }),
  'pipelines.drain': answered(
    { pipeline, withinMs: number({ min: 1, max: WITHIN_MS_MAX, whole: true }) },
    async ({ pipeline: name, withinMs }, { host }) => {
      const inTime = await host.pipelines.drain(name, { withinMs });
      return { inTime, ...statusOf(host, name) };
    },
  ),
  'pipelines.parked': streamed({ pipeline }, async function* (params, { host }): AsyncGenerator<ParkedEvent> {
    yield* host.pipelines.parked(params.pipeline);
  }),
  'pipelines.unfinished': answered(
    { pipeline, kind: oneOf(UNFINISHED_KINDS), limit: number({ min: 1, max: 1000, whole: true, otherwise: 100 }) },
    (params, { host }) => host.pipelines.unfinished(params.pipeline, params),
  ),
  'pipelines.state': streamed(keySelection, async function* (params, { host }): AsyncGenerator<KeyState> {
    yield* await host.pipelines.keysOf(params.pipeline).states(params);
  }),
  'pipelines.timers': streamed(keySelection, async function* (params, { host }): AsyncGenerator<TimerOfKey> {
    yield* await host.pipelines.keysOf(params.pipeline).timers(params);
  }),
  'pipelines.release': answered(
    /** `key: null` means events without a key; left out, events of all keys. */
    { pipeline, by: oneOf(RELEASE_MODES), key: derived(optional(text())), partition },
    async ({ key, partition: index, ...release }, { host }) => ({
      released: await host.pipelines.release({
        ...release,
        ...(key === undefined ? {} : { key }),
        ...(index === null ? {} : { partition: index }),
      }),
    }),
  ),
  'pipelines.cancel': answered(cancelSelection, async ({ pipeline: name, ...selection }, { host }) => ({
    cancelled: await host.cancel(name, selection),
  })),
  erase: answered(ERASE_PARAMS, (params, { host }) => erase(host, params)),
  'letters.list': streamed(
    { pipeline, filter: letterFilter, limit: number({ min: 1, max: LETTERS_SHOWN_MAX, whole: true }) },
    async function* ({ limit: shownMax, ...question }, { host, signal }): AsyncGenerator<LettersPiece> {
      const { letters, ...report } = await host.pipelines.redrive({ ...question, shownMax, dryRun: true, signal });
      const since = statusOf(host, question.pipeline)?.deadLetters ?? 0;
      yield { type: 'report', ...report, since, keptMax: DEAD_LETTERS_MAX };
      for (const letter of letters) yield { type: 'letter', letter };
    },
  ),
  'letters.redrive': answered(
    {
      pipeline,
      filter: letterFilter,
      dryRun: flag(false),
      perSecond: optional(number({ min: 0.001 })),
      limit: optional(limit),
      to: optional(text()),
      edited: optional(eventInit),
    },
    ({ perSecond, limit: most, to, edited, ...options }, { host, signal }) =>
      sendLetters(host, {
        ...options,
        ...(perSecond === null ? {} : { perSecond }),
        ...(most === null ? {} : { limit: most }),
        ...(to === null ? {} : { to }),
        ...(edited === null ? {} : { edited }),
        signal,
      }),
  ),
  'letters.discard': answered({ pipeline, filter: letterFilter, limit }, (options, { host, signal }) =>
    sendLetters(host, { ...options, discards: true, signal }),
  ),
};

/** Redrives or discards. */
async function sendLetters(host: Runtime, options: RedriveOptions): Promise<Omit<RedriveReport, 'letters'>> {
  const { letters: _, ...report } = await host.pipelines.redrive(options);
  return report;
}

function statusOf(host: Runtime, pipeline: string): PipelineStatus | undefined {
  return host.pipelines.status().pipelines.find(({ name }) => name === pipeline);
}
