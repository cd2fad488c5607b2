/** Draws where the values of a definition's streams go: `to` and `keep`. */

import { type Arguments, someOf } from './random-arguments.ts';
import type { Call, Step } from './steps.ts';
import { isRekeyed, originOf, type Stream, unreadIn } from './streams.ts';

/** All definitions of an app write to these topics. The numbers are their partitions. */
export const OUTPUTS = { results: 1, checked: 3, discards: 1 };

export interface Kept {
  readonly stream: Stream;
  readonly options: { readonly name?: string; readonly ttlMs?: number; readonly historyMs?: number };
}

export function drawEnds(args: Arguments, streams: readonly Stream[]): { ends: Step[]; kept: Kept[] } {
  const { dice, outline } = args;
  const unread = unreadIn(streams);
  const kept = keptAmong(args, streams).map((stream, at) => ({ stream, options: keepOptions(args, stream, at) }));
  const ends = streams.flatMap((stream): Step[] => {
    const keeps = kept.filter((one) => one.stream === stream).map(({ options }): Call => ['keep', options]);
    const isWritten = (keeps.length === 0 && unread.includes(stream)) || dice.chance(outline.isDashboard ? 0.1 : 0.3);
    const calls = [...(isWritten ? [writing(args, stream)] : []), ...keeps];
    const [first, ...rest] = dice.chance(0.5) ? calls : calls.toReversed();
    return first === undefined ? [] : [{ on: stream.at, calls: [first, ...rest] }];
  });
  return { ends, kept };
}

function keptAmong({ dice, outline }: Arguments, streams: readonly Stream[]): readonly Stream[] {
  if (!outline.keeps) return [];
  const unread = unreadIn(streams);
  const pick = () => dice.pick(dice.chance(0.7) ? unread : streams);
  if (outline.isDashboard) return [...unread, ...(dice.chance(0.2) ? [pick()] : [])];
  return Array.from({ length: dice.pick([1, 1, 2]) }, pick);
}

function keepOptions(args: Arguments, stream: Stream, at: number): Kept['options'] {
  const mayExpire = !(args.outline.isSpread && isRekeyed(stream));
  return {
    ...someOf(args.dice, { name: `table${at + 1}` }, at === 0 ? 0.5 : 1),
    ...someOf(args.dice, { ttlMs: args.span(3, 12) }, mayExpire ? 0.3 : 0),
    ...someOf(args.dice, { historyMs: args.span(2, 30) }, originOf(stream).fitsHistory ? 0.7 : 0),
  };
}

function writing(args: Arguments, { at }: Stream): Call {
  const topic = args.dice.chance(0.2) ? { topic: 'checked', schema: 'output' } : 'results';
  const rare = someOf(args.dice, { id: args.use(['digest'], ['undefined']), tombstones: true }, 0.2);
  return ['to', topic, { ...someOf(args.dice, { type: `s${at}` }), ...rare }];
}
