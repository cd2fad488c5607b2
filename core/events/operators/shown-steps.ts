/** A pipeline's steps as the tools show them: those of its stream, its operators, or both if an rc file has tables. */

import { loggedNames } from './state-log.ts';
import type { StateTable } from './state-table.ts';
import type { InnerSteps, StepOutline } from './step-counts.ts';
import type { StateSize } from './stream-status.ts';

interface Operators {
  readonly links: readonly { readonly name: string; readonly isStateless?: boolean }[];
  /** Their indexes, in the order in which an event passes them. */
  readonly order: readonly number[];
}

export interface ShownStep {
  readonly outline: StepOutline;
  /** It reads nothing from disk. */
  sizeIn(tables: readonly StateTable[]): StateSize;
}

export class ShownSteps {
  /** In the order of their counts: the stream's, and then the operators'. */
  readonly counted: readonly StepOutline[];
  readonly shown: readonly ShownStep[];
  readonly #stream: InnerSteps | undefined;
  readonly #names: readonly string[];

  /** @param stream  its table is the first one */
  constructor(stream: InnerSteps | undefined, operators: Operators | null) {
    const { links = [], order = [] } = operators ?? {};
    const names = loggedNames(links);
    const ofStream = (stream?.outlines ?? []).map((outline, at): ShownStep => {
      const name = names.includes(outline.name) ? `${outline.name} (table)` : outline.name;
      return {
        outline: { ...outline, name },
        sizeIn: (tables) => stream?.sizeOf(at, tables[0] as StateTable) as StateSize,
      };
    });
    const ofOperators = order.map((at): ShownStep => {
      const outline = {
        name: names[at] ?? '',
        kind: links[at]?.name ?? '',
        after: [],
        hasState: !links[at]?.isStateless,
      };
      return { outline, sizeIn: (tables) => sizeOf(tables[at] as StateTable) };
    });
    this.#stream = stream;
    this.#names = names;
    this.counted = [...ofStream, ...ofOperators].map(({ outline }) => outline);
    const inner = ofStream.filter(({ outline: { kind } }) => kind !== 'from' && kind !== 'to');
    this.shown =
      operators === null
        ? ofStream
        : inLine(ofOperators.flatMap((one, place) => (this.isOfStream(order[place]) ? inner : one)));
  }

  /** @param at  the index of an operator */
  isOfStream(at: number | undefined): boolean {
    return at === 0 && this.#stream !== undefined;
  }

  /** @param step  for a stream: the position of its step */
  nameOf({ at, step = 0 }: { readonly at: number; readonly step?: number | undefined }): string {
    return (this.isOfStream(at) ? this.counted[step]?.name : this.#names[at]) ?? '';
  }
}

function sizeOf({ size, bytes }: StateTable): StateSize {
  return { entries: size, bytes: Math.round(bytes) };
}

function inLine(steps: readonly ShownStep[]): readonly ShownStep[] {
  return steps.map((step, at) => {
    const after = steps.slice(Math.max(0, at - 1), at).map(({ outline }) => outline.name);
    return { ...step, outline: { ...step.outline, after } };
  });
}
