/** Changes of one event or dead letter, for the lists and the key's screen. Each fails if it has found nothing to change. */

import type { Send } from './action.js';
import type { Params } from './api.js';

export async function cancelEvent(send: Send, event: Params): Promise<void> {
  const { cancelled } = await send<{ readonly cancelled: number }>('pipelines.cancel', event);
  if (cancelled === 0) throw new Error('Nothing was cancelled: the event has ended.');
}

export async function releaseEvent(send: Send, event: Params): Promise<void> {
  const { released } = await send<{ readonly released: number }>('pipelines.release', { ...event, everywhere: true });
  if (released === 0) throw new Error('Nothing was changed: the event is no longer parked.');
}

export type LetterVerb = 'redrive' | 'discard';

/** @returns how many it has changed */
export async function changeLetters(send: Send, verb: LetterVerb, params: Params, { isFirst = true } = {}) {
  const asksFirst = verb === 'redrive' && isFirst;
  return (await send<{ readonly redriven: number }>(`letters.${verb}`, params, { asksFirst })).redriven;
}

export async function changeLetter(send: Send, verb: LetterVerb, { id, ...params }: Params): Promise<void> {
  if ((await changeLetters(send, verb, { ...params, letters: [id] })) > 0) return;
  const why = verb === 'redrive' ? 'is gone, or its event cannot be sent again' : 'is gone';
  throw new Error(`Nothing was ${verb === 'redrive' ? 'redriven' : 'discarded'}: the dead letter ${why}.`);
}
