/**
 * Says which of the values that the stream has set aside a backfill has counted, so that their dead letters can be closed (E597).
 * A letter stays open whenever that is in doubt.
 *
 * Bound: it remembers `IDS_MAX` events that the backfill has set aside too. Beyond that, all letters of their step and cause stay.
 */

import { isProven } from '../../../core/events/backfill/proof.ts';
import type { DeadLetter } from '../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { eventTimeMs } from '../../../core/events/operators/event-clock.ts';
import type { IsCounted } from '../../../core/events/results/set-aside.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import type { SetAsideValue } from '../operators/bad-results.ts';
import type { Cut, LiveStream } from './live.ts';
import type { Plan } from './plan.ts';

const IDS_MAX = 100_000;
/** For an event that has failed, which no step has got. */
const ANY = '';

export class Uncounted {
  /** By step and cause. Null once there are too many. */
  readonly #ids = new Map<string, Set<string> | null>();

  onSetAside({ event, steps, cause }: SetAsideValue): void {
    for (const { name } of steps) this.#add(`${name} ${cause}`, event.id);
  }

  onFailed(id: string): void {
    this.#add(ANY, id);
  }

  #add(group: string, id: string): void {
    const ids = this.#ids.has(group) ? this.#ids.get(group) : new Set<string>();
    this.#ids.set(group, ids == null || ids.size >= IDS_MAX ? null : ids.add(id));
  }

  has({ event, offset, setAside }: DeadLetter, step: string): boolean {
    const { id, redriveof = id } = propertiesOf(event);
    // The id of a result may differ in the backfill.
    return [...this.#ids].some(([group, ids]) =>
      ids === null || offset === null
        ? group === ANY || group === `${step} ${setAside?.cause}`
        : ids.has(String(redriveof)),
    );
  }
}

interface Counting {
  readonly plan: Plan;
  /** Where it has switched. */
  readonly cut: Cut;
  /** When that was, in wall time. */
  readonly cutMs: number;
  readonly uncounted: Uncounted;
}

export function countedBy(live: LiveStream, { plan, cut, cutMs, uncounted }: Counting): IsCounted {
  const { branch, cutoff, starts } = plan;
  const inputs = live.recipe.inputs(() => cutMs);
  const wasRead = ({ topic, partition, offset, time }: DeadLetter): boolean => {
    if (offset === null || partition === null) return Date.parse(time) <= cutMs;
    const [first, end] = [starts, cut.positions].map(
      (all) => all.find((one) => one.topic === topic)?.offsets[partition],
    );
    return first !== undefined && end !== undefined && offset >= first && offset < end;
  };
  const timeMsOf = ({ topic, offset, event }: DeadLetter): number => {
    const timeOf = offset === null ? undefined : inputs.find((input) => input.topic === topic)?.timeOf;
    if (typeof event !== 'object' || event === null) return Number.NaN;
    return timeOf === undefined
      ? eventTimeMs(event as CloudEvent, Number.NaN)
      : Date.parse(timeOf(event as CloudEvent) ?? '');
  };
  return (letter, name) => {
    const step = branch.running.find((one) => one.name === name);
    if (step === undefined || !wasRead(letter) || uncounted.has(letter, name)) return false;
    // The backfill may have had an earlier edit, or none.
    if (propertiesOf(letter.event).redriveedit !== undefined) return false;
    const lacking = branch.graph.from([step]).filter(({ hasState, table }) => hasState || table !== null);
    if (!lacking.every((one) => branch.stored.includes(one))) return false;
    return cutoff === null || isProven({ step, timeMs: timeMsOf(letter) }, branch, cutoff);
  };
}
