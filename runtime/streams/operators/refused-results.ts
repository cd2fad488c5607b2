/**
 * Results that lead to an event that its topic refuses (E540). That shows only at the commit, so the usual path just notes their outputs.
 *
 *     commit refused ─▶ is a result at fault? ─▶ the batch or tick runs again, without using an attempt
 *                                                 └─▶ each call is tried first, and its refused results then fail as if on a throw
 */

import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { CheckResult, OperatorOutput } from '../../../core/hooks/operator.ts';
import type { OperatorHost } from '../../../core/hooks/operator-host.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';

type RunKind = 'batch' | 'tick';

interface RefusedResultsOptions {
  readonly topics: Topics;
  readonly chain: Pick<OperatorHost, 'checkResult'>;
  /** Where outputs go that pass the last operator; null: to the handler. */
  readonly to: string | null;
}

export class RefusedResults {
  readonly #options: RefusedResultsOptions;
  /** What has to try its calls first, until one of its kind is committed. */
  readonly #careful = new Set<RunKind>();
  /** Only a commit can tell that a topic does not exist, because it asks the other pools. */
  readonly #missing = new Set<string>();

  constructor(options: RefusedResultsOptions) {
    this.#options = options;
  }

  /** Notes the chain's results from now on. Only one batch or tick runs at a time. */
  begin(kind: RunKind): NotedResults {
    return new NotedResults(kind, this.#careful.has(kind), (outputs) => this.faultOf(outputs)).follow(
      this.#options.chain,
    );
  }

  /** Call it if their commit is refused. @returns whether another run would set a result aside. Never rejects */
  async blame(results: NotedResults): Promise<boolean> {
    const { kind, isCareful, outputs } = results;
    const { topics, to } = this.#options;
    const known = this.#missing.size;
    for (const { topic } of outputs) {
      const name = topic ?? to;
      if (name !== null && topics.get(topics.currentName(name)) === undefined) this.#missing.add(name);
    }
    results.isBlamed = isCareful ? this.#missing.size > known : (await this.faultOf(outputs)) !== null;
    if (results.isBlamed) this.#careful.add(kind);
    return results.isBlamed;
  }

  onCommitted({ kind, isCareful }: NotedResults): void {
    if (isCareful) this.#careful.delete(kind);
    if (isCareful && this.#careful.size === 0) this.#missing.clear();
  }

  /** Why a topic can never take one of them, or null. */
  async faultOf(outputs: readonly OperatorOutput[]): Promise<string | null> {
    const { topics, to } = this.#options;
    for (const { event, topic } of outputs) {
      const name = topic ?? to;
      if (name === null) continue;
      try {
        const [fault] = await topics.faultsFor(topics.addressed(name), [event]);
        if (fault) return `topic ${name} refuses its output: ${fault}`;
      } catch (error) {
        // An error of the schema's registry is not the result's fault.
        if (this.#missing.has(name)) return messageOf(error);
      }
    }
    return null;
  }
}

/** The results of one batch or tick. */
export class NotedResults {
  readonly kind: RunKind;
  readonly isCareful: boolean;
  /** All that they have led to. */
  readonly outputs: OperatorOutput[] = [];
  isBlamed = false;
  /** For the operators. */
  check: CheckResult = (_place, _key, outputs) => {
    for (const output of outputs) if (isSent(output)) this.outputs.push(output);
  };
  /** Why a topic can never take one of them, or null. */
  readonly faultOf: (outputs: readonly OperatorOutput[]) => Promise<string | null>;

  constructor(
    kind: RunKind,
    isCareful: boolean,
    faultOf: (outputs: readonly OperatorOutput[]) => Promise<string | null>,
  ) {
    this.kind = kind;
    this.isCareful = isCareful;
    this.faultOf = faultOf;
  }

  follow(chain: RefusedResultsOptions['chain']): this {
    chain.checkResult = (place, key, outputs) => this.check(place, key, outputs);
    return this;
  }

  /** Tries a call of the operators, and undoes it. @returns the same call, in which the refused results fail */
  async withoutRefused<Outputs>(act: () => Outputs, state: PartitionState): Promise<() => Outputs> {
    const faults = new Map<string, string>();
    const run = (passed: Map<string, readonly OperatorOutput[]>): Outputs => {
      this.check = checkAgainst(faults, passed);
      return act();
    };
    // Without one result, the later operators may make something else of the next.
    for (let known = -1; faults.size > known;) {
      const passed = new Map<string, readonly OperatorOutput[]>();
      known = faults.size;
      state.tryOut(() => state.exactly(() => run(passed)));
      for (const [name, outputs] of passed) {
        const fault = await this.faultOf(outputs);
        if (fault !== null) faults.set(name, fault);
      }
    }
    return () => {
      const passed = new Map<string, readonly OperatorOutput[]>();
      const outputs = run(passed);
      for (const own of passed.values()) this.outputs.push(...own);
      return outputs;
    };
  }
}

/** A result may get a new id in each run, so it is named by its place, key and number. */
function checkAgainst(
  faults: ReadonlyMap<string, string>,
  passed: Map<string, readonly OperatorOutput[]>,
): CheckResult {
  const counts = new Map<string, number>();
  const claimed = new Set<OperatorOutput>();
  return (place, key, outputs) => {
    // One result may release another, which then answers for its own outputs.
    const own = outputs.filter((output) => isSent(output) && !claimed.has(output));
    for (const output of own) claimed.add(output);
    if (own.length === 0) return;
    const group = `${place}/${key}`;
    const number = (counts.get(group) ?? 0) + 1;
    counts.set(group, number);
    const fault = faults.get(`${group}/${number}`);
    if (fault !== undefined) throw new RangeError(fault);
    passed.set(`${group}/${number}`, own);
  };
}

function isSent({ topic, discard, failure, kept }: OperatorOutput): boolean {
  return failure === undefined && (topic !== null || (discard === undefined && kept === undefined));
}
