/**
 * Keeps a promise that a plugin left rejected on the main thread from ending the process, and logs it with the plugin's name.
 *
 * The error's stack says whose it is: following promises back to their origin would slow every promise of the process. In a
 * host program, only a stack that passes through a plugin's own module counts. Under `threadkeeper start` there is no other
 * code, so everything counts that is not plainly ours.
 *
 * It wraps `process.emit`, because a listener would also change what Node.js does with the host's own rejections.
 */

import { fileURLToPath } from 'node:url';
import { failureOf } from '../../../../core/events/results/failure.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { logFailure } from '../../../events/shared/pipeline-log.ts';
import { unpacked } from '../../../kit/own-files.ts';
import type { PluginLoader } from './plugin-loader.ts';

interface RejectionScope {
  readonly loader: Pick<PluginLoader, 'plugins'>;
  readonly log: PluginLog;
}

const DIST = new URL('../../../../', unpacked(import.meta.url)).href;
const OUR_FOLDERS = [`${DIST}core/`, `${DIST}runtime/`];

const watched = new Set<RejectionScope>();
let isWrapped = false;
let hasHost = true;

/** Declares that the process runs only Threadkeeper and its plugins. */
export function declareNoHost(): void {
  hasHost = false;
}

/** @returns a function that stops watching */
export function watchStrayRejections(loader: RejectionScope['loader'], log: PluginLog): () => void {
  const one = { loader, log };
  watched.add(one);
  if (!isWrapped) wrapEmit();
  // Without a host the process is about to exit, and what the stop has aborted must not change its exit code.
  return () => void (hasHost && watched.delete(one));
}

/** Never undone, because other libraries may wrap it after us. */
function wrapEmit(): void {
  const { emit } = process;
  isWrapped = true;
  Object.assign(process, {
    emit(this: unknown, ...args: unknown[]): unknown {
      return (args[0] === 'unhandledRejection' && isTaken(args[1])) || Reflect.apply(emit, this, args);
    },
  });
}

function isTaken(reason: unknown): boolean {
  if (watched.size === 0) return false;
  const { message, stack = '' } = failureOf(reason);
  // The message may name files too.
  const frames = unpacked(stack)
    .split('\n')
    .filter((line) => /^\s+at /.test(line));
  const passes = (url: string, end = '?:'): boolean => frames.some((frame) => names(frame, unpacked(url), end));
  const report = ({ log }: RejectionScope, who: string): true => {
    logFailure(log, { kind: who, text: `${who}: a promise was rejected, and nothing awaited it` }, { message, stack });
    return true;
  };
  for (const one of watched) {
    for (const [name, { source }] of one.loader.plugins) {
      // The first of the files is the plugin's module. The host may use the others too.
      const files = [source.url, ...(source.code?.files.keys() ?? [])].slice(0, hasHost ? 2 : undefined);
      if (files.some((url) => passes(url))) return report(one, `plugin ${name}`);
    }
  }
  const [first] = watched;
  if (hasHost || first === undefined || OUR_FOLDERS.some((url) => passes(url, ''))) return false;
  return report(first, 'a plugin');
}

/** Stacks name ES modules by URL, and CommonJS modules by path. */
function names(frame: string, url: string, end: string): boolean {
  if (!url.startsWith('file:')) return false;
  return [url, fileURLToPath(url)].some((name) => {
    const at = frame.indexOf(name);
    return at >= 0 && (end === '' || end.includes(frame.charAt(at + name.length)));
  });
}
