/**
 * What a pipeline needs to know where several processes run the same configuration: what this process is called, and which of the
 * generators that run only once are its own at the moment.
 *
 * A lease is granted by an election (runtime/app/services/processes), and can be lost without notice: the process may have
 * stalled or lost its session. So every znode write of its generator checks the lease, and fails once another process
 * can hold it.
 */

import { FencedError } from '../../../../core/events/results/failure.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import type { Neighbours } from '../../../../core/hooks/steps.ts';
import type { CheckedPipeline } from './check-pipelines.ts';

/** The right to run the generator of a pipeline. */
export interface GeneratorLease {
  /** Aborted when it is lost. */
  readonly signal: AbortSignal;
  /** Whether this process still holds it, according to the clock. */
  readonly isValid: boolean;
  /** See `StepContext`. */
  readonly standbySince: number;
  /** An operation that fails its transaction once another process can hold the lease. */
  readonly check: ZnodeOp;
}

/** The names of this process and its machine among the sharing processes. They are valid znode names. */
export interface SharingNames {
  readonly process: string;
  readonly machine: string;
  readonly neighbours: Neighbours;
  /** Whether it is known that no other process runs. */
  readonly isAlone?: () => boolean;
}

export interface Sharing extends SharingNames {
  /** By the stored name of the pipeline. */
  readonly leases: ReadonlyMap<string, GeneratorLease>;
}

/** @throws FencedError once it is lost */
export function fenceOf({ isValid, check }: GeneratorLease): ZnodeOp {
  if (!isValid) throw new FencedError('another process may run the generator by now');
  return check;
}

/** Whether this process runs the generator of the pipeline. */
export function runsHere({ config, generator }: CheckedPipeline, sharing: Sharing | null): boolean {
  return sharing === null || generator?.recipe.instances === 'one-per-process' || sharing.leases.has(config.storedName);
}

/** Distinguishes a generator's znodes from those of its other instances. Empty if it has only one instance. */
export function placeOf({ generator }: CheckedPipeline, sharing: Sharing | null): string {
  if (sharing === null) return '';
  switch (generator?.recipe.instances) {
    case 'one-per-machine':
      return `@${sharing.machine}`;
    case 'one-per-process':
      return `@${sharing.process}`;
    default:
      return '';
  }
}
