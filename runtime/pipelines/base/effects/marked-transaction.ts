/**
 * One transaction of a `TransactionWriter`, applied once or not at all, even if answers are lost.
 *
 * It also sets a marker znode to its own number, which shows `commitOnce` whether it was applied. If it is refused,
 * another client has changed a znode, so it is planned again. If every znode of the plan still has the version that the
 * plan names, the propagators' part no longer holds: it is aborted, and they are asked for a new one. Nothing is given
 * up while the ensemble is unavailable. What must hold is in core/SPEC.md, E20 to E22.
 */

import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import type { TransactionPart } from '../../../../core/hooks/steps.ts';
import { PluginError } from '../../../../core/kit/errors.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { commitOnce, requestBytes, type Znodes } from '../../../events/shared/znodes.ts';
import { pauseAfter, retry } from '../../../kit/retry.ts';
import { type Change, pathsOf, planOps } from './effect-plan.ts';
import { joinOps } from './transaction.ts';
import type { ZnodeCache } from './znode-cache.ts';

/** Conflicts after which it pauses before it tries again. */
const CONFLICTS_AT_ONCE = 3;

/** What transactions of one writer share. */
export interface TransactionGround {
  readonly znodes: Znodes;
  readonly cache: ZnodeCache;
  /** Path of the marker. */
  readonly marker: string;
  readonly pipeline: string;
  /** Largest request that the ensemble takes; a larger one would cost the connection, again and again. */
  readonly frameBytesMax: number;
  readonly seams: Seams;
  /** Aborted to stop waiting for the ensemble. */
  readonly signal: AbortSignal;
}

interface TransactionContent {
  /** What the marker holds once it was applied: no other transaction has it. */
  readonly number: string;
  readonly changes: ReadonlyMap<string, Change>;
  /** Asks the propagators for their part. */
  readonly openPart: () => Promise<TransactionPart>;
}

export class MarkedTransaction {
  readonly #ground: TransactionGround;
  readonly #changes: ReadonlyMap<string, Change>;
  readonly #openPart: () => Promise<TransactionPart>;
  #part: TransactionPart | null = null;
  /** Whether a request is out. */
  #isOut = false;
  readonly #patiently: ReturnType<typeof patienceOf>;

  constructor(ground: TransactionGround, { number, changes, openPart }: TransactionContent) {
    this.#ground = ground;
    this.#changes = new Map([...changes, [ground.marker, { type: 'put', data: number } as const]]);
    this.#openPart = openPart;
    this.#patiently = patienceOf(ground);
  }

  /** Resolves once it is applied. Rejects when it never will be; or with the signal's reason, and then the outcome is unknown. */
  async run(): Promise<void> {
    const { seams, signal } = this.#ground;
    try {
      for (let conflicts = 1; !(await this.#isApplied()); conflicts += 1) {
        signal.throwIfAborted();
        if (conflicts > CONFLICTS_AT_ONCE) await pauseAfter(conflicts - CONFLICTS_AT_ONCE, seams, signal);
      }
    } catch (error) {
      if (!this.#isOut || !signal.aborted) this.#conclude('aborted');
      throw error;
    }
  }

  /** Plans and commits. @returns false on a conflict: what the plan was made of has changed */
  async #isApplied(): Promise<boolean> {
    const { znodes, cache } = this.#ground;
    const known = await this.#patiently(() => cache.read(pathsOf(this.#changes)));
    const plan = planOps(this.#changes, known);
    this.#part ??= await this.#patiently(this.#openPart);
    const ops = joinOps(this.#part.ops, plan.ops);
    this.#refuseTooLarge(ops);
    this.#isOut = true;
    const outcome = await commitOnce(znodes, ops, (call) => this.#patiently(call));
    this.#isOut = false;
    if (outcome === 'committed') {
      cache.applied(plan);
      this.#conclude('committed');
      return true;
    }
    if (!(await this.#patiently(() => cache.hasChanged(known)))) this.#conclude('aborted');
    return false;
  }

  /** Tells the propagators the outcome, once. An error in a propagator cannot change it. */
  #conclude(how: 'committed' | 'aborted'): void {
    const part = this.#part;
    this.#part = null;
    try {
      part?.[how]();
    } catch (error) {
      const { seams, pipeline } = this.#ground;
      seams.log.warn(new PluginError(pipeline, `propagator ${how}`, error).message);
    }
  }

  #refuseTooLarge(ops: readonly ZnodeOp[]): void {
    const bytes = requestBytes(ops);
    const { frameBytesMax } = this.#ground;
    if (bytes > frameBytesMax) {
      throw new RangeError(`${ops.length} znodes need ${bytes} bytes, more than ${frameBytesMax}`);
    }
  }
}

/** Returns a function that repeats calls while their failures are temporary. It logs the first failure. */
export function patienceOf({ seams, signal }: TransactionGround) {
  let hasWarned = false;
  const onFailure = (error: unknown): void => {
    if (!hasWarned) seams.log.warn(`waits: ${String(error)}`);
    hasWarned = true;
  };
  return <Result>(call: () => Promise<Result>): Promise<Result> => retry(call, { time: seams, signal, onFailure });
}
