/** The requests of the key's screen: finding a key, and what each pipeline has of it now. */

import type { DeadLetter } from '../../../core/events/contracts.ts';
import { matches } from '../../../core/events/results/redrive.ts';
import type { KeyTimer } from '../../../core/events/state/key-record.ts';
import type { TimelineEntry } from '../../../core/events/timeline/entry.ts';
import { derived, number, text } from '../../../core/kit/fields.ts';
import { type AdminRequestGroup, answered, streamed } from '../../ensemble/admin/admin-requests.ts';
import { TIMELINE_LIMIT_MAX } from '../../events/pipeline/keys/timelines.ts';
import type { Runtime } from '../runtime.ts';

const TIMERS_MAX = 100;
const LETTERS_MAX = 20;

/** What one pipeline has of a key. */
export interface KeyPart {
  readonly pipeline: string;
  readonly hasState: boolean;
  readonly state?: unknown;
  readonly timers: readonly KeyTimer[];
  /** Its newest dead letters that were neither redriven nor discarded. */
  readonly letters: readonly DeadLetter[];
}

export interface KeyReport {
  /** 0: the timeline is off. */
  readonly keepMs: number;
  readonly parts: readonly KeyPart[];
}

export const KEY_REQUESTS = {
  'keys.search': answered(
    'read',
    { prefix: text(), limit: number({ min: 1, max: 100, whole: true, otherwise: 8 }) },
    async ({ prefix, limit }, { host }) => {
      const { pipelines } = host;
      const found = new Set(await pipelines.keysWithTimeline(prefix, limit));
      for (const { key } of pipelines.parked()) if (key?.startsWith(prefix)) found.add(key);
      for (const { name } of pipelines.config.pipelines.filter((one) => pipelines.hasState(one.name)))
        for await (const { key } of host.states(name, { prefix, limit })) found.add(key);
      return [...found].sort().slice(0, limit);
    },
  ),
  'keys.timeline': streamed(
    'read',
    {
      key: text(),
      limit: number({ min: 1, max: TIMELINE_LIMIT_MAX, whole: true, otherwise: 100 }),
      before: derived(text()),
      pipeline: derived(text()),
    },
    async function* ({ key, ...options }, { host }): AsyncGenerator<TimelineEntry> {
      yield* await host.timeline(key, options);
    },
  ),
  'keys.show': answered('read', { key: text() }, async ({ key }, { host }): Promise<KeyReport> => {
    const { config } = host.pipelines;
    const parts = await Promise.all(config.pipelines.map(({ name }) => partOf(host, name, key)));
    return { keepMs: config.timeline?.keepMs ?? 0, parts };
  }),
} satisfies AdminRequestGroup<Runtime>;

async function partOf({ pipelines }: Runtime, pipeline: string, key: string): Promise<KeyPart> {
  const letters = pipelines
    .deadLetters(pipeline)
    .filter((letter) => matches({ key }, letter))
    .slice(-LETTERS_MAX);
  if (!pipelines.hasState(pipeline)) return { pipeline, hasState: false, timers: [], letters };
  const keys = pipelines.keysOf(pipeline);
  const [state, timers] = await Promise.all([keys.stateOf(key), keys.timers({ key, limit: TIMERS_MAX })]);
  return { pipeline, hasState: true, state, timers, letters };
}
