/** Counts each key's events in its state, and writes every effect to the topic `ledger`. Some events set a timer, or clear the state. */

import { defineHandler, fields, number } from 'threadkeeper/plugin';

export interface LifeEvent {
  readonly id: number;
  readonly does: 'count' | 'remind' | 'clear';
}

export interface LedgerLine {
  /** Grows when the pipeline is forgotten. */
  readonly life: number;
  readonly key: string;
  readonly id: number;
  readonly does: LifeEvent['does'] | 'fire';
  readonly count: number;
}

export default defineHandler({
  name: 'life-ledger',
  state: true,
  options: fields({ life: number() }),
  create: ({ life }) => {
    const line = (data: Omit<LedgerLine, 'life'>) => [
      { topic: 'ledger', event: { type: 'line', data: { life, ...data } } },
    ];
    return {
      handle({ data, partitionkey: key = '' }, { state = 0 }) {
        const { id, does } = (data ?? {}) as LifeEvent;
        const count = Number(state) + 1;
        const timers = does === 'remind' ? { [id]: { afterMs: 300 } } : {};
        return { state: does === 'clear' ? null : count, timers, events: line({ key, id, does, count }) };
      },
      onTimer: ({ key, name }) => ({ events: line({ key, id: Number(name), does: 'fire', count: 0 }) }),
    };
  },
});
