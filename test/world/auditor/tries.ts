/**
 * A caller may repeat a start or a `send` with its `id`. This file joins such tries into one call, so that every rule holds the
 * product to counting it once.
 */

import { type Call, type History, mayBeDropped, possible } from './history.ts';

export function withTriesJoined(history: History): History {
  const triesById = new Map<string, Call[]>();
  for (const call of [...possible(history, 'start'), ...possible(history, 'approve')])
    triesById.set(call.given.id, [...(triesById.get(call.given.id) ?? []), call]);
  const joined = new Map<Call, Call>();
  for (const [first, ...repeats] of triesById.values()) {
    if (first === undefined) continue;
    joined.set(
      first,
      repeats.reduce((call, repeat) => join(history, call, repeat), first),
    );
    // It has no effect of its own, but its error is still judged.
    for (const repeat of repeats) joined.set(repeat, { ...repeat, outcome: 'refused' });
  }
  return { ...history, calls: history.calls.map((call) => joined.get(call) ?? call) };
}

function join(history: History, call: Call, repeat: Call): Call {
  // A run does not remember an event that was dropped on its way.
  if (call.outcome === 'acknowledged' && !mayBeDropped(history, call, repeat)) return call;
  const ended = repeat.outcome === 'acknowledged' ? repeat.ended : Math.max(call.ended, repeat.ended);
  return { ...call, outcome: repeat.outcome, ended };
}
