/** Calls `run` with its context. `map`, `now` and `log` need no records, so they are here in full. */

import type { PluginLog } from '../../core/hooks/index.ts';
import type { WaitOptions } from './context.ts';
import { UsageError } from './errors.ts';
import { faultInOptions } from './options.ts';
import { Replay, type RunServices } from './replay.ts';
import type { Run } from './run.ts';
import { scopes } from './scope.ts';
import { call, emit } from './send.ts';
import { step } from './step.ts';
import { type SimilarWaits, sleep, sleepUntil, waitFor } from './waits.ts';

const MAP_CONCURRENCY = 10;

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
    map: (items, each, options) => map(replay, items, each, options),
    now: () => replay.nowMs,
    log: logOf(replay),
  });
  return replay;
}

async function map<Item, Result>(
  replay: Replay,
  items: Iterable<Item>,
  each: (item: Item, index: number) => Result | PromiseLike<Result>,
  options: { readonly concurrency?: number | undefined } = {},
): Promise<Result[]> {
  const scope = scopes.getStore() ?? replay.services;
  const isValid = typeof items?.[Symbol.iterator] === 'function' && typeof each === 'function';
  const fault = isValid ? faultInOptions(options, ['concurrency']) : 'needs a list and a function';
  if (fault !== null) throw new UsageError(`map ${fault}`);
  const { concurrency = MAP_CONCURRENCY } = options;
  if (!(concurrency >= 1)) throw new UsageError(`map needs at least 1 for concurrency, found ${concurrency}`);
  const [all, outer] = [[...items], scopes.getStore()?.items];
  const rest = all.entries();
  const results: Result[] = [];
  const errors: unknown[] = [];
  const work = async (): Promise<void> => {
    for (const [index, item] of rest) {
      if (errors.length > 0) return;
      try {
        results[index] = await scopes.run({ ...scope, items: new Map(outer).set(all, index) }, each, item, index);
      } catch (error) {
        if (errors.push(error) === 1 && scopes.getStore()?.inside === undefined) replay.onItemError(error);
      }
    }
  };
  await Promise.all(Array.from({ length: Math.min(concurrency, all.length) }, work));
  if (errors.length > 0) throw errors[0];
  return results;
}

function logOf(replay: Replay): PluginLog {
  const { key, log } = replay.services;
  const { head } = replay.run;
  const isHeard = (): boolean =>
    scopes.getStore()?.inside !== undefined || (!replay.isRepeating && (!head.undoing || head.isCancelling === true));
  return {
    info: (text) => void (isHeard() && log.info(`run ${JSON.stringify(key)}: ${text}`)),
    warn: (text, stack) => void (isHeard() && log.warn(`run ${JSON.stringify(key)}: ${text}`, stack)),
  };
}
