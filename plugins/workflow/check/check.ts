/** Replays the open runs with a definition that is not deployed yet, in the caller's process (E344). It loads with the first check. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { StandardSchema } from '../../../core/hooks/index.ts';
import { queueOf } from '../../runs/backend-of.ts';
import type { CheckReport, CheckRequest, RunGroup } from '../../runs/check.ts';
import { messageOf, propertiesOf } from '../../runs/errors.ts';
import type { ReadSettings, RunsRuntime } from '../../runs/queue.ts';
import { catchRejections } from '../../runs/scope.ts';
import { StoredQueue } from '../../runs/stored-runs.ts';
import { check } from '../../runs/values.ts';
import { CachedRun } from '../replay/cache.ts';
import type { RunServices, Workflow } from '../replay/replay.ts';
import { Run } from '../stored/run.ts';
import { type KeyedSnapshots, OpenRuns, runsWithoutWorker } from './open-runs.ts';
import { verdictOn } from './verdict.ts';

const KEYS_MAX = 20;
/** The name of a step may have its run's key in it, and each run then has a reason of its own. */
const REASONS_MAX = 100;
const NO_VERSION =
  'the run began without a version, and its steps are compared with the code only once it has continued';
const TOO_BUSY = 'the run kept changing while it was read: check again, or pause its steps first';
const NO_RUNS: CheckReport = { checked: 0, misfits: [], changedMatches: [], unchecked: [] };

interface Definition<Options> {
  readonly settings: ReadSettings;
  readonly options: StandardSchema<unknown, Options> | undefined;
  readonly workflowWith: (options: Options) => Workflow;
}

export async function checkRuns<Options>(definition: Definition<Options>, request: CheckRequest): Promise<CheckReport> {
  const { source, pipeline, topic } = request;
  // They are the output of that schema.
  const workflow = definition.workflowWith((await optionsFor(definition.options, request)) as Options);
  catchRejections();
  // Before a deploy that renames the pipeline, the worker knows only its former name.
  const { formerNames = [] } = source.configuredPipelines?.find(({ name }) => name === pipeline) ?? {};
  const errors = new Map<string, unknown>();
  for (const name of [pipeline, ...formerNames]) {
    try {
      return await replayAll(workflow, new OpenRuns(source, name).all(), request);
    } catch (error) {
      if (propertiesOf(error).code !== 'UNKNOWN_PIPELINE') throw error;
      errors.set(name, error);
    }
  }
  for (const [name, error] of errors) {
    // A rename takes the topic along, if that has the pipeline's name.
    const names = { pipeline: name, topic: topic === pipeline ? name : topic };
    // A read of the stored topics uses none of the calls that a source lacks.
    const absent = new StoredQueue(queueOf(source as RunsRuntime, names, definition), error);
    const report = await replayAll(workflow, runsWithoutWorker(absent), request);
    if (report.checked + report.unchecked.length > 0) return report;
  }
  return NO_RUNS;
}

/** The options can decide which path `run` takes, so we never guess them. */
async function optionsFor(schema: StandardSchema | undefined, request: CheckRequest): Promise<unknown> {
  if (schema === undefined) return undefined;
  const { source, pipeline } = request;
  const own = source.configuredPipelines?.find((one) => one.handler && (one.splitFrom ?? one.name) === pipeline);
  const handler = request.handler ?? own?.handler;
  if (!handler)
    throw new TypeError(`this process does not know the options of ${pipeline}: pass them, as in check({ options })`);
  const checked = await check(schema, handler.options, `the setting options of ${pipeline}`, (value) => value);
  if ('error' in checked) throw new TypeError(messageOf(checked.error));
  return checked.value;
}

async function replayAll(
  workflow: Workflow,
  runs: KeyedSnapshots,
  { pipeline, onProgress }: CheckRequest,
): Promise<CheckReport> {
  const [misfits, changedMatches, unchecked] = [new Groups(), new Groups(), new Groups()];
  let checked = 0;
  for await (const [key, { head, entries }] of runs) {
    if (head === null || entries === undefined) {
      unchecked.add(head === null ? NO_VERSION : TOO_BUSY, key);
      continue;
    }
    const verdict = await verdictOn(new CachedRun(new Run(head, entries), silently({ workflow, pipeline, key })));
    if (verdict.misfit !== undefined) misfits.add(verdict.misfit, key);
    for (const reason of verdict.changedMatches ?? []) changedMatches.add(reason, key);
    checked += 1;
    onProgress?.(checked);
    // A short replay never leaves the microtasks, so the host's requests would wait for a whole page.
    await nextTurn();
  }
  return { checked, misfits: misfits.list(), changedMatches: changedMatches.list(), unchecked: unchecked.list() };
}

function silently(services: Pick<RunServices, 'workflow' | 'pipeline' | 'key'>): RunServices {
  const ignore = (): void => {};
  return { ...services, log: { info: ignore, warn: ignore }, warn: ignore, countLeftAlone: ignore };
}

/** Counts runs by reason, in bounded memory. */
class Groups {
  readonly #byReason = new Map<string, { readonly reason: string; count: number; readonly keys: string[] }>();

  add(given: string, key: string): void {
    const hasRoom = this.#byReason.size < REASONS_MAX || this.#byReason.has(given);
    const reason = hasRoom ? given : 'other reasons';
    const group = this.#byReason.getOrInsertComputed(reason, () => ({ reason, count: 0, keys: [] }));
    group.count += 1;
    if (group.keys.length < KEYS_MAX) group.keys.push(key);
  }

  list(): RunGroup[] {
    return [...this.#byReason.values()];
  }
}
