/**
 * Keeps the store of keys current while other processes run some of the partitions, so that a takeover has little left to read.
 * A process that commits reads the state topic whenever it saves. A spare one, or one whose own partitions are quiet, never would.
 */

import { type Seams, systemTimer } from '../../../events/shared/seams.ts';
import type { PipelineStore } from '../../base/state/pipeline-store.ts';

const EVERY_MS = 5000;

interface KeepUpOptions {
  readonly store: PipelineStore;
  readonly lacksPartitions: () => boolean;
  readonly seams: Seams;
}

/** @returns a function that stops it */
export function keepUp({ store: { mirror, topic }, lacksPartitions, seams }: KeepUpOptions): () => void {
  const { clock, startTimer = systemTimer } = seams;
  let isReading = false;
  let stopTimer = planRead();

  /** All pipelines read at the same times, so they share their requests. A timer may fire a little early, hence the rounding. */
  function planRead(): () => void {
    const nowMs = clock.elapsedMs();
    return startTimer((Math.round(nowMs / EVERY_MS) + 1) * EVERY_MS - nowMs, () => void read());
  }

  async function read(): Promise<void> {
    stopTimer = planRead();
    // Without offsets, each read would scan the whole topic.
    if (isReading || !mirror.isReady || !topic.hasOffsets || !lacksPartitions()) return;
    isReading = true;
    await mirror.catchUp().catch(() => {}); // closed
    isReading = false;
  }

  return () => stopTimer();
}
