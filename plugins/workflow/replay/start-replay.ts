/** Calls `run` with its context. `show`, `now` and `log` need no records, so they are here in full. */

import type { ContextLog } from '../../../core/hooks/index.ts';
import { scopes } from '../../runs/scope.ts';
import { asStored } from '../../runs/values.ts';
import { runLogOf } from '../../runs/warnings.ts';
import type { WaitOptions } from '../context.ts';
import type { SimilarWaits } from '../promise-race/lost-waits.ts';
import { child } from '../steps/child.ts';
import { continueAsNew } from '../steps/continue-as-new.ts';
import { call, emit } from '../steps/send.ts';
import { step } from '../steps/step.ts';
import { sleep, sleepUntil, waitFor } from '../steps/waits.ts';
import type { Run } from '../stored/run.ts';
import { map, race } from './branches.ts';
import { misfitOf } from './fit.ts';
import { Replay, type RunServices } from './replay.ts';

export async function startReplay(run: Run, services: RunServices): Promise<Replay> {
  const replay = new Replay(run, services);
  const waits: SimilarWaits = new Map();
  await replay.start({
    key: services.key,
    step: (name, action, options) => step(replay, name, action, options),
    sleep: (name, ms) => sleep(replay, name, ms),
    sleepUntil: (name, time) => sleepUntil(replay, name, time),
    waitFor: (type: string, options?: WaitOptions) => waitFor(replay, waits, type, options),
    emit: (name, topic, event) => emit(replay, name, topic, event),
    call: (name, topic, event, options) => call(replay, name, topic, event, options),
    child: (name, definition, ...[data, options]) => child(replay, name, definition, data, options),
    map: (items, each, options) => map(replay, items, each, options),
    race: (branches) => race(replay, branches),
    show: (json) => show(replay, json),
    continueAsNew: (data) => continueAsNew(replay, data),
    version: run.head.version ?? 0,
    now: () => replay.nowMs,
    log: logOf(replay),
  });
  replay.misfit = await misfitOf(replay);
  return replay;
}

function show(replay: Replay, json: unknown): void {
  if (replay.accepts('show')) replay.shown = { value: asStored(json, 'the value of show') };
}

/** `run` itself is never retried, so its own lines have attempt 1. */
function logOf(replay: Replay): ContextLog {
  const { key, log } = replay.services;
  return runLogOf(log, key, () => (isHeard(replay) ? (scopes.getStore()?.attempt ?? 1) : null));
}

function isHeard({ isRepeating, run: { head } }: Replay): boolean {
  const isInStep = scopes.getStore()?.inside !== undefined;
  if (isInStep) return true;
  const isLookingForUndos = head.undoing !== undefined && !head.isCancelling;
  return !isRepeating && !isLookingForUndos;
}
