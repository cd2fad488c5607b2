/**
 * Where a stream that merges begins if its ensemble has no position (E676). A group at the broker may have offsets, but those count
 * only together with the state that they belong to. Without that state, reading everything again is what gives the right tables.
 */

/** What its state topic shows: that its steps have run behind a merge, any other record, or none. */
export type Trace = 'merged' | 'other' | 'none';

export interface StartFacts {
  readonly trace: Trace;
  /** Whether it has a step with state, or a `keep`. */
  readonly storesState: boolean;
  /** Whether the ensemble has offsets from before a deploy made it merge. */
  readonly hasEarlierGroup: boolean;
}

export function takesListedOffsets({ trace, storesState, hasEarlierGroup }: StartFacts): boolean {
  if (trace === 'merged') return true;
  return !hasEarlierGroup && (trace === 'other' || !storesState);
}

export interface InputFacts {
  readonly topic: string;
  /** Whether it is on the cluster of the group. */
  readonly isListed: boolean;
  readonly hasOffsets: boolean;
  /** Whether an app that has not stopped cleanly has left them. */
  readonly mayLag: boolean;
  readonly hasEvents: boolean;
}

/** The inputs whose events the state may have already. If only some listed ones lack offsets, those are new. */
export function inputsInDoubt(trace: Trace, inputs: readonly InputFacts[]): readonly string[] {
  if (trace !== 'merged') return [];
  const isKnown = inputs.some(({ hasOffsets }) => hasOffsets);
  const isInDoubt = ({ isListed, hasEvents, mayLag }: InputFacts) => hasEvents && (mayLag || !(isListed && isKnown));
  return inputs.filter(isInDoubt).map(({ topic }) => topic);
}
