/** Records that a worker runs, before its pipelines start, so that the next one can tell a crash from a stop. */

import { wholeProcess } from '../../../kit/whole-process.ts';
import { HealthFiles } from '../../data/directory/health-files.ts';
import { CrashHistory } from '../../services/health/crash-history.ts';
import type { EnsemblePart } from './ensemble-part.ts';
import type { Part, PartContext, PartStart } from './part.ts';
import type { RolePart } from './role-part.ts';

interface Uses {
  readonly ensemble: EnsemblePart;
  readonly role: RolePart;
}

export class CrashesPart implements Part {
  /** Null in memory. */
  history: CrashHistory | null = null;
  readonly #context: PartContext;
  readonly #uses: Uses;
  #offExit: (() => void) | undefined;

  constructor(context: PartContext, uses: Uses) {
    this.#context = context;
    this.#uses = uses;
  }

  async start({ loaded }: PartStart): Promise<void> {
    const { ensemble, role } = this.#uses;
    const { log, signal } = this.#context;
    const files = HealthFiles.of(loaded.config.ensemble, log);
    if (files === null || signal.aborted) return;
    const history = new CrashHistory(files);
    this.history = history;
    // A web process that stands in between two workers only reports their crashes. A plain ensemble runs no code of the user.
    const { pipelines: own, plugins, topics } = role.config;
    if (!role.runsPipelines || own.length + plugins.length + Object.keys(topics).length === 0) return;
    history.beginWork(ensemble.here === null ? 'shared' : 'locked');
    // A script that ends with `process.exit(0)` has not crashed.
    this.#offExit = wholeProcess().onExit((code) => {
      if (code === 0) history.endWork('stop');
    });
  }

  /** Call it as soon as a shutdown begins, because a host may exit before the stop has ended. Idempotent. */
  async stop(): Promise<void> {
    this.#offExit?.();
    this.history?.endWork(this.#context.pipelines() === null ? 'failed start' : 'stop');
  }
}
