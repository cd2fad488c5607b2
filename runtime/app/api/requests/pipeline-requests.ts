/** The requests of `threadkeeper events` about pipelines: pause, resume, drain, parked events. */

import { UNFINISHED_KINDS } from '../../../../core/events/scheduling/unfinished.ts';
import { derived, flag, number, oneOf, optional, text } from '../../../../core/kit/fields.ts';
import { type AdminRequestGroup, answered, streamed } from '../../../kit/admin/admin-requests.ts';
import type { ParkedEvent } from '../../../pipelines/base/pipeline-status.ts';
import { firstStates, type KeyState, type TimerOfKey } from '../../../pipelines/base/state/key-states.ts';
import { RELEASE_MODES } from '../../../pipelines/event-path/fates.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { partition } from '../../calls/operations/param-fields.ts';
import { PAUSE } from '../../calls/operations/table.ts';
import { OperatorRuns } from './listed-runs.ts';
import { plain } from './operation-requests.ts';

const WITHIN_MS_MAX = 24 * 3_600_000;
const KEYS_MAX = 1_000_000;

const pipeline = text();
/** Also in the other processes that share the pipeline. */
const everywhere = flag(false);
/** Without `key`: all keys. */
const keySelection = {
  pipeline,
  key: optional(text()),
  limit: number({ min: 1, max: KEYS_MAX, whole: true, otherwise: 100 }),
};

export const PIPELINE_REQUESTS = {
  'pipelines.pause': answered('change', PAUSE, async ({ pipeline, only }, { host }) => {
    const { kind, backend } = new OperatorRuns(host, { pipeline });
    await (kind && only === 'tasks' ? backend.pause() : host.pause(pipeline, { only }));
    return await host.statusOf(pipeline);
  }),
  'pipelines.resume': answered('change', { pipeline }, async ({ pipeline }, { host }) => {
    const { kind, backend } = new OperatorRuns(host, { pipeline });
    await (kind ? backend.resume() : host.resume(pipeline));
    return await host.statusOf(pipeline);
  }),
  'pipelines.cancel': plain('cancel', (cancelled) => ({ cancelled })),
  'pipelines.setState': plain('setState', () => ({})),
  'pipelines.reprocess': plain('reprocess', (report) => report),
  'pipelines.backfill': plain('backfill', (report) => report),
  'pipelines.advance': plain('advanceTime', (report) => report),
  erase: plain('erase', (result) => result),
  'pipelines.drain': answered(
    'change',
    { pipeline, withinMs: number({ min: 1, max: WITHIN_MS_MAX, whole: true }) },
    async ({ pipeline: name, withinMs }, { host }) => {
      const inTime = await host.pipelines.drain(name, { withinMs });
      return { inTime, ...(await host.statusOf(name)) };
    },
  ),
  'pipelines.parked': streamed(
    'read',
    { pipeline, everywhere },
    async function* (params, { host }): AsyncGenerator<ParkedEvent> {
      yield* host.pipelines.parked(params.pipeline);
      if (params.everywhere) yield* (await host.allProcesses?.gather('parked', params.pipeline))?.flat() ?? [];
    },
  ),
  'pipelines.unfinished': answered(
    'read',
    { pipeline, kind: oneOf(UNFINISHED_KINDS), limit: number({ min: 1, max: 1000, whole: true, otherwise: 100 }) },
    async (params, { host }) => {
      const own = host.pipelines.unfinished(params.pipeline, params);
      const others = (await host.allProcesses?.gather('unfinished', params))?.flat() ?? [];
      return others.length === 0 ? own : [...own, ...others].sort((a, b) => a.atMs - b.atMs).slice(0, params.limit);
    },
  ),
  'pipelines.state': streamed('read', keySelection, async function* (params, { host }): AsyncGenerator<KeyState> {
    yield* await firstStates(host.pipelines.keys.tableOf(params.pipeline), params);
  }),
  'pipelines.timers': streamed('read', keySelection, async function* (params, { host }): AsyncGenerator<TimerOfKey> {
    yield* await host.pipelines.keysOf(params.pipeline).timers(params);
  }),
  'pipelines.release': answered(
    'change',
    /** `key: null` means events without a key; left out, events of all keys. */
    { pipeline, by: oneOf(RELEASE_MODES), key: derived(optional(text())), partition, id: optional(text()), everywhere },
    async ({ key, partition: index, id, everywhere: isForAll, ...release }, { host }) => ({
      released: await ((isForAll && host.allProcesses) || host.pipelines).release({
        ...release,
        ...(key === undefined ? {} : { key }),
        ...(index === null ? {} : { partition: index }),
        ...(id === null ? {} : { id }),
      }),
    }),
  ),
} satisfies AdminRequestGroup<Runtime>;
