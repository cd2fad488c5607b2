/**
 * Tells a guest whether the owner runs other code for its handlers. It is a guess, so it only warns: a handler on the main thread is
 * compared by the text of its functions, which lacks what they call. So the owner also says whether its own files have changed.
 */

import { hash } from 'node:crypto';
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isProduction } from '../../../kit/production.ts';
import type { PipelineConfig } from '../../../pipelines/base/config/pipeline-config.ts';
import { codeFiles, digestsFrom } from '../../../pipelines/base/plugins/plugin-code.ts';
import { isPath } from '../../../pipelines/base/plugins/plugin-loader.ts';

interface Handlers {
  readonly config: { readonly pipelines: readonly PipelineConfig[] };
  readonly directory: string;
}

export interface OwnersCode {
  readonly pid: number;
  /** By pipeline. */
  readonly digests: Readonly<Record<string, string>>;
  /** A file that has changed since the owner loaded it. */
  readonly edited: string | undefined;
}

interface HandlerCode {
  readonly pipeline: string;
  /** It covers no paths, because each version may have its own folder. */
  readonly digest: string;
  /** Empty for a handler without a file. */
  readonly files: readonly (readonly [path: string, digest: string])[];
}

export function describeCode(handlers: Handlers): OwnersCode {
  const [all, loaded] = [codeOf(handlers), codeFiles()];
  const edited = all.flatMap(({ files }) => files).find(([path, now]) => loaded.has(path) && loaded.get(path) !== now);
  const digests = Object.fromEntries(all.map(({ pipeline, digest }) => [pipeline, digest]));
  return { pid: process.pid, digests, edited: edited?.[0] ?? editedProgramFile() };
}

/** @returns null if the code looks the same */
export function otherCodeWarning(own: Handlers, { pid, digests, edited }: OwnersCode): string | null {
  const shared = codeOf(own).filter(({ pipeline }) => Object.hasOwn(digests, pipeline));
  const different = shared.filter(({ pipeline, digest }) => digests[pipeline] !== digest);
  const names = (edited === undefined ? different : shared).map(({ pipeline }) => pipeline);
  if (names.length === 0) return null;
  const code = edited === undefined ? 'different code' : `its code from before ${edited} changed`;
  const cause = "only the owner of the data directory runs handlers and jobs. Stop it to run this process's code";
  return `an older process (pid ${pid}) runs ${names.join(', ')} with ${code}: ${cause}`;
}

function codeOf({ config, directory }: Handlers): readonly HandlerCode[] {
  return config.pipelines.flatMap(({ name: pipeline, handler }) => {
    if (handler === null) return [];
    const { inline, use } = handler;
    const file = inline === undefined ? use : inline.handlerFile;
    const files = file !== undefined && isPath(file) ? digestsFrom(urlOf(file, directory)) : [];
    const parts = files.length > 0 ? files.map(([, digest]) => digest) : (inline?.functions ?? [use]);
    return { pipeline, files, digest: hash('sha256', parts.join(), 'base64') };
  });
}

function urlOf(file: string, directory: string): string {
  return file.startsWith('file:') ? file : pathToFileURL(resolve(directory, file)).href;
}

/** Reading a whole program blocks the owner, which is too much for a hint in production. */
function editedProgramFile(): string | undefined {
  const [, program] = process.argv;
  if (program === undefined || isProduction()) return undefined;
  const paths = digestsFrom(pathToFileURL(program).href).map(([path]) => path);
  return paths.find((path) => (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0) > performance.timeOrigin);
}
