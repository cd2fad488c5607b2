/**
 * Handles of earlier releases ask for a result with a request (E336). Such a caller first asks which run the key's latest start has
 * led to, and then waits for that number. Meanwhile, the key's record has it in `asked`.
 */

import type { LaterReply } from '../../../core/hooks/index.ts';
import { WAITING_MAX } from '../../runs/callers.ts';

export type Askers = readonly (readonly [to: string, run: number])[];
export type AskedRun = { readonly workflow: string; asked?: { readonly waiting: Askers } | undefined };

/** They belong to the key, so its next run keeps them. */
export const askersOf = ({ asked }: AskedRun) => ({ asked });

/** Beyond the limit, the oldest has to ask again. */
export function withAsker(before: Askers | undefined, asker: Askers[number], replies: LaterReply[]): Askers {
  const askers = [...(before ?? []), asker];
  for (const [to, run] of askers.splice(0, askers.length - WAITING_MAX))
    replies.push({ to, reply: { status: 'open', run } });
  return askers;
}
