/**
 * A topology keeps its log to itself, so a test that waits in vain would not learn why. This prints the reason, with the warnings so
 * far. It changes no error, and ends no wait: another part of the test may still retry the run.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { propertiesOf } from '../../core/kit/properties.ts';
import type { CoordinatedOperations } from '../app/calls/coordination/coordinated-operations.ts';
import { FAKE_TIMERS, hasFakeTimers } from '../kit/fake-timers.ts';
import { createLog } from '../kit/logger.ts';
import type { TopologyRecord } from './topology-record.ts';

const LOOK_EVERY_MS = 100;
/** After this much real time, any open run is reported. Jest and Vitest end a test after five seconds. */
const SILENCE_MAX_MS = 3000;

const log = createLog('test');

export interface AwaitedRun {
  readonly pipeline: string;
  readonly key: string;
}

export class WaitReports {
  readonly #record: TopologyRecord;
  readonly #hung = new Set<string>();
  #hasWarnedOfTimers = false;

  constructor(record: TopologyRecord) {
    this.#record = record;
  }

  checkTimers(): void {
    if (this.#hasWarnedOfTimers || !hasFakeTimers()) return;
    this.#hasWarnedOfTimers = true;
    log('warn', FAKE_TIMERS);
  }

  onHang(owner: string, what: string): void {
    if (this.#hung.has(owner)) return;
    this.#hung.add(owner);
    const fix = 'If it is only slow, raise realWaitMs. If it should hang, set realWaitMs to 0';
    log('warn', `a call of ${owner} ${what}, so the clock moves on. ${fix}`);
  }

  /** Other errors have their cause in their message. */
  onRejection(error: unknown): void {
    const { reason, message } = propertiesOf(error);
    if (reason === 'timeout') this.onFailure(String(message));
  }

  onFailure(text: string): void {
    const warnings = this.#newWarnings();
    if (warnings !== '') log('warn', text + warnings);
  }

  /** Reports once, if the run will not end by itself or takes long. Never rejects. */
  async watch(topology: CoordinatedOperations, run: AwaitedRun, result: Promise<unknown>): Promise<void> {
    const over = new AbortController();
    void result.catch((error: unknown) => this.onRejection(error)).then(() => over.abort());
    try {
      for (let waitedMs = LOOK_EVERY_MS; ; waitedMs += LOOK_EVERY_MS) {
        await pause(LOOK_EVERY_MS, null, { signal: over.signal, ref: false });
        const why = await whyOpen(topology, run, waitedMs >= SILENCE_MAX_MS);
        if (why === null || over.signal.aborted) continue;
        const name = `run ${JSON.stringify(run.key)} of ${run.pipeline}`;
        return log('warn', `result keeps waiting for ${name}, which ${why}${this.#newWarnings()}`);
      }
    } catch {
      // The wait is over, or it fails for the same reason as our read.
    }
  }

  #newWarnings(): string {
    const warnings = this.#record.takeWarnings();
    return warnings.length === 0 ? '' : `\nThe topology's latest warnings:\n${warnings.join('\n')}`;
  }
}

/** @returns null if it is too early to report this run */
async function whyOpen(topology: CoordinatedOperations, run: AwaitedRun, isLate: boolean): Promise<string | null> {
  const { phase, error, steps } = propertiesOf(await topology.peek(run.pipeline, run.key, { type: 'run' }));
  if (phase === 'held' && (isLate || !(await hasWorkDue(topology, run)))) return `is held: ${error}`;
  if (!isLate) return null;
  const pending = [steps]
    .flat()
    .map(propertiesOf)
    .filter(({ status }) => status === 'pending');
  const names = pending.map(({ name }) => JSON.stringify(name)).join(', ');
  return names === '' ? `is ${phase}` : `is ${phase} at ${names}`;
}

async function hasWorkDue(topology: CoordinatedOperations, { pipeline, key }: AwaitedRun): Promise<boolean> {
  for await (const { timers } of topology.states(pipeline, { prefix: key, limit: 1, raw: true }))
    if (timers.length > 0) return true;
  for await (const { request } of topology.tasks(pipeline, key)) if (request === undefined) return true;
  return false;
}
