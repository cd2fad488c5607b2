/** Notices that a stream cannot use all the threads that it has asked for. */

import { countText } from '../../kit/findings/finding.ts';
import type { Remark } from './remarks.ts';

interface ThreadFacts {
  readonly threads: number;
  readonly topic: string;
  /** Null while it is not known. */
  readonly partitions: number | null;
  /** How many of them this process has. */
  readonly assigned: number;
  /** Why its values have to meet, if they do. */
  readonly meets: 'after a new key' | 'from several inputs' | null;
}

export function idleThreads({ threads, topic, partitions, assigned, meets }: ThreadFacts): readonly Remark[] {
  // A process without partitions is a standby, or has not joined yet.
  const used = meets === null ? assigned : 1;
  if (used === 0 || used >= threads || partitions === null) return [];
  const remark = (why: string) => [
    { code: 'idle-threads', detail: `it uses ${used} of its ${threads} threads, because ${why}` } as const,
  ];
  if (meets !== null)
    return remark(
      `its values have to meet ${meets}. To spread the heavy steps, move them into a stream of their own that reads one topic and ends with to`,
    );
  const has =
    assigned < partitions
      ? `this process has ${assigned} of the ${partitions} partitions of topic ${topic}`
      : `topic ${topic} has ${countText(partitions, 'partition')}`;
  return remark(`${has}. To add partitions, use "threadkeeper events grow"`);
}

export function threadsWithoutLog(topic: string): Remark {
  const detail = `its steps run on the app's thread, because topic ${topic} stores no state from which a new thread could continue. Use the propagator log or kafka`;
  return { code: 'idle-threads', detail };
}

type StepOptions = Readonly<Record<string, string>>;

/** Describes the first option that a thread has computed differently. Null if all are equal. */
export function otherOptionIn(onThread: StepOptions, onApp: StepOptions): string | null {
  const name = Object.keys({ ...onApp, ...onThread }).find((one) => onThread[one] !== onApp[one]);
  if (name === undefined) return null;
  return `${name} is ${onThread[name] ?? 'not set'} on a worker thread, and ${onApp[name] ?? 'not set'} on the app's`;
}

/** @param difference  from `otherOptionIn` */
export function threadsWithOtherOption(difference: string): Remark {
  const advice =
    'Compute it from what each thread can read, such as an environment variable, and not from process.argv';
  return { code: 'idle-threads', detail: `its steps run on the app's thread, because ${difference}. ${advice}` };
}
