/** The definition of the benchmark `step-threads`. Each thread imports it, so its task is in the environment. */

import { definePipeline, type Stream } from 'threadkeeper/streams';
import type { Bid } from '../streams/contracts.ts';
import { compute } from './work.ts';

export interface Task {
  readonly title: string;
  readonly threads: number;
  /** For `compute`. */
  readonly work: number;
  readonly bids: number;
  readonly repeats: number;
  readonly directory: string;
}

export const task: Task = JSON.parse(process.env.STEP_THREADS_TASK ?? '');

const NO_BIDS = { count: 0, price: 0, hash: 0 };

function addBid({ count, price, hash }: typeof NO_BIDS, bid: Bid): typeof NO_BIDS {
  return { count: count + 1, price: price + bid.price, hash: compute(hash, task.work) };
}

export const totals = definePipeline('totals', (from) => (from('bids') as Stream<Bid>).scan(addBid, NO_BIDS).keep(), {
  threads: task.threads,
  file: import.meta.url,
});
