/** Workflows that were written for an earlier release, or that an older copy of the package has defined. */

import type { Plugin } from '../../../core/hooks/index.ts';
import type { RunPlugin } from '../../runs/definition.ts';

/** It is no error, because earlier releases ran a workflow with any value in `events`. */
export function warnOfIgnoredEvents(plugin: Plugin, fault: string): Plugin {
  return {
    ...plugin,
    apply(host) {
      if (host.thread === 'main') host.log.warn(`workflow ${plugin.name} ignores its option events: it ${fault}`);
      return plugin.apply(host);
    },
  };
}

/** A loop that asks for too many steps may end. Without a version, earlier releases let `run` return without those steps. */
export const allowsLongLoop = ({ checksCode }: { readonly checksCode: boolean }) => !checksCode;

export function checkTakesCarriedStart(runs: RunPlugin['runs']): void {
  if (runs?.kind === undefined)
    throw new RangeError('an older copy of threadkeeper has defined this workflow: upgrade it to use send with start');
}
