/**
 * What a member of a double barrier does next when it enters or leaves. In: the names below the barrier. Out: one step.
 * Names are compared as text, so that all members agree on the first and the last.
 *
 * R5: no member has left while another is inside that was there when it began to leave. All members except the first
 *     remove their own znodes and wait for the first; the first waits for the last one that is there, and leaves when it is
 *     alone. So the end of one member wakes only one other, except for the end of the first, for which all wait.
 *
 * A member that arrives later belongs to the next round and is not waited for: it may itself be waiting for us to
 * re-enter.
 *
 * Source: the recipe for double barriers in ZooKeeper's documentation. Curator and kazoo use the same names.
 */

/** The child that shows that the barrier is open. */
export const READY = 'ready';

/** `open`: enough members are here, so create the mark. `wait`: another member will. */
type EnterStep = 'open' | 'wait' | 'absent';

interface EnterInput {
  readonly names: readonly string[];
  readonly own: string;
  readonly memberCount: number;
}

/** For a member whose znode exists and that has not seen the barrier open. */
export function enterStep({ names, own, memberCount }: EnterInput): EnterStep {
  const members = membersOf(names);
  if (!members.includes(own)) return 'absent';
  return members.length >= memberCount ? 'open' : 'wait';
}

type LeaveStep =
  /** All members have left. */
  | { readonly type: 'done' }
  /** Remove the own znode, and look again. */
  | { readonly type: 'remove' }
  /** Look again when this member is gone. */
  | { readonly type: 'wait'; readonly behind: string };

interface LeaveInput {
  readonly names: readonly string[];
  readonly own: string;
  /** The members that were present when this one began to leave. */
  readonly together: readonly string[];
}

export function leaveStep({ names, own, together }: LeaveInput): LeaveStep {
  const members = membersOf(names).filter((name) => together.includes(name));
  const [first] = members;
  const last = members.at(-1);
  if (first === undefined || last === undefined) return { type: 'done' };
  if (first !== own) return members.includes(own) ? { type: 'remove' } : { type: 'wait', behind: first };
  return last === own ? { type: 'remove' } : { type: 'wait', behind: last };
}

/** What is below the barrier, with how often that changed: cversion, one more for each znode that came or went. */
export interface BarrierChildren {
  readonly names: readonly string[];
  readonly cversion: number;
}

/**
 * Whether a mark comes too late: `before` is what its maker counted, `after` what it saw once the mark was made. If something
 * came and went in between, another member may have opened the barrier, be on its way out, and have removed the mark already.
 * Members of kazoo's do so first, and then wait for the end of the last znode below the barrier, which may be a late mark,
 * while the maker of the mark waits for them. A late mark is therefore removed: the first one has woken all that waited.
 */
export function isLateMark(before: BarrierChildren, after: BarrierChildren): boolean {
  const left = before.names.filter((name) => !after.names.includes(name)).length;
  const came = after.names.filter((name) => !before.names.includes(name)).length;
  // The count of changes is an int of 32 bits, and goes round.
  return ((after.cversion - before.cversion) | 0) > came + left;
}

function membersOf(names: readonly string[]): readonly string[] {
  return names.filter((name) => name !== READY).sort();
}
