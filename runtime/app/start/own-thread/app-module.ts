/** The module that the option `ownThread` names, and why a thread may be unable to run it. */

import { statSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { faultIn } from '../../../pipelines/base/plugins/handler-file.ts';
import { digestsFrom } from '../../../pipelines/base/plugins/plugin-code.ts';

const OWN_FILE =
  'Call defineApp at the top of a module of its own, which your program imports, and keep that module out of your bundle';

/** @returns its path, without the query that a development server adds @throws Error if a thread must not import it, or cannot */
export function appModuleOf(ownThread: unknown): string {
  const given = String(ownThread);
  const path = given.startsWith('file:') ? fileURLToPath(given) : given;
  if (!isAbsolute(path)) throw refusal(`expected import.meta.url or __filename, found ${given}`);
  const fault = faultIn(path);
  if (fault !== null) throw refusal(`${path} ${fault}`);
  return path;
}

export function refusal(reason: string, fix = OWN_FILE): Error {
  return new Error(`ownThread cannot work: ${reason}. ${fix}. Without ownThread, the app runs on the main thread`);
}

/** Whether the file, or one that it imports, was written after that time. These may be compiled files, or outside the project. */
export function isEditedSince(file: string, sinceMs: number): boolean {
  const writtenMs = (path: string): number => Math.floor(statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0);
  return digestsFrom(pathToFileURL(file).href).some(([path]) => writtenMs(path) > sinceMs);
}
