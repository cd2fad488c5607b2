/**
 * The operators of an rc file as linked steps. They run like those of any stream (linked-step.ts): depth first, and a result fails alone.
 * Each has its own table, so a savepoint spans all tables of the partition.
 */

import type { CloudEvent, OperatorScope, StateStore, StepContext } from 'threadkeeper/plugin';
import { StepCounts } from '../../../core/events/operators/step-counts.ts';
import type { CompleteOutput, OperatorHost, OperatorSteps } from '../../../core/hooks/operator-host.ts';
import { graphOf } from '../graph.ts';
import { Run } from '../run.ts';
import type { StepState } from '../step.ts';
import { carrying, type OperatorRun, OperatorStep, operator } from '../steps/operator.ts';

export class LinkedOperators implements OperatorSteps, OperatorRun {
  readonly host: OperatorHost;
  readonly counts: StepCounts;
  sharesData = false;
  readonly #steps: readonly OperatorStep[];
  readonly #run: Run;
  readonly #scope: { -readonly [Name in keyof OperatorScope]: OperatorScope[Name] };

  constructor(host: OperatorHost, aroundResult?: StepContext['aroundResult']) {
    const { links, order } = host;
    this.host = host;
    this.counts = new StepCounts(order.length);
    this.#steps = order.map((at, place) => new OperatorStep(this, { at, place, next: links[order[place + 1] ?? -1] }));
    const { nodes } = graphOf(
      this.#steps.map((step, place) => {
        return {
          kind: 'operator',
          plan: operator.plan(step),
          inputs: place === 0 ? [] : [place - 1],
          args: [],
          options: [],
        };
      }),
    );
    const steps = nodes.map((node) => {
      return { node, step: this.#steps[node.at] as OperatorStep, stateAt: -1, upstream: [], isOnlyWay: false };
    });
    const state = allTablesOf(host);
    this.#scope = { state, partition: 0, nowMs: 0 };
    this.#run = new Run(
      { pipeline: '', discarded: null, steps, counts: this.counts, aroundResult },
      [],
      state as StepState,
    );
  }

  get outputs(): CompleteOutput[] {
    return this.#run.outputs as CompleteOutput[];
  }

  get isInResult(): boolean {
    return this.#run.isInResult;
  }

  countOut(place: number): void {
    this.counts.onOut(place);
  }

  push(event: CloudEvent, place: number): readonly CompleteOutput[] {
    this.#begin();
    if (place === this.#steps.length) this.outputs.push({ event, topic: null });
    else this.#run.stepAt(place).push(carrying(event), 0);
    return this.outputs;
  }

  tick(runningMs: number, only: readonly number[] | undefined): readonly CompleteOutput[] {
    this.#begin();
    for (const [place, at] of this.host.order.entries())
      if (only?.includes(at) !== false) this.#steps[place]?.tick(this.#run.stepAt(place), runningMs);
    return this.outputs;
  }

  #begin(): void {
    this.sharesData = false;
    this.#scope.checkResult = this.host.checkResult;
    this.#run.begin(this.#scope, -Infinity);
  }
}

/** The steps use it only to undo a result, and never look into a savepoint. */
function allTablesOf(host: OperatorHost): StateStore {
  return { savepoint: () => host.state.savepoint(), undoTo: (undo: () => void) => undo() } as unknown as StateStore;
}
