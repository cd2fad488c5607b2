/**
 * What each further job type costs an app until its first jobs have ended: the difference between 30 types and one, divided by 29.
 * It counts the syncs that all threads make through `node:fs`. SQLite makes none, because a store of keys can be rebuilt.
 */

import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';

export interface AppRun {
  /** The root of a built Threadkeeper. */
  readonly checkout: string;
  readonly dataDir: string;
  readonly types: number;
  /** `one`: the app runs one job. `all`: it runs one job of each type, started together. */
  readonly used: 'one' | 'all';
}

export interface Cost {
  readonly syncs: number;
  readonly cpuMs: number;
  /** Files and folders in the data directory, after the stop. */
  readonly files: number;
}

export interface StartCosts {
  readonly first: Cost;
  readonly restart: Cost;
}

const TYPES = 30;
const PROGRAM = fileURLToPath(new URL('./program.js', import.meta.url));
const COUNTERS = new URL('../commits/counters.js', import.meta.url).href;
const THIS_CHECKOUT = fileURLToPath(new URL('../../../..', import.meta.url));

export async function costOfJobType(used: AppRun['used'], checkout = THIS_CHECKOUT): Promise<StartCosts> {
  const one = await startTwice({ checkout: resolve(checkout), used, types: 1 });
  const many = await startTwice({ checkout: resolve(checkout), used, types: TYPES });
  return { first: perType(one.first, many.first), restart: perType(one.restart, many.restart) };
}

function perType(one: Cost, many: Cost): Cost {
  const share = (figure: keyof Cost): number => (many[figure] - one[figure]) / (TYPES - 1);
  return { syncs: share('syncs'), cpuMs: share('cpuMs'), files: share('files') };
}

async function startTwice(app: Omit<AppRun, 'dataDir'>): Promise<StartCosts> {
  const directory = makeTemporaryDirectory('job-types');
  try {
    const run = { ...app, dataDir: directory.path };
    return { first: await costOf(run), restart: await costOf(run) };
  } finally {
    directory.remove();
  }
}

async function costOf(run: AppRun): Promise<Cost> {
  const args = ['--import', COUNTERS, PROGRAM, JSON.stringify(run)];
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 180_000 });
  return JSON.parse(stdout);
}
