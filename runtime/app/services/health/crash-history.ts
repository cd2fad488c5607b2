/**
 * Counts the starts that follow a crash, for the finding `crash-loop`.
 *
 * A worker has a file from its start until a stop begins, so a file that is left over proves a crash. After a crash, the file also
 * names the pipelines whose calls are running. That costs a write before the first call of each, and again after an idle time.
 */

import { list, number, object, text } from '../../../../core/kit/fields.ts';
import { callListeners } from '../../../kit/call-starts.ts';
import { wallMs } from '../../../kit/clock.ts';
import { phases } from '../../../kit/plugin-phases.ts';
import type { HealthFiles } from '../../data/directory/health-files.ts';
import { hasEnded, machineName, makeProcessId, pidSpace, processIdPrefix } from './process-facts.ts';
import { CRASH_LOOP, type Crash } from './process-reports.ts';

const WORKER_PREFIX = 'worker-';
const WORKER = object({ host: text(), pid: number({ min: 1 }), pidSpace: text(), running: list(text()) });
const CRASHES_FILE = 'crashes.json';
const CRASHES = list(object({ atMs: number({ min: 0 }), running: list(text()) }));
const CRASHES_MAX = 100;

export class CrashHistory {
  readonly #files: HealthFiles;
  readonly #ownFile = `${WORKER_PREFIX}${makeProcessId()}.json`;
  #crashes: readonly { readonly atMs: number; readonly running: readonly string[] }[];
  #running = new Set<string>();
  #isWorking = false;

  constructor(files: HealthFiles) {
    this.#files = files;
    this.#crashes = files.read(CRASHES_FILE, CRASHES) ?? [];
  }

  /** The oldest first. */
  get crashes(): readonly Crash[] {
    // If the clock was set back, a crash must not stay recent for that much longer.
    return this.#crashes.map(({ atMs, running }) => ({ agoMs: Math.abs(wallMs() - atMs), running }));
  }

  /** Call it before the first call of a user's code. @param folder  `shared`: the files of living workers may be there too */
  beginWork(folder: 'locked' | 'shared'): void {
    const files = this.#files;
    const workers = files.names().filter((name) => name.startsWith(WORKER_PREFIX));
    const crashed = workers.filter((name) => folder === 'locked' || this.#hasCrashed(name));
    if (crashed.length > 0) {
      const running = crashed.flatMap((name) => files.read(name, WORKER)?.running ?? []);
      this.#crashes = [...this.#crashes, { atMs: wallMs(), running }].slice(-CRASHES_MAX);
      files.write(CRASHES_FILE, this.#crashes);
      for (const name of crashed) files.remove(name);
      callListeners.add(this.#onCall);
    }
    this.#isWorking = true;
    this.#save();
  }

  /** Forgets the callers whose calls have ended. Call it regularly. */
  keepRunning(callers: readonly string[]): void {
    if (!callListeners.has(this.#onCall)) return;
    const isOver = this.crashes.every(({ agoMs }) => agoMs >= CRASH_LOOP.ms);
    if (isOver) callListeners.delete(this.#onCall);
    const running = new Set(isOver ? [] : callers.filter((caller) => this.#running.has(caller)));
    if (running.size === this.#running.size) return;
    this.#running = running;
    this.#save();
  }

  /** @param how  an orderly stop also ends a crash loop */
  endWork(how: 'stop' | 'failed start'): void {
    if (!this.#isWorking) return;
    this.#isWorking = false;
    callListeners.delete(this.#onCall);
    this.#files.remove(this.#ownFile);
    if (how === 'stop' && this.#crashes.length > 0) this.#files.remove(CRASHES_FILE);
  }

  #save(): void {
    if (!this.#isWorking) return;
    const worker = { host: machineName(), pid: process.pid, pidSpace: pidSpace(), running: [...this.#running] };
    this.#files.write(this.#ownFile, worker);
  }

  readonly #onCall = (caller: string): void => {
    if (this.#running.has(caller)) return;
    this.#running.add(caller);
    this.#save();
  };

  #hasCrashed(file: string): boolean {
    const worker = this.#files.read(file, WORKER);
    if (worker?.host !== machineName()) return false;
    // A container that restarts keeps its host name, and gets new pids.
    if (worker.pidSpace !== pidSpace()) return true;
    if (worker.pid !== process.pid) return hasEnded(worker);
    // Linux reuses the number of a namespace, so the container's last process may have had our pid in what looks like our namespace.
    const isOurs = file.startsWith(WORKER_PREFIX + processIdPrefix());
    return !isOurs || phases.lastDeath !== undefined;
  }
}
