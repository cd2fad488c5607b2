/**
 * The step `operator`: an operator of the rc file, built in or a user's. It gets whole events, and its host gives it a table and a clock of
 * its own (core/hooks/operator-host.ts). So for the other steps it has no state.
 */

import type { CloudEvent, OperatorOutput } from 'threadkeeper/plugin';
import { causeOf } from '../../../core/events/records/cause.ts';
import { makesErasedKey } from '../../../core/hooks/keyed-operators.ts';
import {
  attributed,
  type CompleteOutput,
  OperatorError,
  type OperatorHost,
  type OperatorLink,
} from '../../../core/hooks/operator-host.ts';
import { Item } from '../item.ts';
import type { Result, Step, StepKind, StepNode } from '../step.ts';

/** What the operators of a pipeline share. */
export interface OperatorRun {
  readonly host: OperatorHost;
  /** Of the event or tick at hand. */
  readonly outputs: CompleteOutput[];
  readonly isInResult: boolean;
  /** Whether an earlier operator may still change the data of the event on its way, because its copy was put off. */
  sharesData: boolean;
  countOut(place: number): void;
}

export interface OperatorPlace {
  /** Its position among the host's operators, and in the order of the events' way. */
  readonly at: number;
  readonly place: number;
  readonly next: OperatorLink | undefined;
}

interface OperatorResult extends Result {
  readonly topic: string | null;
}

export const operator = {
  isEnd: true,
  plan: (step: OperatorStep) => ({ create: () => step }),
} satisfies StepKind;

/** An operator reads its event, so the item carries nothing else. Its data may not even be parsed yet. */
export function carrying(event: CloudEvent): Item {
  return new Item(causeOf(event), null, event.partitionkey ?? '', 0);
}

export class OperatorStep implements Step {
  readonly #run: OperatorRun;
  readonly #link: OperatorLink;
  readonly #place: OperatorPlace;

  constructor(run: OperatorRun, place: OperatorPlace) {
    this.#run = run;
    this.#link = run.host.links[place.at] as OperatorLink;
    this.#place = place;
  }

  push({ cause: event }: Item, node: StepNode): void {
    const { host, sharesData, isInResult } = this.#run;
    for (const output of host.call(this.#place.at, event, isInResult)) this.#route(output, node, event, sharesData);
  }

  tick(node: StepNode, runningMs: number): void {
    for (const output of this.#run.host.callTick(this.#place.at, runningMs)) this.#route(output, node, null, false);
  }

  release(result: Result, node: StepNode): void {
    this.#send(result.item.cause, (result as OperatorResult).topic, node, false);
  }

  /** @param cause  null for a tick, all of whose outputs come from the state */
  #route(output: OperatorOutput, node: StepNode, cause: CloudEvent | null, getsSharedData: boolean): void {
    const [run, link, { at, next }] = [this.#run, this.#link, this.#place];
    const { host } = run;
    if (output?.kept !== undefined) return void run.outputs.push(output as CompleteOutput);
    const isResult = output?.isResult === true || cause === null;
    if (!isResult && link.erasedKeys?.isEmpty === false && this.#hasErasedKey(output, cause)) return;
    // A result may become a dead letter, so the next operator is not the only one that gets it.
    const taker = !isResult && output?.topic === null && output.discard === undefined ? next : undefined;
    // Data that may change later needs a copy. That can wait while the next operator only reads it.
    const mayChange = link.changesValues === true || (getsSharedData && output.isResult !== true);
    const sharesData = mayChange && onlyReads(taker);
    const own = mayChange && !sharesData ? attributed(link, () => host.withOwnData(output, at, taker)) : output;
    const complete = host.complete(own, at, cause, isResult || run.isInResult);
    // A result for a later operator does not count, because that operator's outputs do.
    if (!(host.resultsFailAlone && output.isResult === true && next !== undefined)) host.requireRoom(run.outputs, at);
    const { event, topic, discard, failure } = complete;
    if (discard !== undefined || failure !== undefined) run.outputs.push(complete);
    else if (isResult && host.resultsFailAlone) node.result(this.#resultOf(event, topic));
    else this.#send(event, topic, node, sharesData);
  }

  /** The input had a different key, so the erase did not remove it (E972). */
  #hasErasedKey(output: OperatorOutput, cause: CloudEvent): boolean {
    const { host, isInResult } = this.#run;
    const { place, nowMs } = host.scope;
    const key = output?.event?.partitionkey;
    return (
      typeof key === 'string' &&
      makesErasedKey(this.#link.erasedKeys, { event: cause, key }, { place, nowMs, isInResult })
    );
  }

  #send(event: CloudEvent, topic: string | null, node: StepNode, sharesData: boolean): void {
    const run = this.#run;
    if (topic === null && this.#place.next !== undefined) {
      run.sharesData = sharesData;
      return node.next(carrying(event));
    }
    run.countOut(this.#place.place);
    run.outputs.push({ event, topic });
  }

  #resultOf(event: CloudEvent, topic: string | null): OperatorResult {
    const { place } = this.#place;
    const failed = (cause: unknown): OperatorOutput => {
      const error = cause instanceof OperatorError ? cause : new OperatorError(this.#link, cause);
      // An outage of a table is not the result's fault.
      if (this.#run.host.state.failure !== null) throw error;
      this.#run.countOut(place);
      const failure = topic === null ? { at: place, error } : { at: null, error, topic };
      return { event, topic: null, failure };
    };
    return { type: 'result', item: carrying(event), topic, failed };
  }
}

/** Such an operator needs no copy of its input. We copy its output instead, which is often far smaller. */
function onlyReads(link: OperatorLink | undefined): boolean {
  return link?.operator.onlyReads === true && link.changesValues !== true;
}
