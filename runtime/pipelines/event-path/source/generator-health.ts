/** A generator's health: what it reports itself, or an outage while it waits to start again. The log says when a problem begins. */

import type { Failure } from '../../../../core/events/results/failure.ts';
import type { HealthReport } from '../../../../core/hooks/steps.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { PipelineStatus } from '../../base/pipeline-status.ts';

/** A restarted generator that yields nothing counts as running after this time. A refused connection fails sooner. */
const PROBATION_MS = 1000;

export type GeneratorCondition = Pick<PipelineStatus, 'generator' | 'generatorProblem'>;

interface GeneratorHealthOptions {
  readonly pipeline: string;
  /** Its name in the configuration (`use`). */
  readonly generator: string;
  readonly seams: Seams;
}

export class GeneratorHealth {
  readonly #options: GeneratorHealthOptions;
  #reported: HealthReport = { state: 'ok' };
  #outage: { readonly detail: string; untilMs: number } | null = null;

  constructor(options: GeneratorHealthOptions) {
    this.#options = options;
  }

  /** An arrow function, so that plugins can destructure their context. */
  readonly report = (health: HealthReport): void => {
    if (health.state !== this.#reported.state && health.state !== 'ok') this.#log(health);
    this.#reported = health;
  };

  beginOutage({ message, stack, isUnavailable }: Failure): void {
    const detail = `${message}; retrying`;
    if (detail !== this.#current.detail) this.#log({ state: 'failing', detail }, isUnavailable ? undefined : stack);
    this.#reported = { state: 'ok' };
    this.#outage = { detail, untilMs: Infinity };
  }

  onStarted(): void {
    if (this.#outage !== null) this.#outage.untilMs = this.#options.seams.clock.elapsedMs() + PROBATION_MS;
  }

  endOutage(): void {
    this.#outage = null;
  }

  get condition(): GeneratorCondition {
    const health = this.#current;
    if (health.state === 'ok') return { generator: 'running', generatorProblem: null };
    return { generator: health.state, generatorProblem: detailOf(health) };
  }

  get #current(): HealthReport {
    const outage = this.#outage;
    if (outage === null || this.#options.seams.clock.elapsedMs() >= outage.untilMs) return this.#reported;
    return { state: 'failing', detail: outage.detail };
  }

  #log(health: HealthReport, stack?: string): void {
    const { pipeline, generator, seams } = this.#options;
    seams.log.warn(`${pipeline}: generator ${generator} is ${health.state}: ${detailOf(health)}`, stack);
  }
}

function detailOf({ detail = 'no details given' }: HealthReport): string {
  return detail;
}
