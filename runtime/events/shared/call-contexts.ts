/** For the hooks `callContext` and `attemptContext`: loads the plugins' modules on this thread, and runs calls inside their contexts. */

import { failureOf } from '../../../core/events/results/failure.ts';
import type { EnterContext } from '../../../core/hooks/plugin-hooks.ts';
import type { PluginLog } from '../../../core/hooks/steps.ts';
import { importDefault } from '../../kit/default-export.ts';
import { reportingImport } from '../../kit/plugin-phases.ts';
import type { EnterContexts } from './attempt.ts';

/** A module that fails is logged and left out: the handler works without its context. @returns null without modules */
export async function loadCallContexts(
  modules: readonly string[],
  log: Pick<PluginLog, 'warn'>,
): Promise<EnterContexts | null> {
  if (modules.length === 0) return null;
  const loaded = await Promise.all(
    modules.map((url) => reportingImport(url, load(url, log), (text) => log.warn(text))),
  );
  return (values, call, from = 0) =>
    loaded.slice(from, from + values.length).reduceRight((inner, enter, at) => () => enter(values[at], inner), call)();
}

async function load(url: string, log: Pick<PluginLog, 'warn'>): Promise<EnterContext> {
  try {
    const create = await importDefault(url);
    if (typeof create !== 'function') throw new TypeError('its default export is not a function');
    return await create();
  } catch (error) {
    const { message, stack } = failureOf(error);
    log.warn(`the handler runs without the call context of ${url}: ${message}`, stack);
    return (_value, call) => call();
  }
}
