/** What is known of the streams of a definition while it is drawn. */

/** A step, and what is known of the values that it emits. */
export interface Stream {
  readonly at: number;
  readonly kind: string;
  readonly inputs: readonly Stream[];
  /** About how many there are for each input event. */
  readonly volume: number;
  /** It emits early or amended results, or totals that replace each other. */
  readonly repeats?: boolean;
  /** It needs the values of all partitions, whatever their keys. */
  readonly gathers?: boolean;
  readonly fitsHistory?: boolean;
}

const WITHOUT_STATE: readonly string[] = ['from', 'filter', 'map', 'mapAsync', 'tap', 'flatMap', 'keyBy', 'merge'];

/** This stream, and all whose values reach it. */
export function upTo(stream: Stream): readonly Stream[] {
  return [stream, ...stream.inputs.flatMap(upTo)];
}

/** The same without the rows of a `lookup`. */
export function valuesUpTo(stream: Stream): readonly Stream[] {
  return [stream, ...stream.inputs.slice(0, stream.kind === 'lookup' ? 1 : undefined).flatMap(valuesUpTo)];
}

export function hasState({ kind }: Stream): boolean {
  return !WITHOUT_STATE.includes(kind);
}

export function isRekeyed(stream: Stream): boolean {
  return upTo(stream).some(({ kind }) => kind === 'keyBy' || kind === 'groupBy');
}

export function regroups(stream: Stream): boolean {
  return stream.gathers === true || (hasState(stream) && isRekeyed(stream));
}

export function unreadIn(streams: readonly Stream[]): readonly Stream[] {
  return streams.filter((stream) => !streams.some(({ inputs }) => inputs.includes(stream)));
}

/** The step that has made its values, without the steps that only change, drop or look at them. */
export function originOf(stream: Stream): Stream {
  const [input] = stream.inputs;
  return input !== undefined && ['map', 'filter', 'tap'].includes(stream.kind) ? originOf(input) : stream;
}
