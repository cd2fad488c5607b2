/** No compiler checks a definition in JavaScript, so a misspelt or misplaced option would be ignored in silence. */

import { nearestName } from '../kit/nearest-name.ts';
import type { Plugin } from './define.ts';

/**
 * For your own `define…` function: returns a plugin that warns, when it is loaded, of each property of the definition that is not
 * in `known`, with the nearest name.
 */
export function warnOfUnknownOptions(plugin: Plugin, definition: object, known: readonly string[]): Plugin {
  const unknown = Object.entries(definition).filter(([name, value]) => value !== undefined && !known.includes(name));
  if (unknown.length === 0) return plugin;
  return {
    ...plugin,
    apply(host) {
      for (const [name] of host.thread === 'main' ? unknown : [])
        host.log.warn(`the definition of ${plugin.name} has the unknown option ${name}: ${hintFor(name, known)}`);
      plugin.apply(host);
    },
  };
}

function hintFor(name: string, known: readonly string[]): string {
  const isAttempts = /^(max)?(attempts|retries)$/i.test(name) && known.includes('retry');
  const near = isAttempts ? 'retry: { attempts }' : nearestName(name, known);
  if (near !== null) return `did you mean ${near}?`;
  return `it takes ${known.join(', ')}. Other settings belong in the pipeline's configuration`;
}
